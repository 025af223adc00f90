# `pause` allows for the session timeout (18 s) plus 10 s.
title: The ZooKeeper leader is killed
french-title: Le leader de ZooKeeper est tué
target: { roles: [zookeeper.server], which: { is: quorum_leader } }
do: kill
expect: { moves: true, pause: 28 }
