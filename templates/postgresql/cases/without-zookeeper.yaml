about: a single server needs no other service, and lets owners read its changes
host: h1
inventory: |
  cluster: notes
  hosts: { h1: 10.0.0.1 }
  services:
    postgresql: { servers: 1, config: { wal_level: logical } }
