about: a single server, which has no replicas to repair
host: pi2
memory: { pi2: 1000 }
inventory: |
  cluster: weather
  hosts: { pi2: pi2.local }
  services:
    cassandra: { servers: 1 }
