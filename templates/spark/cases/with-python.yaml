about: all roles on one host; PySpark has the version of Spark
host: a
inventory: |
  cluster: c
  hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
  services:
    zookeeper: {}
    hdfs: { namenodes: [b, c], config: { dfs.blocksize: 5242880, dfs.namenode.handler.count: 4 } }
    spark: { version: 3.5.10, masters: [a, b], history_servers: [a], python: true, heap: 900M }
expect:
  tools/hdfs-site.xml: ["<property><name>dfs.blocksize</name><value>5242880</value></property>"]
  master/daemon.conf: [spark.master.rest.enabled=false]
  worker/main.options: [--memory 600M]
  spark-master.service: [Restart=always]
