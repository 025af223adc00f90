about: on all hosts of a small cluster, with messages, other names and alerts
host: h1
inventory: |
  cluster: watched
  hosts: { h1: h1.local, h2: h2.local }
  services:
    zookeeper: { servers: [h2] }
    dashboard:
      messages: true
      names: status.example.org status
      webhook: https://chat.example.org/hooks/x
