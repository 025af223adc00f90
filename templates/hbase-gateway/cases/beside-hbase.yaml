about: both servers beside an HBase on one host
host: pi1
inventory: |
  cluster: shop
  hosts: { pi1: { address: pi1.local, memory: 4G } }
  services:
    zookeeper: { servers: 1 }
    hbase: { storage: local, masters: 1, regionservers: 1, znode: /tables }
    hbase-gateway: {}
expect:
  thrift/hbase-site.xml: ["<property><name>zookeeper.znode.parent</name><value>/tables</value></property>"]
