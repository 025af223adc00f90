about: notebooks without any other service
host: h1
memory: { h1: 1024 }
inventory: |
  cluster: notes
  hosts: { h1: 10.0.0.1 }
  services: { jupyter: {} }
