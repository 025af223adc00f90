title: All services on the host of a partition leader are killed for 45 s
french-title: Tous les services de l'hôte d'un leader de partition sont tués pendant 45 s
target: { roles: [kafka.broker, kafka.node], which: leads }
do: power-off
seconds: 45
expect: { in-sync: shrinks }
