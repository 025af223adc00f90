about: before the API servers of Airflow, and its database
host: pi2
memory: { pi1: 3800, pi2: 3800, pi3: 3800 }
inventory: |
  cluster: flows
  hosts: { pi1: 10.0.0.1, pi2: 10.0.0.2, pi3: 10.0.0.3 }
  services:
    zookeeper: { servers: [pi1] }
    postgresql: { servers: [pi1, pi3], database: weather }
    haproxy: {}
    airflow: { apis: [pi1, pi2], schedulers: [pi2, pi3], config: { core.parallelism: 4 } }
