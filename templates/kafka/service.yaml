title: Apache Kafka
description: stores streams of messages for producers and consumers
suggested: true
variants:
  kraft: { description: the same with its own controllers (KRaft) instead of ZooKeeper, settings: { mode: kraft } }
needs: [java, ecj, { service: zookeeper, when: { mode: &zookeeper [zookeeper, controllers-beside, brokers-registered, both, brokers-moved] } }]
versions:
  # The tools' main classes moved from the Scala core to a jar of their own, one after the other.
  # Which version may follow which: https://kafka.apache.org/39/getting-started/upgrade
  "3.9.2": &line-3-9
    upgrade_from: ["2.7"]
    no_upgrade_from:
      "4.1": &older "upstream does not support going back once brokers use the protocol of a newer version"
      "4.2": *older
      "4.3": *older
      "4.4": *older
    values: &tools
      protocol: "3.9"
      features: "metadata.version=21"
      moves: "yes"
      log: log4j.properties
      topics: org.apache.kafka.tools.TopicCommand
      producer: kafka.tools.ConsoleProducer
      consumer: org.apache.kafka.tools.consumer.ConsoleConsumer
      groups: org.apache.kafka.tools.consumer.group.ConsumerGroupCommand
      configs: kafka.admin.ConfigCommand
      reassign: org.apache.kafka.tools.reassign.ReassignPartitionsCommand
      quorum: org.apache.kafka.tools.MetadataQuorumCommand
      acls: kafka.admin.AclCommand
      dump: kafka.tools.DumpLogSegments
      admin_package: org.apache.kafka.tools
      tools_package: org.apache.kafka.tools
  "3.9.1": *line-3-9
  # https://kafka.apache.org/41/getting-started/upgrade; the levels are those of `kafka-features.sh version-mapping`.
  "4.1.2": &line-4-1
    upgrade_from: ["3.9"]
    no_upgrade_from:
      "2.7": "4.x does not support ZooKeeper: upgrade to 3.9 first, then run `sdtd migrate kraft`"
    values: &tools-4
      <<: *tools
      moves: ""
      protocol: "4.1"
      features: "metadata.version=27,transaction.version=2,group.version=1,eligible.leader.replicas.version=1,kraft.version=1"
      log: log4j2.properties
      producer: org.apache.kafka.tools.ConsoleProducer
      acls: org.apache.kafka.tools.AclCommand
    settings: { mode: kraft }
    requires: { java: "17" }
  "4.1.1": *line-4-1
  "4.2.2":
    <<: *line-4-1
    upgrade_from: ["3.9", "4.1"]
    values:
      <<: *tools-4
      protocol: "4.2"
      features: "metadata.version=29,transaction.version=2,group.version=1,eligible.leader.replicas.version=1,share.version=1,streams.version=1,kraft.version=1"
  "4.3.2":
    <<: *line-4-1
    upgrade_from: ["3.9", "4.1", "4.2"]
    values:
      <<: *tools-4
      protocol: "4.3"
      features: "metadata.version=30,transaction.version=2,group.version=1,eligible.leader.replicas.version=1,share.version=1,streams.version=1,kraft.version=1"
  "4.4.0":
    <<: *line-4-1
    upgrade_from: ["3.9", "4.1", "4.2", "4.3"]
    values:
      <<: *tools-4
      protocol: "4.4"
      features: "metadata.version=33,transaction.version=2,group.version=1,eligible.leader.replicas.version=1,share.version=2,streams.version=1,kraft.version=1"
      configs: org.apache.kafka.tools.ConfigCommand
      dump: org.apache.kafka.tools.DumpLogSegments
  "2.7.0":
    end_of_life: it gets no security fixes, and uses log4j 1.2
    no_upgrade_from: { "3.9": *older, "4.1": *older, "4.2": *older, "4.3": *older, "4.4": *older }
    values:
      moves: ""
      protocol: "2.7"
      log: log4j.properties
      topics: kafka.admin.TopicCommand
      producer: kafka.tools.ConsoleProducer
      consumer: kafka.tools.ConsoleConsumer
      groups: kafka.admin.ConsumerGroupCommand
      configs: kafka.admin.ConfigCommand
      reassign: kafka.admin.ReassignPartitionsCommand
      quorum: ""
      acls: kafka.admin.AclCommand
      dump: kafka.tools.DumpLogSegments
      admin_package: kafka.admin
      tools_package: kafka.tools
    settings: { mode: zookeeper }
# An upgrade takes two rolling restarts: https://kafka.apache.org/39/getting-started/upgrade. Brokers of both versions are
# compatible as long as the inter-broker protocol is pinned to the older version.
finalize:
  - { when: { mode: zookeeper }, pins: { inter.broker.protocol.version: protocol } }
  - { when: { mode: kraft }, raises: kafka/features }
package:
  link: /opt/kafka
  links:
    config/server.properties: "{{ paths.config }}/server.properties"
    config/zookeeper.properties: "{{ services.zookeeper.config ~ '/zoo.cfg' if 'zookeeper' in services else '' }}"
  checksums: packages/checksums.txt
  file_names: ["kafka_2.13-{{ version }}.tgz", "kafka_2.12-{{ version }}.tgz"]
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: libs }
    - archive:
        url: "https://archive.apache.org/dist/kafka/{{ version }}/kafka_2.13-{{ version }}.tgz"
        sums: "https://archive.apache.org/dist/kafka/{{ version }}/kafka_2.13-{{ version }}.tgz.sha512"
config:
  known_keys: config.txt
  reserved:
    broker.id: &number { because: sdtd assigns it once and records it on the hosts, instead: "first_id: {{ value | int }}" }
    zookeeper.connect:
      because: it follows from the placement of the ZooKeeper servers
      instead: "{{ 'chroot: /' ~ (value | split('/', 1) | last) if '/' in value else '' }}"
    log.dirs: &folders { because: "use `data:` in the inventory", instead: "data: {{ '[' ~ value | replace(',', ', ') ~ ']' if ',' in value else value }}" }
    log.dir: *folders
    listeners: { because: &ports "use `ports:` in the inventory", instead: "ports: { client: {{ value | split(':', 2) | last | int }} }" }
    advertised.listeners: "it follows from the hosts' addresses; for clients outside their network, give each host an outside address: `outside: home.example.org:19092`"
    listener.security.protocol.map: it follows from the listeners
    inter.broker.listener.name: it follows from the listeners
    security.inter.broker.protocol: "sdtd sets `inter.broker.listener.name`, and brokers accept only one of the two"
    control.plane.listener.name: it follows from the listeners
    port: { because: *ports, instead: "ports: { client: {{ value | int }} }" }
    host.name: it follows from the hosts' addresses
    node.id: *number
    process.roles:
      because: use `mode:` and `combined:` in the inventory
      instead: "{{ 'combined: true' if ',' in value else 'mode: kraft' }}"
    controller.listener.names: it follows from the listeners
    controller.quorum.voters: it follows from the placement of the controllers
    controller.quorum.bootstrap.servers: it follows from the placement of the controllers
    metadata.log.dir: use `data:` in the inventory
    broker.rack: use `rack:` of the hosts in the inventory
    inter.broker.protocol.version: it follows from the version; `sdtd upgrade kafka --finalize` raises it
    zookeeper.metadata.migration.enable: "`sdtd migrate kraft` sets it while it is needed"
# Defaults in these rules are those of server.properties.j2, and upstream's for keys that are not there.
refuses:
  - keys: [offsets.topic.replication.factor, transaction.state.log.replication.factor, share.coordinator.state.topic.replication.factor, default.replication.factor]
    above: count.brokers
    because: "`{{ key }}` needs {{ value }} replicas, but the number of brokers is {{ limit }}: such a topic can't be created"
    help: "write `{{ key }}: {{ limit }}`, or remove it: sdtd chooses a value that fits the number of brokers"
  # `min.insync.replicas` also applies to `__consumer_offsets`.
  - keys: [min.insync.replicas]
    above: "[config['default.replication.factor'] | default(3), config['offsets.topic.replication.factor'] | default(3), count.brokers] | min"
    because: "a write with `acks=all` needs {{ value }} replicas in sync, but topics have only {{ limit }}: all writes would fail"
    help: "write `min.insync.replicas: {{ [limit - 1, 1] | max }}`, or remove it: sdtd chooses a value that fits the number of brokers"
  - keys: [offsets.topic.replication.factor]
    if: "'min.insync.replicas' not in config"
    below: "2 if count.brokers >= 3 else 1"
    because: "offsets need {{ limit }} replicas in sync (`min.insync.replicas`), but would have only {{ value }}: no consumer group could commit offsets"
    help: "remove `{{ key }}`, or write `min.insync.replicas: {{ value }}` too"
  - keys: [transaction.state.log.replication.factor]
    below: "config['transaction.state.log.min.isr'] | default(2 if count.brokers >= 3 else 1)"
    because: "transactions need {{ limit }} replicas in sync (`transaction.state.log.min.isr`), but would have only {{ value }}: no transaction could begin"
    help: "remove `{{ key }}`, or write `transaction.state.log.min.isr: {{ value }}` too"
  - keys: [transaction.state.log.min.isr]
    if: "'transaction.state.log.replication.factor' not in config"
    above: "[3, count.brokers] | min"
    because: "transactions would need {{ value }} replicas in sync, but have only {{ limit }}: no transaction could begin"
    help: "remove `{{ key }}`: sdtd chooses a value that fits the number of brokers"
  - keys_of: topics
    keys: [max.message.bytes]
    above: "config['segment.bytes'] | default(services.kafka.config['log.segment.bytes'] | default(value))"
    because: &segment "a message must fit into a segment of its topic, which has {{ limit }} bytes"
    help: "write `segment.bytes: {{ value }}` for the topic, or lower `{{ key }}`"
  - keys: [message.max.bytes]
    above: "config['log.segment.bytes'] | default(value)"
    because: *segment
    help: "remove `log.segment.bytes`, or lower `{{ key }}`"
  - keys: [authorizer.class.name]
    if: "value and 'User:ANONYMOUS' not in config['super.users'] | default('') and not config['allow.everyone.if.no.acl.found'] | default(false)"
    because: "brokers connect to each other without a login, and the authorizer would refuse that"
    help: "write `allow.everyone.if.no.acl.found: true` too, or remove `{{ key }}`"
  - keys: [replica.fetch.wait.max.ms]
    above: "[config['replica.lag.time.max.ms'] | default(30000), config['replica.socket.timeout.ms'] | default(30000)] | min"
    because: "`{{ key }}` is above `replica.lag.time.max.ms` or `replica.socket.timeout.ms` ({{ limit }}): no broker would start"
    help: "write a number below {{ limit }}"
  - keys: [replica.lag.time.max.ms, replica.socket.timeout.ms]
    if: "'replica.fetch.wait.max.ms' not in config"
    below: "500"
    because: "`{{ key }}` is below `replica.fetch.wait.max.ms` ({{ limit }}): no broker would start"
    help: "write a larger number; upstream's default is 30000"
  - keys: [broker.heartbeat.interval.ms]
    above: "config['broker.session.timeout.ms'] | default(9000)"
    because: "controllers treat a broker as dead if it sends nothing for {{ limit }} ms (`broker.session.timeout.ms`)"
    help: "write a third of {{ limit }} or less"
  - keys: [broker.session.timeout.ms]
    if: "'broker.heartbeat.interval.ms' not in config"
    below: "2000"
    because: "brokers send a heartbeat only every {{ limit }} ms (`broker.heartbeat.interval.ms`), and controllers would treat them as dead in between"
    help: "write three times {{ limit }} or more"
warns:
  - keys: [log.cleaner.enable]
    if: value == false
    because: "compacted topics, such as that of the consumers' offsets, are never cleaned, and fill the disk"
    help: "remove `{{ key }}`"
  - keys: [min.insync.replicas]
    if: "value > 1 and value == [config['default.replication.factor'] | default(3), config['offsets.topic.replication.factor'] | default(3), count.brokers] | min"
    because: "writes with `acks=all` stop as soon as one of a partition's {{ value }} replicas is down"
    help: "write `min.insync.replicas: {{ value - 1 }}`"
  - keys: [default.replication.factor]
    if: "'min.insync.replicas' not in config"
    below: "2 if count.brokers >= 3 else 1"
    because: "a write with `acks=all` needs {{ limit }} replicas in sync (`min.insync.replicas`), but topics would have only {{ value }} by default"
    help: "remove `{{ key }}`, or write `min.insync.replicas: {{ value }}` too"
  - keys: [delete.topic.enable]
    if: value == false
    because: "`sdtd verify` creates a test topic, which could not be deleted afterwards"
    help: "remove `{{ key }}`"
  # Brokers delete whole segments, and never the active segment.
  - keys_of: topics
    keys: [retention.ms]
    if: value >= 0
    below: "config['segment.ms'] | default(services.kafka.config['log.roll.ms'] | default(3600000 * services.kafka.config['log.roll.hours'] | default(168)))"
    because: "messages older than `retention.ms` stay until their segment is closed, which takes up to {{ limit // 3600000 }} hours (`segment.ms`)"
    help: "write `segment.ms: {{ value }}` too, if they must be deleted sooner"
  - keys_of: topics
    keys: [retention.bytes]
    if: value >= 0
    below: "config['segment.bytes'] | default(services.kafka.config['log.segment.bytes'] | default(134217728))"
    because: "a partition keeps more than `retention.bytes`: its active segment grows to {{ limit }} bytes (`segment.bytes`)"
    help: "write a smaller `segment.bytes` too, if that matters"
  - keys: [log.retention.bytes]
    if: value >= 0
    below: "config['log.segment.bytes'] | default(134217728)"
    because: "a partition keeps more than `{{ key }}`: its active segment grows to {{ limit }} bytes (`log.segment.bytes`)"
    help: "write a smaller `log.segment.bytes` too, if that matters"
  - keys: [log.retention.ms]
    if: value >= 0
    below: "config['log.roll.ms'] | default(3600000 * config['log.roll.hours'] | default(168))"
    because: &segments "messages older than `{{ key }}` stay until their segment is closed, which takes up to {{ config['log.roll.ms'] // 3600000 if 'log.roll.ms' in config else config['log.roll.hours'] | default(168) }} hours (`log.roll.hours`)"
    help: "write `log.roll.ms: {{ value }}` too, if they must be deleted sooner"
  - keys: [log.retention.minutes]
    if: "value >= 0 and 'log.retention.ms' not in config"
    below: "(config['log.roll.ms'] | default(3600000 * config['log.roll.hours'] | default(168))) // 60000"
    because: *segments
    help: "write `log.roll.ms: {{ value * 60000 }}` too, if they must be deleted sooner"
  - keys: [log.retention.hours]
    if: "value >= 0 and 'log.retention.ms' not in config and 'log.retention.minutes' not in config"
    below: "(config['log.roll.ms'] | default(3600000 * config['log.roll.hours'] | default(168))) // 3600000"
    because: *segments
    help: "write `log.roll.hours: {{ value }}` too, if they must be deleted sooner"
  - when: { mode: *zookeeper }
    keys: [zookeeper.session.timeout.ms]
    if: services.zookeeper is defined
    above: "services.zookeeper.config.maxSessionTimeout | default(90000)"
    below: "services.zookeeper.config.minSessionTimeout | default(2 * services.zookeeper.config.tickTime | default(2000))"
    because: "the ZooKeeper servers do not allow {{ value }} ms and change it to {{ limit }}"
    help: "write `{{ key }}: {{ limit }}`, or change `minSessionTimeout` or `maxSessionTimeout` under `config` of `zookeeper`"
  # When a running broker switches between a KRaft and a ZooKeeper controller, its alter-partition thread can die of
  # "A metric named ... already exists" (NodeToControllerRequestThread.maybeResetNetworkClient, seen in 3.9.2). That broker then
  # expands no ISR. Its restart may leave a single replica in sync, which no gate allows, so the user decides.
  - when: { mode: [controllers-beside, brokers-registered, both, brokers-moved] }
    because: a known fault of the service can stall the migration of `kafka.mode`
    help: >-
      if a broker is "catching up" for minutes although little is written, a leader is stuck: the message says "led by HOST".
      Press Ctrl-C, run `sdtd stop --only kafka.broker@HOST` and `sdtd start --only kafka.broker@HOST`,
      and repeat the command. Writes can fail while that broker is stopped
settings:
  mode:
    type: text
    help: where the cluster's metadata are stored, in ZooKeeper or in Kafka's own controllers (KRaft); after the first deployment only `sdtd migrate kraft` can change it
    one_of: [zookeeper, kraft]
    default: zookeeper
    fixed: true
    # KIP-866; https://kafka.apache.org/39/operations/kraft#zookeeper-to-kraft-migration
    migrations:
      - name: kraft
        from: zookeeper
        to: kraft
        versions: ["3.9"]
        when: { combined: false }
        through:
          # Controllers run and wait for the brokers.
          - { value: controllers-beside }
          # Brokers register with the controllers, which must not take over while the last broker rejoins the ISRs: a leader
          # drops its AlterPartition request in flight (NodeToControllerRequestThread.maybeResetNetworkClient), and then changes
          # no ISR until it restarts.
          - { value: brokers-registered, before_next: [{ driver: kafka/replication }], undo_to: zookeeper }
          # The controllers take over, and dual-write to ZooKeeper.
          - { value: both, before_next: &moved [{ exec: { hook: hooks/moved.sh, within: 60 } }], undo_to: zookeeper }
          # Brokers run in KRaft mode, and no longer use ZooKeeper.
          - { value: brokers-moved, before_next: *moved }
        undo: { text: give the metadata back to ZooKeeper, hook: hooks/unmove.sh, within: 120 }
  combined:
    type: boolean
    help: whether brokers are also the controllers, in the same process; can't change after the first deployment
    default: false
    fixed: true
    when: { mode: kraft }
  cluster_id:
    type: uuid
    help: the cluster's id, generated at the first deployment if not given; can't change afterwards
    fixed: true
    discovered_by: kafka/cluster-id
    when: { mode: &controllers [kraft, controllers-beside, brokers-registered, both, brokers-moved] }
  first_id:
    type: integer
    help: the id of the first broker at the first deployment; the others get the next numbers
    default: 1
  chroot:
    type: text
    help: the path in ZooKeeper for this cluster's metadata; can't change after the first deployment
    default: /kafka
    fixed: true
    when: { mode: *zookeeper }
tools:
  - { name: kafka-run-class.sh, command: "{{ services.java.home }}/bin/java -Xmx256m -cp '{{ paths.home }}/libs/*:{{ paths.config }}/tools'" }
  - { name: kafka-topics.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.topics }}" }
  - { name: kafka-console-producer.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.producer }}" }
  - { name: kafka-console-consumer.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.consumer }}" }
  - { name: kafka-consumer-groups.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.groups }}" }
  - { name: kafka-configs.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.configs }}" }
  - { name: kafka-reassign-partitions.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.reassign }}" }
  - { name: kafka-acls.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.acls }}" }
  - { name: kafka-dump-log.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.dump }}" }
  - { name: kafka-log-dirs.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.admin_package }}.LogDirsCommand" }
  - { name: kafka-leader-election.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.admin_package }}.LeaderElectionCommand" }
  - { name: kafka-delete-records.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.admin_package }}.DeleteRecordsCommand" }
  - { name: kafka-get-offsets.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.tools_package }}.GetOffsetShell" }
  - { name: kafka-consumer-perf-test.sh, command: "{{ paths.home }}/bin/kafka-run-class.sh {{ release.tools_package }}.ConsumerPerformance" }
  - { name: kafka-producer-perf-test.sh, command: "{% if release.protocol != '2.7' %}{{ paths.home }}/bin/kafka-run-class.sh org.apache.kafka.tools.ProducerPerformance{% endif %}" }
  - { name: kafka-metadata-quorum.sh, command: "{% if release.quorum %}{{ paths.home }}/bin/kafka-run-class.sh {{ release.quorum }}{% endif %}" }
  - { name: kafka-cluster.sh, command: "{% if release.quorum %}{{ paths.home }}/bin/kafka-run-class.sh org.apache.kafka.tools.ClusterTool{% endif %}" }
  - { name: zookeeper-shell.sh, command: "{% if release.log == 'log4j.properties' %}{{ paths.home }}/bin/kafka-run-class.sh org.apache.zookeeper.ZooKeeperMain -server{% endif %}" }
  # Stubs, since tutorials begin with these scripts. A second server on the same directories and ports could not start.
  - { name: kafka-server-start.sh, command: &by-sdtd "sh -c 'echo \"sdtd runs the servers here: use sdtd status, sdtd start and sdtd stop\" >&2; exit 1'" }
  - { name: kafka-server-stop.sh, command: *by-sdtd }
  - { name: zookeeper-server-start.sh, command: *by-sdtd }
  - { name: zookeeper-server-stop.sh, command: *by-sdtd }
shell:
  env:
    KAFKA_BOOTSTRAP: "{{ members | map(attribute='at.peers' if security.is_closed else 'at.client') | join(',') }}"
  setup: files/shell.sh.j2
profile:
  env: { KAFKA_HOME: "{{ paths.link }}" }
  path: ["{{ paths.link }}/bin"]
# The variables that upstream's kafka-run-class.sh reads.
ignored_env:
  KAFKA_HEAP_OPTS: "write `heap: 512M`"
  JMX_PORT: &options "write its Java options under `jvm:`, such as `-Dname=value`"
  KAFKA_*: *options
  EXTRA_ARGS: *options
topics: kafka/topics
references:
  bootstrap: "{{ (services.kafka.broker | default([]) or services.kafka.node) | map(attribute='client') | join(',') }}"
  # Empty without security.
  secure: "{{ (services.kafka.broker | default([]) or services.kafka.node) | map(attribute='at.secure') | join(',') if security.accepts_tls else '' }}"
security:
  exposure:
    "*": "{{ '' if security.is_closed else 'read, write and delete all topics' }}"
    secure: ""
    peers: ""
    controller-peers: ""
  unsupported_versions: ["2.7"]
  reserved_keys:
    [authorizer.class.name, super.users, allow.everyone.if.no.acl.found, principal.builder.class, ssl.principal.mapping.rules,
     ssl.client.auth, ssl.key*, ssl.truststore.*, sasl.*, listener.name.*, zookeeper.ssl.*, zookeeper.set.acl]
  after_phase: hooks/znode-acls.sh
# Brokers can't use their log directories without the metadata in ZooKeeper.
external_state:
  - { in: zookeeper, paths: ["{{ service.chroot }}"], is_data: true, when: { mode: *zookeeper } }
  - in: zookeeper
    paths:
      [/admin, /brokers, /cluster, /config, /consumers, /controller, /controller_epoch, /delegation_token, /feature,
       /isr_change_notification, /kafka-acl, /kafka-acl-changes, /kafka-acl-extended, /kafka-acl-extended-changes,
       /latest_producer_id_block, /log_dir_event_notification, /migration]
    is_data: true
    when: { mode: *zookeeper, chroot: ["/", ""] }
roles:
  controller:
    when: { mode: *controllers, combined: false }
    count: { key: { name: controllers, default: 3, odd: true } }
    # Well above the brokers' ids, and above `reserved.broker.max.id` (1000), where generated broker ids begin.
    id: { first: 3001, last: 3999 }
    ports: { controller: 9093, controller-peers: 9394 }
    # No reload: the Raft client keeps the certificate that it loaded at startup (KAFKA-20025).
    tls: { ports: [controller-peers], replaced_ports: { controller: controller-peers } }
    stored_addresses: [controller, controller-peers]
    readdress_hook: hooks/readdress.sh
    memory: { heap: { percent: 10, min: 128, max: 1024, fixed_rule: true }, overhead: 100 }
    data: { suffix: -controller, marker: meta.properties, may_reinitialize: [{ driver: kafka/replaceable }] }
    # Raft syncs each record before it counts as committed.
    power_cut_loss: ""
    files:
      - { template: files/server.properties.j2, path: "{{ paths.config }}/controller.properties", member_list: &voters controller.quorum.bootstrap.servers, dynamic_keys: &live live.txt }
      - { template: files/log4j.properties.j2, path: "{{ paths.config ~ '/controller-log4j.properties' if release.log == 'log4j.properties' else '' }}" }
      - { template: files/log4j2.properties.j2, path: "{{ paths.config ~ '/controller-log4j2.properties' if release.log == 'log4j2.properties' else '' }}" }
      - &tools-log { template: files/tools-log4j.properties.j2, path: "{{ paths.config ~ '/tools/log4j.properties' if release.log == 'log4j.properties' else '' }}", on_change: nothing }
      - &tools-log2 { template: files/tools-log4j2.properties.j2, path: "{{ paths.config ~ '/tools/log4j2.properties' if release.log == 'log4j2.properties' else '' }}", on_change: nothing }
      - &format-file { template: files/format.sh.j2, path: "{{ paths.config ~ '/' ~ instance.unit ~ '-format.sh' if service.mode in ['kraft', 'brokers-moved'] or instance.role == 'controller' else '' }}", on_change: nothing }
      - &readdress-script { template: files/readdress.sh.j2, path: "{{ paths.config ~ '/src/readdress.sh' if service.mode != 'zookeeper' else '' }}", on_change: nothing }
      - &readdress-source { template: programs/Readdress.java, path: "{{ paths.config ~ '/src/Readdress.java' if service.mode != 'zookeeper' else '' }}", on_change: nothing }
      - &record-package { template: programs/RecordPackage.java, path: "{{ paths.config ~ '/src/RecordPackage.java' if service.mode != 'zookeeper' else '' }}", on_change: nothing }
      - &move-file { template: files/metadata.sh.j2, path: "{{ paths.config ~ '/metadata.sh' if release.moves and 'zookeeper' in services else '' }}", on_change: nothing }
    init: [{ name: format, text: format its data folders, hook: hooks/format.sh, when: { mode: *controllers }, each_folder: true }]
    scale: { option: controllers }
    run: &run
      jvm_options_before: -cp
      command:
        - "{{ services.java.home }}/bin/java"
        - "-Xms{{ instance.heap_mb }}m"
        - "-Xmx{{ instance.heap_mb }}m"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-XX:ReservedCodeCacheSize=64m"
        - "-XX:+UseG1GC"
        - "-XX:MaxGCPauseMillis=20"
        - "-Djava.awt.headless=true"
        - "-Djava.net.preferIPv4Stack=true"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        - "-Dorg.xerial.snappy.tempdir={{ paths.tmp }}"
        - "-DZstdTempFolder={{ paths.tmp }}"
        # Direct memory may be as large as the heap, since each request passes through it. This frees large buffers at once.
        - "-Djdk.nio.maxCachedBufferSize=262144"
        - "{{ '-Dlog4j.configuration=file:' if release.log == 'log4j.properties' else '-Dlog4j2.configurationFile=' }}{{ paths.config }}/{{ 'controller-' if instance.role == 'controller' else '' }}{{ release.log | replace('.', instance.suffix ~ '.') }}"
        - "-Dkafka.logs.dir={{ paths.logs }}"
        - "-cp"
        - "{{ paths.home }}/libs/*:{{ paths.config }}"
        - kafka.Kafka
        - "{{ paths.config }}/{{ 'controller' if instance.role == 'controller' else 'server' }}{{ instance.suffix }}.properties"
      env: { MALLOC_ARENA_MAX: "2" }
      open_files: 100000
      # More than the five minutes that a broker waits for a controlled shutdown.
      stop_within: 360
      ready_within: 180
      after_units: [time-sync.target]
    ready: [{ tcp: controller }, { driver: kafka/in-sync }]
    restart:
      before: [{ driver: kafka/quorum }]
      unhealthy_first:
        healthy: [{ tcp: controller }, { driver: kafka/in-sync }]
        before: [{ driver: kafka/quorum-others }]
      within: 900
    lifecycle:
      # KIP-853: a controller with an empty log starts as an observer.
      dynamic_quorum: &quorum
        leader: { driver: kafka/controller }
        voters: kafka/voters
        joined: [{ tcp: controller }, { driver: kafka/follows }]
    status: &status
      role: { driver: kafka/role }
      health: [{ driver: kafka/healthy }]
    verify:
      - { tcp: controller }
      - { driver: kafka/in-sync }
  broker: &broker
    when: { combined: false }
    count: { key: { name: brokers, default: 3, per_host: true, first_beside: zookeeper } }
    id: { first: 1, last: 999, first_setting: first_id }
    # Clients authenticate with SASL at `secure`; brokers and sdtd with mutual TLS at `peers`. Further brokers on a host count
    # up from these ports.
    ports: { client: 9092, secure: 9094, peers: 9294, outside: 19092 }
    addresses: { bootstrap: { port: client, proxy: kafka/proxy }, secure-bootstrap: { port: secure, proxy: kafka/proxy } }
    tls: &tls
      ports: [secure, peers]
      replaced_ports: { client: peers }
      names: "{{ services.keepalived.settings.address | split('/') | first if 'keepalived' in services else '' }}"
      refused_clients: { exec: { hook: hooks/refused-clients.sh, within: 10 } }
    # Clients connect to the brokers' advertised addresses, so clients on another network need a listener of their own.
    outside: &outside
      port: outside
      verify: [{ driver: kafka/advertised }]
    # The load balancer is only for bootstrapping: the metadata response has the brokers' own addresses.
    endpoints:
      bootstrap: { port: client, balancer_port: 9192, mode: tcp, idle_timeout: 3600 }
      secure-bootstrap: { port: secure, balancer_port: 9194, mode: tcp, idle_timeout: 3600 }
    memory: { heap: { percent: 25, min: 256, max: 2048 }, overhead: 160 }
    data:
      several_folders: true
      marker: meta.properties
      may_reinitialize: [{ driver: kafka/replaceable }]
      refill: { action: kafka/replicas, started: [{ tcp: client }] }
    # A topic's own `flush.messages` and `flush.ms` count more than the brokers' settings.
    power_cut_loss: &unsynced |-
      {% set interval_ms = config['log.flush.interval.ms'] | default(2000) | int %}
      {% set max_messages = config['log.flush.interval.messages'] | default(1) | int %}
      {% set is_everywhere = not is_minority and max_messages != 1 %}
      {% set found = namespace(topics=[], longest_ms=interval_ms if is_everywhere else 0) %}
      {% for name, topic in topics | items if topic.config['flush.messages'] | default(max_messages) | int != 1
        and (not is_minority or topic.replication == 1) %}
      {% set found.topics = found.topics + [name] %}
      {% set found.longest_ms = [found.longest_ms, [topic.config['flush.ms'] | default(interval_ms) | int, 86400000] | min] | max %}
      {% endfor %}
      {% if is_everywhere or found.topics %}
      the messages of the last {{ (found.longest_ms + config['log.flush.scheduler.interval.ms'] | default(1000) | int + 999) // 1000 -}}
      {{ " seconds before it" ~ ("" if is_everywhere else ", in " ~ found.topics | join(", ")) }}
      {%- endif %}
    single_cut_loss: *unsynced
    files:
      - { template: files/server.properties.j2, path: "{{ paths.config }}/server{{ instance.suffix }}.properties", member_list: *voters, dynamic_keys: *live, change_warnings: files/warnings.j2 }
      - { template: files/log4j.properties.j2, path: "{{ paths.config ~ '/log4j' ~ instance.suffix ~ '.properties' if release.log == 'log4j.properties' else '' }}" }
      - { template: files/log4j2.properties.j2, path: "{{ paths.config ~ '/log4j2' ~ instance.suffix ~ '.properties' if release.log == 'log4j2.properties' else '' }}" }
      - *tools-log
      - *tools-log2
      - *format-file
      - *readdress-script
      - *readdress-source
      - *record-package
      - *move-file
    # Brokers have a replica of the metadata log, and read the controllers' addresses from it.
    readdress_hook: hooks/readdress.sh
    # The log directories of brokers that were migrated from ZooKeeper are not formatted again.
    init: [{ name: format, text: format its data folders, hook: hooks/format.sh, when: { mode: [kraft, brokers-moved] }, each_folder: true }]
    run: *run
    dynamic_config: kafka/live
    conflicts: files/limits.j2
    scale: { option: brokers, before_removal: [{ driver: kafka/empty }] }
    ready: [{ tcp: client }, { driver: kafka/in-sync }]
    restart:
      before: [{ driver: kafka/replication }]
      unhealthy_first:
        healthy: [{ tcp: client }, { driver: kafka/serves }]
        before: [{ driver: kafka/others }]
      within: 900
    lifecycle:
      replicated_data:
        leader: { driver: kafka/controller }
        moves: kafka/replicas
        before_if_writable: [{ driver: kafka/min-isr }]
        before_next: { driver: kafka/batch-safe }
        after_restart: kafka/leaders
    status: *status
    verify:
      - { tcp: client }
      - { driver: kafka/registered }
  # Broker and controller in one process.
  node:
    <<: *broker
    when: { mode: kraft, combined: true }
    count: { key: { name: brokers, default: 3, odd: true } }
    ports: { client: 9092, secure: 9094, peers: 9294, outside: 19092, controller: 9093, controller-peers: 9394 }
    tls:
      <<: *tls
      ports: [secure, peers, controller-peers]
      replaced_ports: { client: peers, controller: controller-peers }
    stored_addresses: [controller, controller-peers]
    # No scaling: after a run is killed once the new nodes have joined, the next would not know that they have no replicas yet.
    scale: null
    memory: { heap: { percent: 25, min: 256, max: 2048 }, overhead: 180 }
    data:
      several_folders: true
      marker: meta.properties
      may_reinitialize: [{ driver: kafka/replaceable }]
      refill: { action: kafka/replicas, started: [{ tcp: client }, { tcp: controller }, { driver: kafka/quorum }] }
    ready: [{ tcp: client }, { tcp: controller }, { driver: kafka/in-sync }]
    restart:
      before: [{ driver: kafka/quorum }, { driver: kafka/replication }]
      unhealthy_first:
        healthy: [{ tcp: client }, { tcp: controller }, { driver: kafka/serves }]
        before: [{ driver: kafka/quorum-others }, { driver: kafka/others }]
      within: 900
    lifecycle:
      dynamic_quorum: *quorum
      replicated_data:
        before_if_writable: [{ driver: kafka/quorum }, { driver: kafka/min-isr }]
        before_next: { driver: kafka/batch-safe }
        after_restart: kafka/leaders
    verify:
      - { tcp: client }
      - { tcp: controller }
      - { driver: kafka/registered }
verify:
  - { driver: kafka/controller-elected }
  - { driver: kafka/replication }
  - { driver: kafka/round-trip }
