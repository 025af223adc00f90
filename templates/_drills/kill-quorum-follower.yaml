# A pause: until a session is over (18 s), and 10 s more.
title: A ZooKeeper follower is killed
french-title: Un follower de ZooKeeper est tué
target: { roles: [zookeeper.server], which: { is-not: quorum_leader } }
do: kill
expect: { pause: 28 }
