about: the package by itself
host: a
inventory: |
  cluster: c
  hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
  services:
    flink-sql: {}
