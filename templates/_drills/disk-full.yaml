# This drill is skipped unless the broker's data are on a dedicated disk.
title: The disk of a partition leader is full for 60 s
french-title: Le disque d'un leader de partition est plein pendant 60 s
target: { roles: [kafka.broker, kafka.node], which: leads }
do: disk-full
seconds: 60
expect: { in-sync: shrinks }
