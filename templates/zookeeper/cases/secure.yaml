about: with security, servers and their clients use TLS and certificates
host: a
inventory: |
  cluster: secure
  hosts: { a: a.local, b: b.local, c: c.local }
  security: on
  services: { zookeeper: { servers: 3 }, kafka: { brokers: 3 }, haproxy: {} }
