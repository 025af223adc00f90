about: with security, before brokers that use TLS
host: a
inventory: |
  cluster: secure
  hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
  security: on
  services: { zookeeper: { servers: 3 }, kafka: { brokers: 3 }, haproxy: {} }
