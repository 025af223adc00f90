about: a new cluster with security, behind a load balancer
host: a
inventory: |
  cluster: secure
  hosts: { a: a.local, b: b.local, c: c.local }
  security: on
  services: { zookeeper: { servers: 3 }, kafka: { brokers: 3 }, haproxy: {} }
