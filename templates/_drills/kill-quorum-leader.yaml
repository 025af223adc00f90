# A pause: until a session is over (18 s), and 10 s more.
title: The ZooKeeper leader is killed
french-title: Le leader de ZooKeeper est tué
target: { roles: [zookeeper.server], which: { is: quorum_leader } }
do: kill
expect: { moves: true, pause: 28 }
