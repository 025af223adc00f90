# About as long as the session timeout: leadership may move, but the cluster recovers by itself.
title: A partition leader is paused for 10 s
french-title: Un leader de partition est suspendu pendant 10 s
target: { roles: [kafka.broker, kafka.node], which: leads }
do: pause
seconds: 10
stalls: true
