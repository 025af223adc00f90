title: The host of a partition leader is cut off the network for 60 s
french-title: L'hôte d'un leader de partition est coupé du réseau pendant 60 s
target: { roles: [kafka.broker, kafka.node], which: leads }
do: cut-network
seconds: 60
expect: { in-sync: shrinks }
