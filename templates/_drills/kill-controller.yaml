# `pause` allows for the session timeout (18 s) plus 10 s.
title: The controller is killed
french-title: Le contrôleur est tué
target: { roles: [kafka.broker, kafka.node, kafka.controller], which: { is: { driver: kafka/controller } } }
do: kill
expect: { moves: true, pause: 28 }
