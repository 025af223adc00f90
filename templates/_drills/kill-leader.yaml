# A pause: until a session is over (18 s), and 10 s more.
title: A partition leader is killed
french-title: Un leader de partition est tué
target: { roles: [kafka.broker, kafka.node], which: leads }
do: kill
expect: { pause: 28 }
