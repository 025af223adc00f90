cluster: added
hosts: { a: 10.0.0.1 }
services:
  zookeeper: { servers: 1, jvm: { a: b }, env: { SERVER_JVMFLAGS: -Da=b, 1X: y, CLASSPATH: /x } }
  kafka:
    brokers: 1
    jvm:
      - -Xmx512m
      - UseZGC
      - -cp /x
      - -Da=b -Dc=d
      - -javaagent:agent.jar
      - "-javaagent:{agnt.jar}"
      - "-javaagent:{other.jar}"
    env: { KAFKA_OPTS: -Da=b, KAFKA_HEAP_OPTS: -Xmx1g, A: [b] }
    files: { agent.jar: files/missing.jar, a/b: ../x, folder: ., c: { txt: x }, d: {} }
    roles: { worker: {}, broker: { heap: 1G } }
  haproxy: { jvm: [-Da=b], env: { TZ: UTC } }
