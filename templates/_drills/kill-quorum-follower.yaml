# `pause` allows for the session timeout (18 s) plus 10 s.
title: A ZooKeeper follower is killed
french-title: Un follower de ZooKeeper est tué
target: { roles: [zookeeper.server], which: { is-not: quorum_leader } }
do: kill
expect: { pause: 28 }
