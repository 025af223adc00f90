# Longer than the session timeout and the maximum replica lag: leadership moves, and the broker resumes as a stale leader.
title: A partition leader is paused for 60 s
french-title: Un leader de partition est suspendu pendant 60 s
target: { roles: [kafka.broker, kafka.node], which: leads }
do: pause
seconds: 60
expect: { in-sync: shrinks }
