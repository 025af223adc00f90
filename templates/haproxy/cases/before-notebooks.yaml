about: before two servers of which one is active, with WebSockets
host: h1
memory: { h1: 4096, h2: 4096 }
inventory: |
  cluster: notes
  hosts: { h1: 10.0.0.1, h2: 10.0.0.2, h3: 10.0.0.3 }
  services:
    zeppelin:
      servers: [h1, h2]
      notes: git
      notes_in: /mnt/notes
      spark: "spark://h3:7077"
      jdbc: "jdbc:postgresql://h3/db?a=1&b=2"
      config: { zeppelin.notebook.public: false }
    haproxy: {}
