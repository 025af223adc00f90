about: with a prefix, it watches this cluster's unit of the load balancer
host: pi1
inventory: |
  cluster: front
  prefix: blue
  hosts: { pi1: 10.77.0.11, pi2: 10.77.0.12 }
  services:
    zeppelin: { servers: [pi2] }
    haproxy: {}
    keepalived: { address: 10.77.0.100/24, interface: eth0 }
