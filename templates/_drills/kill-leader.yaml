# `pause` allows for the session timeout (18 s) plus 10 s.
title: A partition leader is killed
french-title: Un leader de partition est tué
target: { roles: [kafka.broker, kafka.node], which: leads }
do: kill
expect: { pause: 28 }
