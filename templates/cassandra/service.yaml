title: Apache Cassandra
description: a database for many writes, in which every server is equal
needs: [java, ecj, { service: python, when: &with-cqlsh { cqlsh: true } }, { service: cqlsh, when: *with-cqlsh }]
versions:
  "5.0.9": { requires: { java: "11" }, at_most: { java: "17" }, values: { jamm: "0.4.0" } }
package:
  link: /opt/cassandra
  checksums: packages/checksums.txt
  file_names: ["apache-cassandra-{{ version }}-bin.tar.gz"]
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: lib }
    - archive:
        url: "https://archive.apache.org/dist/cassandra/{{ version }}/apache-cassandra-{{ version }}-bin.tar.gz"
        sums: "https://archive.apache.org/dist/cassandra/{{ version }}/apache-cassandra-{{ version }}-bin.tar.gz.sha512"
config:
  known_keys: config.txt
  reserved:
    cluster_name: it is the cluster's name
    seed_provider: the seeds follow from the placement of the servers
    endpoint_snitch: all servers are in one data center and one rack
    listen_address: &address it follows from the host's address
    listen_interface: *address
    broadcast_address: *address
    rpc_address: *address
    rpc_interface: *address
    broadcast_rpc_address: *address
    storage_port: { because: &ports "use `ports:` in the inventory", instead: "ports: { peer: {{ value | int }} }" }
    native_transport_port: { because: *ports, instead: "ports: { cql: {{ value | int }} }" }
    data_file_directories: { because: &folder "use `data:` in the inventory", instead: "data: {{ value }}" }
    local_system_data_file_directory: &below it is below the service's data
    commitlog_directory: *below
    hints_directory: *below
    saved_caches_directory: *below
    cdc_raw_directory: *below
    num_tokens: &tokens a server can't change it once it has data
    initial_token: *tokens
    partitioner: *tokens
    allocate_tokens_*: sdtd sets it so that the servers share the data evenly
    auto_bootstrap: without it a new server would answer before it has its data
    start_native_transport: &checks sdtd's checks are clients
    native_transport_allow_older_protocols: *checks
    authenticator: &login "`security: on` adds a login"
    authorizer: *login
    role_manager: *login
    network_authorizer: *login
    cidr_authorizer: *login
    client_encryption_options.*: "`security: on` sets them"
refuses:
  - keys: [default_keyspace_rf]
    above: count.servers
    because: "a keyspace would have {{ value }} replicas by default, but the number of servers is {{ limit }}"
    help: "write `{{ key }}: {{ limit }}`, or remove it: sdtd chooses a value that fits the number of servers"
  - keys: [replicas]
    keys_of: entries
    above: count.servers
    because: "a keyspace can't have {{ value }} replicas, since the number of servers is {{ limit }}"
    help: "write `replicas: {{ limit }}`, or remove it: the keyspace then gets more replicas as servers join, up to three"
  - keys: [replicas]
    keys_of: entries
    below: "1"
    because: "a keyspace needs at least one replica"
    help: "write `replicas: 1` or more, or remove it"
warns:
  - keys: [incremental_backups, snapshot_before_compaction]
    if: value == true
    because: "with `{{ key }}`, Cassandra keeps a copy of each of its files and never deletes it, which fills the disk"
    help: "remove `{{ key }}`; `sdtd backup` does not need it"
  - keys: [max_hints_size_per_host]
    if: "value | string | trim('0') in ['B', 'KiB', 'MiB', 'GiB']"
    because: "the writes that are kept for a server that is down have no limit then, and can fill the disk"
    help: "write a size, such as `{{ key }}: 4GiB`"
  - keys: [auto_repair.enabled]
    if: value == false
    because: "deleted rows can come back if a server misses their deletion and is not repaired within `gc_grace_seconds` (10 days)"
    help: "remove `{{ key }}`, or run `nodetool repair -pr` on each server every week"
  - keys: [hinted_handoff_enabled]
    if: value == false
    because: "a server that was down for a moment lacks the writes of that time until the next repair"
    help: "remove `{{ key }}`"
  - keys: [auto_snapshot]
    if: value == false
    because: "a table that is dropped or truncated by mistake can't be restored"
    help: "remove `{{ key }}`"
settings:
  password: { type: secret, help: "the password of the user `admin`, which clients need with `security: on`; can't change", fixed: true }
  datacenter: { type: text, help: "the name of the data center of all servers; can't change after the first deployment", default: dc1, fixed: true }
  cqlsh: { type: boolean, help: "whether its hosts get Python and `cqlsh`, for `sdtd shell`", default: true }
  keyspaces:
    type: map
    help: keyspaces by name; an entry that is removed leaves its keyspace as it is
    default: {}
    reserved: [system, system_auth, system_distributed, system_schema, system_traces, system_views, system_virtual_schema, sdtd_check]
    fields:
      replicas: { type: integer, help: "its replication factor; by default 3, or the number of servers if that is smaller", default: 0 }
      init: { type: file, help: "a file of CQL that runs once, when the keyspace is created", default: "" }
references:
  datacenter: "{{ services.cassandra.settings.datacenter }}"
  user: admin
  password: "{{ services.cassandra.settings.password }}"
  # The contact points of a driver, with commas between them.
  hosts: "{{ services.cassandra.server | map(attribute='address') | join(',') }}"
  port: "{{ services.cassandra.server[0].ports.cql }}"
tools:
  - { name: nodetool, command: "sh '{{ paths.config }}/nodetool.sh'" }
shell:
  command: cqlsh
  env: { CQLSH_HOST: "{{ host.local_address }}", CQLSH_PORT: "{{ instance.ports.cql }}" }
  setup: files/shell.sh.j2
profile:
  env: { CASSANDRA_HOME: "{{ paths.link }}" }
  path: ["{{ paths.link }}/bin"]
# The variables that upstream's cassandra and cassandra-env.sh read.
ignored_env:
  MAX_HEAP_SIZE: "write `heap: 512M`"
  JMX_PORT: "write `ports: { jmx: 7199 }`"
  HEAP_NEWSIZE: &options "write its Java options under `jvm:`, such as `-Dname=value`"
  JVM_OPTS: *options
  JVM_EXTRA_OPTS: *options
  CASSANDRA_*: *options
security:
  exposure:
    "*": "{{ '' if security.is_closed else 'read and delete all data' }}"
    jmx: control the server
  local_ports: [jmx]
  reserved_keys: [server_encryption_options, server_encryption_options*]
backup: { hook: hooks/backup.sh, layout: sharded, table_separators: "." }
roles:
  server:
    count: { key: { name: servers, default: 3 } }
    id: { first: 1, last: 999 }
    # Drivers learn the addresses of all servers from any of them, so there is no endpoint on a load balancer.
    ports: { cql: 9042, peer: 7000, jmx: 7199 }
    addresses: { contact points: { port: cql } }
    stored_addresses: [peer]
    tls: {}
    # With a heap of 256 MiB a server takes 620 MiB.
    memory: { heap: { percent: 25, min: 256, max: 4096 }, overhead: 370 }
    data:
      marker: data/system
      may_begin_anew: true
      sole_copies_hook: hooks/sole-copies.sh
      may_reinitialize: [{ others: &in-ring { exec: { hook: hooks/state.sh } } }]
    power_cut_loss: >-
      {% if config.commitlog_sync | default('periodic' if 'commitlog_sync_period' in config else 'batch') == 'periodic' %}the writes of the last
      {{ config.commitlog_sync_period | default('2 seconds') }} before it{% endif %}
    files:
      - { template: files/cassandra.yaml.j2, path: "{{ paths.config }}/cassandra.yaml" }
      - { template: files/cassandra-rackdc.properties.j2, path: "{{ paths.config }}/cassandra-rackdc.properties" }
      - { template: files/seeds.properties.j2, path: "{{ paths.config }}/seeds.properties", member_list: seeds }
      - { template: files/jvm.options, path: "{{ paths.config }}/jvm.options" }
      - { template: files/logback.xml.j2, path: "{{ paths.config }}/logback.xml" }
      - { template: files/start.sh.j2, path: "{{ paths.config }}/start.sh" }
      - { template: files/tools-logback.xml, path: "{{ paths.config }}/tools-logback.xml", on_change: nothing }
      - { template: files/nodetool.sh.j2, path: "{{ paths.config }}/nodetool.sh", on_change: nothing }
      - { template: files/corrupt-sstables.sh.j2, path: "{{ paths.config }}/corrupt-sstables.sh", on_change: nothing }
      - { template: files/password.j2, path: "{{ paths.config }}/password", mode: "0600", on_change: nothing }
      - { template: programs/cql.pl, path: "{{ paths.config }}/cql.pl", on_change: nothing }
      - { template: programs/is-listening.pl, path: "{{ paths.config }}/is-listening.pl", on_change: nothing }
      - { template: files/keyspaces.json.j2, path: "{{ paths.config }}/keyspaces.json", mode: "0600", on_change: nothing }
      - { template: files/java.sh.j2, path: "{{ paths.config }}/java.sh", on_change: nothing }
      - { template: programs/CassandraBackup.java, path: "{{ paths.config }}/src/CassandraBackup.java", on_change: nothing }
      - { template: programs/CqlScript.java, path: "{{ paths.config }}/src/CqlScript.java", on_change: nothing }
      - { template: programs/DamagedSstables.java, path: "{{ paths.config }}/src/DamagedSstables.java", on_change: nothing }
      - { template: programs/DeclaredKeyspaces.java, path: "{{ paths.config }}/src/DeclaredKeyspaces.java", on_change: nothing }
      - { template: programs/DerivedData.java, path: "{{ paths.config }}/src/DerivedData.java", on_change: nothing }
      - { template: programs/KeyspaceClient.java, path: "{{ paths.config }}/src/KeyspaceClient.java", on_change: nothing }
      - { template: programs/KeyspaceRestore.java, path: "{{ paths.config }}/src/KeyspaceRestore.java", on_change: nothing }
      - { template: programs/LocalServer.java, path: "{{ paths.config }}/src/LocalServer.java", on_change: nothing }
      - { template: programs/RowSplitter.java, path: "{{ paths.config }}/src/RowSplitter.java", on_change: nothing }
      - { template: programs/SavedSchema.java, path: "{{ paths.config }}/src/SavedSchema.java", on_change: nothing }
      - { template: programs/SnapshotDump.java, path: "{{ paths.config }}/src/SnapshotDump.java", on_change: nothing }
      - { template: programs/SnapshotLoader.java, path: "{{ paths.config }}/src/SnapshotLoader.java", on_change: nothing }
      - { template: programs/TableFiles.java, path: "{{ paths.config }}/src/TableFiles.java", on_change: nothing }
      - { template: _lib/programs/DumpStream.java, path: "{{ paths.config }}/src/DumpStream.java", on_change: nothing }
      - { template: _lib/programs/Refusal.java, path: "{{ paths.config }}/src/Refusal.java", on_change: nothing }
      - { template: _lib/programs/RestoreSelection.java, path: "{{ paths.config }}/src/RestoreSelection.java", on_change: nothing }
      - { template: files/earlier-members.j2, path: "{{ paths.config }}/earlier-members", on_change: nothing }
    init:
      # New servers bootstrap one at a time, so the timeout of the last one must cover all the others.
      - { name: join, text: prepare to join the ring, hook: hooks/join.sh, within: 7200 }
      - { name: keyspaces, text: create and update keyspaces, hook: hooks/keyspaces.sh, after_start: true, again_after: files/keyspaces.json.j2, again_unless: &declared { exec: { hook: hooks/declared.sh } }, within: 14400 }
    run:
      jvm_options_before: -cp
      command:
        - /bin/sh
        - "{{ paths.config }}/start.sh"
        - "{{ services.java.home }}/bin/java"
        - "-Xms{{ instance.heap_mb }}m"
        - "-Xmx{{ instance.heap_mb }}m"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-XX:ReservedCodeCacheSize=96m"
        - "-XX:MaxDirectMemorySize=128m"
        - "-XX:+UseG1GC"
        - "-XX:G1HeapRegionSize=1m"
        - "-XX:MaxGCPauseMillis=300"
        - "-Djava.net.preferIPv4Stack=true"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        - "@{{ paths.config }}/jvm.options"
        - "-javaagent:{{ paths.home }}/lib/jamm-{{ release.jamm }}.jar"
        - "-Dcassandra.storagedir={{ instance.data[0] }}"
        - "-Dcassandra.logdir={{ paths.logs }}"
        - "-Dlogback.configurationFile={{ paths.config }}/logback.xml"
        # JMX is for nodetool, and is bound to this host only: anyone who reaches this port controls the server.
        - "-Dcom.sun.management.jmxremote.port={{ instance.ports.jmx }}"
        - "-Dcom.sun.management.jmxremote.rmi.port={{ instance.ports.jmx }}"
        - "-Dcom.sun.management.jmxremote.host={{ host.local_address }}"
        - "-Djava.rmi.server.hostname={{ host.local_address }}"
        - "-Dcom.sun.management.jmxremote.authenticate=false"
        - "-Dcom.sun.management.jmxremote.ssl=false"
        - "-cp"
        - "{{ paths.config }}:{{ paths.home }}/lib/*"
        - org.apache.cassandra.service.CassandraDaemon
      env: { MALLOC_ARENA_MAX: "2" }
      open_files: 100000
      stop_within: 120
      # A new server streams its token ranges before it accepts clients.
      ready_within: 1800
      after_units: [time-sync.target]
    # The system keyspaces have three replicas, too.
    scale: { option: cassandras, min_members: { key: default_keyspace_rf, default: 3 } }
    ready: [{ tcp: cql }, *in-ring]
    restart:
      # Check the ring as the other servers see it, since they serve the clients during the restart.
      before: [{ others: { exec: { hook: hooks/all-up.sh, within: 60 } } }]
      unhealthy_first: { healthy: [*in-ring], before: [{ others: *in-ring }] }
      drain: { before_stop: hooks/drain.sh, after_start: hooks/stay.sh, before_removal: hooks/leave.sh, within: 7200 }
      within: 900
    lifecycle: { replicated_data: {} }
    status:
      role: *in-ring
      role_names: { NORMAL: member }
      health: [*in-ring]
      data: [&undamaged { exec: { hook: hooks/data.sh } }]
    verify: [{ tcp: cql }, *in-ring, *undamaged]
verify:
  - *declared
  - { exec: { hook: hooks/quorum.sh, within: 60 } }
