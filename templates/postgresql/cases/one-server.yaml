about: a single server on a disk of its own, with a port, a cache and passwords of the user's
host: h1
memory: { h1: 7800 }
inventory: |
  cluster: notes
  hosts: { h1: 10.0.0.1 }
  services:
    zookeeper: { servers: 1 }
    postgresql: { servers: 1, synchronous: false, cache: 1G, data: /mnt/disk/pg, ports: { sql: 5433 }, password: "a \"b\" #c and more" }
