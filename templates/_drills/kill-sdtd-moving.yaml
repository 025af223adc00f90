# The load's own topic alone moves, and goes with the drill: what others have stays where it is.
title: sdtd is killed while it moves replicas, and runs again
french-title: sdtd est tué pendant qu'il déplace des réplicas, puis relancé
target: { roles: [kafka.broker, kafka.node] }
do: kill-move
