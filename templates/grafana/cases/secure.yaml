about: a server with security, on a host without a load balancer
host: pi2
inventory: |
  cluster: sensors
  security: on
  hosts: { pi1: pi1.local, pi2: pi2.local }
  services:
    zookeeper: { servers: [pi1] }
    postgresql: { servers: [pi1] }
    influxdb: { servers: [pi1], databases: [rooms] }
    haproxy: { on: [pi1] }
    grafana: { servers: [pi2] }
expect:
  grafana.ini: ["host = pi1.local:5000", "ssl_mode = verify-ca"]
  datasources/sdtd.yaml: ['    url: "https://pi1.local:8186"', "      sslmode: verify-ca"]
