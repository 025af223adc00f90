# A Kafka Streams program as an app, which logs in to Kafka. Both "hosts" are folders of this machine.
cluster: wordcount
hosts:
  a: { connection: local, memory: 2G }
  b: { connection: local, memory: 2G }
security: on
services:
  zookeeper: { servers: 1 }
  kafka: { brokers: 1, heap: 256M }
topics:
  lines: { partitions: 2 }
  word-counts: { partitions: 2 }
users:
  # Kafka Streams creates topics of its own. Their names, and that of its group, begin with its application ID.
  wordcount:
    read: [lines, wordcount-*]
    write: [word-counts, wordcount-*]
    manage: [wordcount-*]
    groups: [wordcount]
apps:
  wordcount:
    from: ./app
    run: java -Xmx128m -cp 'target/lib/*:target/classes' WordCount
    needs: [java]
    memory: 256M
    on: 2
    env: { BROKERS: "${kafka.secure}", AUTHORITY: "${cluster.ca}" }
    secrets: { PASSWORD: { login: wordcount } }
