# The whole stack on five boards: any one of them may be switched off.
cluster: sdtd
ssh: { user: pi }
hosts:
  pi1: { address: pi1.local, memory: 4G }
  pi2: { address: pi2.local, memory: 4G }
  pi3: { address: pi3.local, memory: 4G }
  pi4: { address: pi4.local, memory: 4G }
  pi5: { address: pi5.local, memory: 4G }
services:
  zookeeper: { servers: 3 }
  kafka: { brokers: 5, heap: 512M }
  hdfs: { namenodes: 2, journalnodes: 3, datanodes: 5 }
  hbase: { masters: 2, regionservers: 5, heap: 512M }
  # One takes over from the other. Each has notes of its own, as a plan says: `notes_in:` is for a folder that both mount.
  zeppelin: { servers: 2, heap: 256M }
  # On every board: whichever is asked, the pages answer.
  haproxy: { on: all }
topics:
  velib-stations: { partitions: 10, replication: 3 }
