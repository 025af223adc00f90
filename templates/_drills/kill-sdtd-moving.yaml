# Only the drill's own topic is reassigned, and it is deleted afterwards. The replicas of other topics do not move.
title: sdtd is killed while it moves replicas, and runs again
french-title: sdtd est tué pendant qu'il déplace des réplicas, puis relancé
target: { roles: [kafka.broker, kafka.node] }
do: kill-move
