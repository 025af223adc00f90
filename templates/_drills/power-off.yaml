title: The host of a partition leader loses power for 45 s
french-title: L'hôte d'un leader de partition perd le courant pendant 45 s
target: { roles: [kafka.broker, kafka.node], which: leads }
do: power-off
seconds: 45
expect: { in-sync: shrinks }
