about: a DataNode with two disks; one NameNode without another
host: pi2
memory: { pi1: 1000, pi2: 1000 }
inventory: |
  cluster: small
  hosts: { pi1: pi1.local, pi2: pi2.local }
  services:
    hdfs: { namenodes: 1, datanodes: [pi2], cluster_id: AAAAAAAAAAAAAAAAAAAAAA, data: [/mnt/a, /mnt/b], config: { dfs.blocksize: 5242880, dfs.namenode.handler.count: 4 } }
expect:
  client/hdfs-site.xml: ["<property><name>dfs.blocksize</name><value>5242880</value></property>"]
