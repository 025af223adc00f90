about: one of each on the host's own disk, for tests only, with a znode of the user's
host: pi1
memory: { pi1: 2000 }
inventory: |
  cluster: test
  hosts: { pi1: pi1.local }
  services:
    zookeeper: { servers: 1 }
    hbase: { storage: local, masters: 1, regionservers: 1, znode: /tables }
