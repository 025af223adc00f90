# Longer than a session and than the time of a copy: others lead, and the one that comes back believes that it does.
title: A partition leader is paused for 60 s
french-title: Un leader de partition est suspendu pendant 60 s
target: { roles: [kafka.broker, kafka.node], which: leads }
do: pause
seconds: 60
expect: { in-sync: shrinks }
