about: before Grafana and both of its data sources
host: pi3
inventory: |
  cluster: sensors
  hosts: { pi1: 10.0.0.1, pi2: 10.0.0.2, pi3: 10.0.0.3 }
  services:
    zookeeper: { servers: [pi1] }
    postgresql: { servers: [pi1], database: house }
    influxdb: { servers: [pi1], databases: [rooms] }
    haproxy: {}
    grafana: { servers: [pi2, pi3], password: "twelve signs; or #more", config: { auth.anonymous.enabled: true } }
