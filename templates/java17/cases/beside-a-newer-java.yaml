about: Cassandra gets it, while ZooKeeper on the same host has Java 21
host: a
inventory: |
  cluster: c
  hosts: { a: 10.0.0.1 }
  services: { java: { version: "21" }, zookeeper: { servers: 1 }, cassandra: { servers: 1 } }
