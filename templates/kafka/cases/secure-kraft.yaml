about: a new cluster with security and without ZooKeeper, open to clients outside
host: a
inventory: |
  cluster: secure
  hosts: { a: { address: a.local, outside: "home.example.org:19092" } }
  security: on
  services: { kafka: { version: 4.1.1, combined: true, brokers: 1 } }
