title: Apache ZooKeeper
description: elects leaders and keeps metadata for other services
needs: [java, ecj]
versions:
  # An ordinary rolling upgrade: servers of both versions are compatible, and the newer version reads the older one's files.
  "3.8.7": &line-3-8
    upgrade_from: ["3.6"]
    no_upgrade_from: { "3.9": &older upstream does not support going back to an older release line }
    values: { log: logback.xml }
  "3.8.4": *line-3-8
  "3.9.6": { upgrade_from: ["3.8"], values: { log: logback.xml } }
  "3.6.2":
    end_of_life: it gets no security fixes, and uses log4j 1.2
    no_upgrade_from: { "3.8": *older, "3.9": *older }
    values: { log: log4j.properties }
package:
  link: /opt/zookeeper
  checksums: packages/checksums.txt
  file_names: ["apache-zookeeper-{{ version }}-bin.tar.gz"]
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: lib }
    - archive:
        url: "https://archive.apache.org/dist/zookeeper/zookeeper-{{ version }}/apache-zookeeper-{{ version }}-bin.tar.gz"
        sums: "https://archive.apache.org/dist/zookeeper/zookeeper-{{ version }}/apache-zookeeper-{{ version }}-bin.tar.gz.sha512"
config:
  known_keys: config.txt
  reserved:
    dataDir: { because: "use `data:` in the inventory", instead: "data: {{ value }}" }
    clientPort: { because: "use `ports:` in the inventory", instead: "ports: { client: {{ value | int }} }" }
    clientPortAddress: it follows from the host's connection
    dataLogDir: use `data:` in the inventory
    dynamicConfigFile: sdtd lists the servers statically
    server.*: they follow from the placement of the servers
    group.*: sdtd lists the servers statically
    weight.*: sdtd lists the servers statically
    reconfigEnabled: sdtd lists the servers statically and changes them one at a time
# Defaults in these rules are those of zoo.cfg.j2; other services' rules for their session timeouts have them too.
refuses:
  - keys: [minSessionTimeout]
    above: "config.maxSessionTimeout | default(90000)"
    because: "`minSessionTimeout` is above `maxSessionTimeout` ({{ limit }}): no server would start"
    help: "write a number below {{ limit }}"
  - keys: [maxSessionTimeout]
    if: "'minSessionTimeout' not in config"
    below: "2 * config.tickTime | default(2000)"
    because: "`maxSessionTimeout` is below the shortest session, two ticks ({{ limit }} ms): no server would start"
    help: "write a number above {{ limit }}, or a shorter `tickTime`"
  - keys: [tickTime]
    if: "'minSessionTimeout' not in config and 'maxSessionTimeout' not in config"
    above: "45000"
    because: "the shortest session is two ticks, which is above `maxSessionTimeout` (90000): no server would start"
    help: "write a number below {{ limit }}; upstream's default is 3000"
warns:
  - keys: [autopurge.purgeInterval]
    below: "1"
    because: "old snapshots and transaction logs are never deleted, and fill the disk"
    help: "remove `{{ key }}`"
  - keys: [forceSync]
    if: "value == 'no'"
    because: "a change that was acknowledged can be lost in a power cut, and the servers can disagree afterwards"
    help: "remove `forceSync`"
  - keys: [admin.enableServer]
    if: "value == true and 'admin.serverPort' not in config"
    because: "the admin server listens on port 8080 of all addresses, which other services use for their web pages"
    help: "write `admin.serverPort` with a free port too"
tools:
  - name: zkCli.sh
    command: "{{ services.java.home }}/bin/java -cp '{{ paths.home }}/lib/*:{{ paths.config }}/tools' org.apache.zookeeper.ZooKeeperMain"
shell: { command: zkCli.sh, setup: files/shell.sh.j2 }
profile:
  env: { ZOOKEEPER_HOME: "{{ paths.link }}" }
  path: ["{{ paths.link }}/bin"]
# The variables that upstream's zkEnv.sh and zkServer.sh read.
ignored_env:
  ZK_SERVER_HEAP: "write `heap: 256M`"
  SERVER_JVMFLAGS: &options "write its Java options under `jvm:`, such as `-Dname=value`"
  JVMFLAGS: *options
  JMX*: *options
  ZOO_*: *options
references:
  quorum: "{{ services.zookeeper.server | map(attribute='client') | join(',') }}"
security:
  exposure:
    client: >-
      {{ 'control other services' if not security.is_closed
      else 'change the state of ' ~ security.plaintext_dependents.zookeeper | join(', ') if 'zookeeper' in security.plaintext_dependents
      else 'read health counters' }}
    "*": "{{ '' if security.is_closed else 'control other services' }}"
  # `enforce.auth` exists from 3.7 on.
  unsupported_versions: ["3.6"]
  reserved_keys: [ssl*, portUnification, client.portUnification, secureClientPort, serverCnxnFactory, authProvider.*, enforce.auth.*, skipACL, admin.*]
backup: { hook: hooks/backup.sh, dump_first: true, restore_by: rehearsal, table_separators: "" }
delete_hook: hooks/delete.sh
roles:
  server:
    count: { key: { name: servers, default: 3, odd: true } }
    id: { first: 1, last: 255 }
    ports: { client: 2181, peer: 2888, election: 3888 }
    addresses: { connect string: { port: client } }
    # No reload: the client port keeps the certificate that it loaded at startup.
    tls: {}
    memory: { heap: { percent: 8, min: 64, max: 512 }, overhead: 64 }
    data: { marker: version-2, may_reinitialize: [quorum_of_others], may_begin_anew: true }
    power_cut_loss: "{{ 'the writes of the last 30 seconds before it' if config.forceSync | default('yes') | string | lower in ['no', 'false'] }}"
    files:
      - { template: files/zoo.cfg.j2, path: "{{ paths.config }}/zoo.cfg" }
      - { template: files/logback.xml.j2, path: "{{ paths.config ~ '/logback.xml' if release.log == 'logback.xml' else '' }}" }
      - { template: files/log4j.properties.j2, path: "{{ paths.config ~ '/log4j.properties' if release.log == 'log4j.properties' else '' }}" }
      - { template: files/tools-logback.xml.j2, path: "{{ paths.config ~ '/tools/logback.xml' if release.log == 'logback.xml' else '' }}", on_change: nothing }
      - { template: files/tools-log4j.properties.j2, path: "{{ paths.config ~ '/tools/log4j.properties' if release.log == 'log4j.properties' else '' }}", on_change: nothing }
      - { template: files/session.sh.j2, path: "{{ paths.config }}/session.sh", on_change: nothing }
      - { template: files/backup.sh.j2, path: "{{ paths.config }}/backup.sh", on_change: nothing }
      - { template: programs/ZooKeeperBackup.java, path: "{{ paths.config }}/src/ZooKeeperBackup.java", on_change: nothing }
      - { template: programs/DumpedNode.java, path: "{{ paths.config }}/src/DumpedNode.java", on_change: nothing }
      - { template: _lib/programs/BackupScope.java, path: "{{ paths.config }}/src/BackupScope.java", on_change: nothing }
      - { template: _lib/programs/Digests.java, path: "{{ paths.config }}/src/Digests.java", on_change: nothing }
      - { template: programs/repair-first-start.sh, path: "{{ paths.config }}/repair-first-start.sh", on_change: nothing }
      - { template: files/myid.j2, path: "{{ instance.data[0] }}/myid" }
      # Without this marker, an empty server does not vote until it has synced. So only the founding members get it.
      - { template: files/initialize.j2, path: "{{ instance.data[0] }}/initialize", on_change: nothing, first_start_only: true }
    run:
      before_start: [/bin/sh, "{{ paths.config }}/repair-first-start.sh", "{{ instance.data[0] }}"]
      jvm_options_before: -cp
      command:
        - "{{ services.java.home }}/bin/java"
        - "-Xms{{ instance.heap_mb }}m"
        - "-Xmx{{ instance.heap_mb }}m"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-XX:ReservedCodeCacheSize=64m"
        - "-XX:MaxDirectMemorySize=32m"
        - "-XX:+UseSerialGC"
        - "-Djava.net.preferIPv4Stack=true"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        - "-Djdk.nio.maxCachedBufferSize=262144"
        - "-Dzookeeper.admin.enableServer=false"
        - "-Dzookeeper.db.autocreate=false"
        - "{{ '-Dlogback.configurationFile=' if release.log == 'logback.xml' else '-Dlog4j.configuration=file:' }}{{ paths.config }}/{{ release.log }}"
        - "-cp"
        - "{{ paths.home }}/lib/*:{{ paths.config }}"
        - org.apache.zookeeper.server.quorum.QuorumPeerMain
        - "{{ paths.config }}/zoo.cfg"
      env: { MALLOC_ARENA_MAX: "2" }
      open_files: 65536
      stop_within: 30
      # Servers that start together can choose two leaders. They vote again after `initLimit`, and a pause of up to a minute.
      ready_within: 120
      after_units: [time-sync.target]
    scale: { option: zookeepers }
    hidden_log_lines: ['Processing [a-z]{4} command from /', 'Unable to read additional data from client']
    ready:
      - { tcp: client }
      - { send: { port: client, text: srvr, pattern: '(?m)^Mode: (leader|follower|standalone)' } }
      - { send: { port: client, text: isro, pattern: '^(rw)', otherwise: &alone it waits for a majority of the servers } }
      - quorum
    restart:
      before: [quorum]
      unhealthy_first:
        healthy: [{ send: { port: client, text: isro, pattern: '^(rw)', otherwise: *alone } }]
        before: [quorum_of_others]
      within: 300
    lifecycle:
      static_quorum:
        state:
          probe: { send: { port: client, text: srvr, pattern: '(?m)^Mode: (\w+)' } }
          leader: leader
          follower: follower
          alone: standalone
          synced: { send: { port: client, text: mntr, pattern: '(?m)^zk_synced_followers\s+(\d+)' } }
        joined:
          - { send: { port: client, text: srvr, pattern: '(?m)^Mode: (follower|leader)' } }
          - { send: { port: client, text: isro, pattern: '^(rw)', otherwise: *alone } }
        # A TCP probe is not enough: a starting JVM accepts connections seconds before it responds on them.
        second_joined: [{ send: { port: client, text: ruok, pattern: '^(imok)' } }]
        # A server refuses clients that have seen a higher zxid than its own last one, and each election raises the zxid's
        # epoch. So its log must have a transaction of the current epoch, such as the creation of a session.
        alone_ready: [{ exec: { hook: hooks/session.sh, within: 60 } }]
    metrics:
      - probe: { send: { port: client, text: mntr, pattern: '(?s)zk_version.*' } }
        gauges:
          connections: 'zk_num_alive_connections\s(\d+)'
          stored_nodes: 'zk_znode_count\s(\d+)'
          latency_ms: 'zk_avg_latency\s([\d.]+)'
        counters:
          requests: 'zk_packets_received\s(\d+)'
        limits: { latency_ms: 100 }
        # The numbers that `mntr` has had since 3.4; later versions add hundreds.
        export: '(?m)^(zk_(?:(?:avg|min|max)_latency|packets_(?:sent|received)|num_alive_connections|outstanding_requests|(?:znode|watch|ephemerals|open_file_descriptor|max_file_descriptor)_count|approximate_data_size|synced_followers|pending_syncs))\s([\d.]+)$'
    status:
      role: { send: { port: client, text: srvr, pattern: '(?m)^Mode: (\w+)' } }
      version: { send: { port: client, text: srvr, pattern: 'Zookeeper version: (\d+\.\d+\.\d+)' } }
      health:
        - { send: { port: client, text: ruok, pattern: '^(imok)' } }
        - { send: { port: client, text: isro, pattern: '^(rw)', otherwise: *alone } }
    verify:
      - { tcp: client }
      - { send: { port: client, text: isro, pattern: '^(rw)', otherwise: *alone } }
