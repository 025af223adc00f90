title: A partition leader is stopped for 20 s
french-title: Un leader de partition est arrêté pendant 20 s
target: { roles: [kafka.broker, kafka.node], which: leads }
do: stop-and-start
seconds: 20
expect: { in-sync: shrinks }
