# The smallest there is: one broker and one ZooKeeper server. The other hosts wait until it grows.
cluster: clicks
drills: allowed # `sdtd drill` may break this cluster on purpose
ssh: { user: pi }
hosts:
  pi1: { address: pi1.local, memory: 1G }
  pi2: { address: pi2.local, memory: 1G }
  pi3: { address: pi3.local, memory: 1G }
  pi4: { address: pi4.local, memory: 1G }
  pi5: { address: pi5.local, memory: 1G }
services:
  zookeeper: { servers: 1 }
  kafka: { brokers: 1 }
