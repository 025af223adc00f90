# A pause: until a session is over (18 s), and 10 s more.
title: The controller is killed
french-title: Le contrôleur est tué
target: { roles: [kafka.broker, kafka.node, kafka.controller], which: { is: { driver: kafka/controller } } }
do: kill
expect: { moves: true, pause: 28 }
