about: with a prefix, its link, folders and unit are this cluster's own
host: pi1
inventory: |
  cluster: front
  prefix: blue
  hosts: { pi1: 10.77.0.11, pi2: 10.77.0.12 }
  services:
    zeppelin: { servers: [pi2] }
    haproxy: {}
