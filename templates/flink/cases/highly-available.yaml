about: two JobManagers, with a Kafka whose brokers are controllers too
host: a
inventory: |
  cluster: c
  hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
  services:
    zookeeper: {}
    hdfs: { namenodes: [b, c] }
    kafka: { mode: kraft, combined: true }
    flink: { jobmanagers: [a, b], slots: 3 }
expect:
  taskmanager/config.yaml: ['taskmanager.numberOfTaskSlots: "3"']
  values.properties: ["servers=10.0.0.1:8081 10.0.0.2:8081"]
