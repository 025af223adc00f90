about: a single server keeps its users in SQLite, and reaches InfluxDB without a load balancer
host: h1
inventory: |
  cluster: small
  hosts: { h1: 10.0.0.1 }
  services:
    influxdb: { servers: 1, databases: [house] }
    grafana: { servers: 1 }
