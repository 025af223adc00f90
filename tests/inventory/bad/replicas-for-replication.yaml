cluster: c
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { kafka: { mode: kraft } }
topics:
  rides: { partitions: 3, replicas: 3 }
