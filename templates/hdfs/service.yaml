title: Apache Hadoop HDFS
description: Hadoop's file system, which spreads large files over hosts
needs: [java, ecj, { service: zookeeper, when: { pair: true } }]
versions:
  # `layout` is the format of a NameNode's files: `layoutVersion` in its `current/VERSION`.
  "3.4.3": { upgrade_from: ["3.3"], values: { layout: "-67" } }
  "3.3.6": { no_upgrade_from: { "3.4": its NameNodes can't read the files of a later version }, values: { layout: "-66" } }
# Upstream's "rolling upgrade", which hooks/upgrade.sh begins and ends.
finalize:
  - { pins: { layoutVersion: layout } }
package:
  link: /opt/hadoop
  checksums: packages/checksums.txt
  file_names: ["hadoop-{{ version }}.tar.gz"]
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: lib }
    - archive:
        url: "https://archive.apache.org/dist/hadoop/common/hadoop-{{ version }}/hadoop-{{ version }}.tar.gz"
        sums: "https://archive.apache.org/dist/hadoop/common/hadoop-{{ version }}/hadoop-{{ version }}.tar.gz.sha512"
config:
  known_keys: config.txt
  reserved:
    fs.defaultFS: it follows from the placement of the NameNodes
    hadoop.tmp.dir: it is below the service's data
    ha.zookeeper.quorum: it follows from the placement of the ZooKeeper servers
    dfs.nameservices: it is the cluster's name
    dfs.namenode.name.dir: use `data:` in the inventory
    dfs.datanode.data.dir:
      because: use `data:` in the inventory
      instead: "{% set folders = value | replace('file://', '') %}data: {{ '[' ~ folders | replace(',', ', ') ~ ']' if ',' in folders else folders }}"
    dfs.journalnode.edits.dir: use `data:` in the inventory
    dfs.namenode.shared.edits.dir: it follows from the placement of the JournalNodes
    dfs.namenode.rpc-address: { because: &ports "use `ports:` in the inventory", instead: "ports: { names: {{ value | split(':') | last | int }} }" }
    dfs.namenode.http-address: { because: *ports, instead: "ports: { names-http: {{ value | split(':') | last | int }} }" }
    dfs.datanode.address: { because: *ports, instead: "ports: { blocks: {{ value | split(':') | last | int }} }" }
    dfs.datanode.http.address: { because: *ports, instead: "ports: { blocks-http: {{ value | split(':') | last | int }} }" }
    dfs.datanode.ipc.address: { because: *ports, instead: "ports: { blocks-ipc: {{ value | split(':') | last | int }} }" }
    dfs.hosts: the allowed DataNodes follow from the inventory
    dfs.hosts.exclude: sdtd lists DataNodes that are being removed
    dfs.journalnode.rpc-address: { because: *ports, instead: "ports: { journal: {{ value | split(':') | last | int }} }" }
    dfs.journalnode.http-address: { because: *ports, instead: "ports: { journal-http: {{ value | split(':') | last | int }} }" }
    dfs.ha.automatic-failover.enabled: it follows from the number of NameNodes
    dfs.ha.fencing.methods: the JournalNodes accept only one writer; a fencing method would wait forever for a dead host
refuses:
  - keys: [dfs.replication]
    above: count.datanodes
    because: "each block needs {{ value }} replicas, but the number of DataNodes is {{ limit }}: blocks would always lack replicas, and no DataNode could restart safely"
    help: "write `dfs.replication: {{ limit }}`, or remove it: sdtd chooses a value that fits the number of DataNodes"
  - keys: [dfs.namenode.replication.min]
    above: "config['dfs.replication'] | default([3, count.datanodes] | min)"
    because: "a write ends once a block has {{ value }} replicas, but it only gets {{ limit }} (`dfs.replication`): no write would end"
    help: "write `{{ key }}: 1`, or remove it"
  - keys: [dfs.namenode.safemode.min.datanodes]
    above: count.datanodes
    because: "the NameNode would wait for {{ value }} DataNodes, but their number is {{ limit }}: it would never leave safe mode"
    help: "write `{{ key }}: {{ limit }}` or less"
  - keys: [dfs.namenode.safemode.threshold-pct]
    above: "1"
    because: "`{{ key }}` is a share of all blocks: above 1 the NameNode never leaves safe mode"
    help: "write a number up to 1; upstream's default is 0.999"
  - when: { pair: false }
    keys: [dfs.namenode.checkpoint.period]
    because: "a single NameNode gets a checkpoint after a number of changes, not after a time"
    help: "write `dfs.namenode.checkpoint.txns` instead; it is 100000 by default"
  - when: { pair: false }
    keys: [dfs.namenode.checkpoint.check.period]
    if: "value is not integer"
    because: "`{{ key }}` must be a number of seconds"
    help: "write it without a unit, such as `{{ key }}: 600`"
  - keys: [dfs.http.policy]
    if: "value == 'HTTPS_ONLY'"
    because: "sdtd checks NameNodes, DataNodes and JournalNodes over HTTP"
    help: "write `dfs.http.policy: HTTP_AND_HTTPS`"
warns:
  - when: { pair: true }
    keys: [ha.zookeeper.session-timeout.ms]
    if: services.zookeeper is defined
    above: "services.zookeeper.config.maxSessionTimeout | default(90000)"
    below: "services.zookeeper.config.minSessionTimeout | default(2 * services.zookeeper.config.tickTime | default(2000))"
    because: "the ZooKeeper servers do not allow {{ value }} ms and change it to {{ limit }}"
    help: "write `{{ key }}: {{ limit }}`, or change `minSessionTimeout` or `maxSessionTimeout` under `config` of `zookeeper`"
settings:
  pair:
    type: boolean
    help: whether there are two NameNodes, so that one takes over if the other dies; a second one can be added, but not removed
    default: false
    true_if_several: namenodes
    fixed: true
    # Upstream's "HDFS High Availability Using the Quorum Journal Manager", "Deployment details".
    migrations:
      - name: second NameNode
        from: "false"
        to: "true"
        versions: ["3.3", "3.4"]
        stop:
          warning: >-
            this takes a few minutes, and all files stay. Afterwards HDFS's address is `hdfs://` and the cluster's name:
            an address with a host only works while that host has the active NameNode
          before_start:
            namenode: { text: copy its edit log to the JournalNodes, hook: hooks/share-edits.sh, within: 1800 }
            failover: { text: let the first NameNode become active, hook: hooks/await-first.sh, within: 300 }
  cluster_id:
    type: uuid
    help: the cluster's id, generated at the first deployment if not given; can't change afterwards
    fixed: true
references:
  # With two NameNodes, only clients that have HDFS's configuration know this name, such as Spark.
  url: "hdfs://{{ cluster.name if services.hdfs.namenode | length > 1 else services.hdfs.namenode[0].at.names }}"
  # The comma-separated WebHDFS URLs of the NameNodes. Only the active NameNode serves requests.
  web: "{% for namenode in services.hdfs.namenode %}http://{{ namenode.at['names-http'] }}{{ '' if loop.last else ',' }}{% endfor %}"
tools:
  - { name: hdfs, command: "sh '{{ paths.config }}/client/run.sh' hdfs" }
  - { name: hadoop, command: "sh '{{ paths.config }}/client/run.sh' hadoop" }
shell: {}
profile:
  env: { HADOOP_HOME: "{{ paths.link }}", HADOOP_CONF_DIR: "{{ paths.config }}/client" }
  path: ["{{ paths.link }}/bin"]
# The variables that upstream's hadoop-functions.sh reads.
ignored_env:
  HADOOP_HEAPSIZE*: "write `heap: 512M`"
  HADOOP_OPTS: &options "write its Java options under `jvm:`, such as `-Dname=value`, or under `roles:` for a single role"
  HADOOP_CLIENT_OPTS: *options
  HADOOP_NAMENODE_OPTS: *options
  HADOOP_DATANODE_OPTS: *options
  HADOOP_ROOT_LOGGER: *options
  HADOOP_JAAS_DEBUG: *options
  HDFS_*: *options
backup: { hook: hooks/backup.sh, dump_first: true, restore_by: swap, table_separators: " " }
delete_hook: hooks/delete.sh
external_state: [{ in: zookeeper, paths: ["/hadoop-ha/{{ cluster.name }}"], when: { pair: true } }]
security:
  exposure: { "*": "read, replace and delete all files" }
roles:
  journalnode:
    when: { pair: true }
    count: { key: { name: journalnodes, default: 3, odd: true } }
    ports: { journal: 8485, journal-http: 8480 }
    stored_addresses: [journal]
    memory: { heap: { percent: 5, min: 64, max: 512, fixed_rule: true }, overhead: 80 }
    # The first NameNode formats all JournalNodes. A JournalNode that lost its data rejoins the namespace (hooks/refill.sh).
    # That requires all other JournalNodes to be formatted, and an active NameNode.
    # The edit log is synced before a change is acknowledged.
    power_cut_loss: ""
    data:
      suffix: -journal
      marker: "{{ cluster.name }}/current/VERSION"
      created_by: namenode
      may_reinitialize:
        - others: &formatted { http: { port: journal-http, path: "/jmx?qry=Hadoop:service=JournalNode,name=JournalNodeInfo", pattern: '(Formatted)\\":\\"true' } }
        - any_of_role: { role: namenode, probe: &active { http: { port: names-http, path: "/jmx?qry=Hadoop:service=NameNode,name=NameNodeStatus", pattern: '"State" : "(active)"', otherwise: the NameNode is not active } } }
    files:
      - { template: files/refill.sh.j2, path: "{{ paths.config }}/journalnode/refill.sh", on_change: nothing }
      - { template: files/stale-segments.sh.j2, path: "{{ paths.config }}/journalnode/stale-segments.sh" }
      - { template: files/members.xml.j2, path: "{{ paths.config }}/journalnode/members.xml", on_change: nothing }
      - &site { template: files/hdfs-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/hdfs-site.xml" }
      - &core { template: files/core-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/core-site.xml" }
      - &log { template: files/log4j.properties.j2, path: "{{ paths.config }}/{{ instance.role }}/log4j.properties" }
      - &web-names { template: files/index.html.j2, path: "{{ paths.config }}/webapps/hdfs/index.html", on_change: nothing }
      - &web-data { template: files/index.html.j2, path: "{{ paths.config }}/webapps/datanode/index.html", on_change: nothing }
      - &web-journal { template: files/index.html.j2, path: "{{ paths.config }}/webapps/journal/index.html", on_change: nothing }
      - &client-core { template: files/core-site.xml.j2, path: "{{ paths.config }}/client/core-site.xml", on_change: nothing }
      - &client-site { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config }}/client/hdfs-site.xml", on_change: nothing }
      - &client-log { template: files/client-log4j.properties.j2, path: "{{ paths.config }}/client/log4j.properties", on_change: nothing }
      - &client-run { template: files/run.sh.j2, path: "{{ paths.config }}/client/run.sh", on_change: nothing }
    init: [{ name: refill, text: prepare its journal, hook: hooks/refill.sh, within: 600 }]
    run: &run
      jvm_options_before: -cp
      # A reload makes a NameNode reread the list of excluded DataNodes (`-refreshNodes`).
      reload: ["{{ '/bin/sh' if instance.role == 'namenode' }}", "{{ paths.config ~ '/namenode/reload.sh' if instance.role == 'namenode' }}"]
      command:
        - "{{ '/bin/sh' if instance.role == 'journalnode' }}"
        - "{{ paths.config ~ '/journalnode/stale-segments.sh' if instance.role == 'journalnode' }}"
        - "{{ '/bin/sh' if instance.role == 'namenode' and not service.pair }}"
        - "{{ paths.config ~ '/namenode/checkpoints.sh' if instance.role == 'namenode' and not service.pair }}"
        - "{{ '/bin/sh' if pinned and instance.role == 'namenode' }}"
        - "{{ paths.config ~ '/namenode/upgraded.sh' if pinned and instance.role == 'namenode' }}"
        - "{{ services.java.home }}/bin/java"
        - "-Xms{{ instance.heap_mb }}m"
        - "-Xmx{{ instance.heap_mb }}m"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-XX:ReservedCodeCacheSize=64m"
        - "-XX:MaxDirectMemorySize=64m"
        - "-XX:+UseSerialGC"
        - "-Djava.net.preferIPv4Stack=true"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        - "-Djdk.nio.maxCachedBufferSize=262144"
        - "-Dhadoop.home.dir={{ paths.home }}"
        - "-cp"
        - "{{ paths.config }}/{{ instance.role }}:{{ paths.config }}:{{ paths.home }}/lib/*:{{ paths.home }}/share/hadoop/common/*:{{ paths.home }}/share/hadoop/common/lib/*:{{ paths.home }}/share/hadoop/hdfs/*:{{ paths.home }}/share/hadoop/hdfs/lib/*"
        - "{{ { 'journalnode': 'org.apache.hadoop.hdfs.qjournal.server.JournalNode', 'namenode': 'org.apache.hadoop.hdfs.server.namenode.NameNode', 'failover': 'org.apache.hadoop.hdfs.tools.DFSZKFailoverController', 'datanode': 'org.apache.hadoop.hdfs.server.datanode.DataNode' }[instance.role] }}"
      env: { MALLOC_ARENA_MAX: "2" }
      open_files: 65536
      stop_within: 60
      ready_within: 180
      after_units: [time-sync.target]
    ready: [{ tcp: journal }, { tcp: journal-http }]
    restart:
      # A NameNode needs a quorum of JournalNodes for each edit. An unformatted JournalNode does not count, though all are
      # unformatted in a new cluster. Nor does a JournalNode that has just restarted: it rejoins with the next segment.
      before:
        - others: { tcp: journal }
        - any_of: [{ others: *formatted }, { http: { port: journal-http, path: "/jmx?qry=Hadoop:service=JournalNode,name=JournalNodeInfo", pattern: '"JournalsStatus" : "(\{\}|[^,]*false)' } }]
        - exec: { hook: hooks/roll.sh, within: 120 }
        - any_of:
            - any_of_role: { role: namenode, probe: { http: { port: names-http, path: "/jmx?qry=Hadoop:service=NameNode,name=NameNodeInfo", pattern: '"NameJournalStatus" : "(?:[^"\\(]|\\.|\([^wn"\\])*(Writing segment)(?:[^"\\(]|\\.|\([^wn"\\])*"', otherwise: the active NameNode does not write to all JournalNodes } } }
            - exec: { hook: hooks/idle.sh, within: 120 }
      within: 300
    lifecycle: { replicated_data: {} }
    status: { health: [{ tcp: journal }, *formatted] }
    verify: [{ tcp: journal }, *formatted]
  namenode:
    count: { key: { name: namenodes, default: 1, max: 2, standby_with: zookeeper } }
    id: { first: 1, last: 99 }
    ports: { names: 8020, names-http: 9870 }
    addresses:
      # With two NameNodes, clients need HDFS's configuration instead of an address.
      file system: { port: names, scheme: hdfs, when: { pair: false }, no_tunnel: "clients go on to the DataNodes; use `sdtd shell hdfs`" }
      names-ui: { port: names-http, page: true }
    stored_addresses: [names]
    readdress_hook: hooks/readdress.sh
    # Route to the active NameNode only: the standby's page is not authoritative.
    endpoints: { names-ui: { port: names-http, balancer_port: 19870, check: { http: { port: names-http, path: /isActive } } } }
    memory: { heap: { percent: 12, min: 128, max: 2048 }, overhead: 120 }
    # A NameNode that lost its data bootstraps from the other NameNode, which must be active by then.
    power_cut_loss: ""
    data: { suffix: -names, marker: current/VERSION, may_reinitialize: [{ any_of_role: { role: namenode, probe: *active } }] }
    files:
      - { template: files/format.sh.j2, path: "{{ paths.config }}/namenode/format.sh", on_change: nothing }
      - { template: files/no-wadl.properties, path: "{{ paths.config }}/com/sun/research/ws/wadl/jaxb.properties", on_change: nothing }
      - { template: files/reload.sh.j2, path: "{{ paths.config }}/namenode/reload.sh", on_change: nothing }
      - { template: files/upgraded.sh.j2, path: "{{ paths.config }}/namenode/upgraded.sh", on_change: nothing }
      - { template: files/checkpoints.sh.j2, path: "{{ '' if service.pair else paths.config ~ '/namenode/checkpoints.sh' }}" }
      - { template: _lib/http-get.pl, path: "{{ paths.config }}/namenode/http-get.pl", on_change: nothing }
      - { template: files/excluded.j2, path: "{{ paths.config }}/namenode/excluded", on_change: reload }
      - *site
      - *core
      - *log
      - *web-names
      - *web-data
      - *client-core
      - *client-site
      - *client-log
      - *client-run
    # Jersey logs these at the first request to WebHDFS. files/no-wadl.properties causes the error on purpose.
    hidden_log_lines: ['Provider disabled not found', 'warnings have been detected with resource', 'WARNING: A sub-resource method, ']
    init: [{ name: format, text: set up its data folder, hook: hooks/format.sh, within: 600 }]
    run: *run
    ready: [{ tcp: names }, &state { http: { port: names-http, path: "/jmx?qry=Hadoop:service=NameNode,name=NameNodeStatus", pattern: '"State" : "(active|standby)"', otherwise: the NameNode is still starting } }]
    restart:
      before:
        # The other NameNode must be able to take over. It leaves safe mode once the DataNodes have reported their blocks.
        - others: *state
        - any_of:
            - others: &operational
                http:
                  port: names-http
                  path: "/jmx?qry=Hadoop:service=NameNode,name=FSNamesystemState"
                  pattern: '"FSState" : "(Operational)"'
                  otherwise: >-
                    the NameNode is in safe mode, and takes no writes. That ends once the DataNodes have reported their blocks;
                    `hdfs dfsadmin -safemode leave` ends one that was entered by hand, or for a full disk. If blocks are lost,
                    `sdtd restore --from FOLDER --replace` ends it, and replaces their files
            - &successor { exec: { hook: hooks/successor.sh, within: 90 } }
      drain: { before_stop: hooks/upgrade.sh, after_start: hooks/upgrade.sh, within: 900 }
      within: 600
    lifecycle: { primary_standby: { primary: *active } }
    status:
      role: { http: { port: names-http, path: "/jmx?qry=Hadoop:service=NameNode,name=NameNodeStatus", pattern: '"State" : "(\w+)"' } }
      version: { http: { port: names-http, path: "/jmx?qry=Hadoop:service=NameNode,name=NameNodeInfo", pattern: '"SoftwareVersion" : "([\d.]+)"' } }
      health: [*operational]
      data:
        # FSNamesystem has this count too, but Hadoop caches that bean for ten seconds.
        - http:
            port: names-http
            path: "/jmx?qry=Hadoop:service=NameNode,name=NameNodeInfo"
            pattern: '"NumberOfMissingBlocks" : (0),'
            otherwise: >-
              blocks are missing or corrupt, in the files that `hdfs fsck / -list-corruptfileblocks` names. Start the DataNodes
              that have them, run `sdtd restore --from FOLDER --replace`, or delete those files with `hdfs fsck / -delete`
        - http:
            port: names-http
            path: "/jmx?qry=Hadoop:service=NameNode,name=FSNamesystem"
            pattern: '"TransactionsSinceLastCheckpoint" : (-?\d{1,7}),'
            otherwise: >-
              there has been no checkpoint for ten million changes, so the edit log fills the disk. `sdtd logs --only hdfs.namenode`
              says why; a restart of the NameNode writes one
    metrics:
      - probe: { http: { port: names-http, path: "/jmx?qry=Hadoop:service=NameNode,name=FSNamesystem" } }
        gauges:
          files: '"FilesTotal" ?: ?(\d+)'
          blocks: '"BlocksTotal" ?: ?(\d+)'
          missing_blocks: '"MissingBlocks" ?: ?(\d+)'
          under_replicated: '"UnderReplicatedBlocks" ?: ?(\d+)'
          blocks_down_to_one_replica: '"HighestPriorityLowRedundancyReplicatedBlocks" ?: ?(\d+)'
        limits: { missing_blocks: 0, blocks_down_to_one_replica: 0 }
    verify: [*state]
  # The failover controller (ZKFC) monitors its host's NameNode, and makes it active if it wins the election in ZooKeeper.
  failover:
    when: { pair: true }
    count: { same_hosts_as: namenode }
    ports: { failover: 8019 }
    memory: { heap: { percent: 2, min: 32, max: 64, fixed_rule: true }, overhead: 60 }
    files: [{ template: files/format-zk.sh.j2, path: "{{ paths.config }}/failover/format-zk.sh", on_change: nothing }, *site, *core, *log]
    run: { <<: *run, before_start: [/bin/sh, "{{ paths.config }}/failover/format-zk.sh"] }
    ready: [{ tcp: failover }]
    # A restart makes the other host's NameNode active, even in safe mode.
    restart:
      before: [{ others: { tcp: failover } }, *successor]
      drain: { after_start: hooks/take-back.sh, within: 300 }
      within: 600
    status: { health: [{ tcp: failover }] }
    verify: [{ tcp: failover }]
  datanode:
    count: { key: { name: datanodes, default: 3 } }
    ports: { blocks: 9866, blocks-ipc: 9867, blocks-http: 9864 }
    memory: { heap: { percent: 8, min: 96, max: 1024, fixed_rule: true }, overhead: 120 }
    power_cut_loss: >-
      {{ 'the end of files that were still open' if config['dfs.datanode.synconclose'] | default(true) | string | lower == 'true'
      else 'the writes of the last 30 seconds before it' }}
    data:
      several_folders: true
      marker: current/VERSION
      may_begin_anew: true
      may_reinitialize: [{ any_of_role: { role: namenode, probe: *active } }]
      sole_copies_hook: hooks/sole-copies.sh
    files:
      - *site
      - *core
      - *log
      - *web-names
      - *web-data
      - *client-core
      - *client-site
      - *client-log
      - *client-run
      - { template: _lib/webhdfs.pl, path: "{{ paths.config }}/client/webhdfs.pl", on_change: nothing }
      - { template: _lib/http-get.pl, path: "{{ paths.config }}/datanode/http-get.pl", on_change: nothing }
      - { template: files/java.sh.j2, path: "{{ paths.config }}/java.sh", on_change: nothing }
      - { template: programs/HdfsBackup.java, path: "{{ paths.config }}/src/HdfsBackup.java", on_change: nothing }
      - { template: programs/DumpedEntry.java, path: "{{ paths.config }}/src/DumpedEntry.java", on_change: nothing }
      - { template: programs/StagedFiles.java, path: "{{ paths.config }}/src/StagedFiles.java", on_change: nothing }
      - { template: programs/SoleCopies.java, path: "{{ paths.config }}/src/SoleCopies.java", on_change: nothing }
      - { template: _lib/programs/DumpStream.java, path: "{{ paths.config }}/src/DumpStream.java", on_change: nothing }
      - { template: _lib/programs/Refusal.java, path: "{{ paths.config }}/src/Refusal.java", on_change: nothing }
      - { template: _lib/programs/DamagedFiles.java, path: "{{ paths.config }}/src/DamagedFiles.java", on_change: nothing }
      - { template: _lib/programs/RestoreSelection.java, path: "{{ paths.config }}/src/RestoreSelection.java", on_change: nothing }
      - { template: _lib/programs/BackupScope.java, path: "{{ paths.config }}/src/BackupScope.java", on_change: nothing }
      - { template: _lib/programs/Digests.java, path: "{{ paths.config }}/src/Digests.java", on_change: nothing }
    # A file keeps the replication factor with which it was written, so the hook raises it after DataNodes are added.
    init: [{ name: copies, text: give all files enough replicas, hook: hooks/copies.sh, after_start: true, within: 3600 }]
    # The probes cause these while a DataNode starts.
    hidden_log_lines: ['getting attribute \w+ of Hadoop:service=DataNode', 'Block pool ID needed, but service not yet registered']
    # A DataNode that can't use its storage exits with 0.
    run: { <<: *run, restart_policy: always }
    # Before a DataNode is removed, the NameNodes decommission it and re-replicate its blocks.
    scale:
      option: datanodes
      announced_to: [namenode]
      min_members: { key: dfs.replication, default: 3 }
      before_removal: [{ exec: { hook: hooks/copied.sh, within: 120 } }]
    ready:
      - { tcp: blocks }
      - &registered { http: { port: blocks-http, path: "/jmx?qry=Hadoop:service=DataNode,name=DataNodeInfo", pattern: '(RUNNING)', otherwise: the DataNode has not registered with a NameNode } }
      # The NameNode accepts no writes until enough blocks are reported for it to leave safe mode.
      - &open { any_of_role: { role: namenode, probe: *operational } }
    restart:
      before:
        - &copied { any_of_role: { role: namenode, probe: { http: { port: names-http, path: "/jmx?qry=Hadoop:service=NameNode,name=FSNamesystem", pattern: '(?s)"tag.HAState" : "active".*"MissingBlocks" : 0,.*"UnderReplicatedBlocks" : (0),', otherwise: "blocks are missing or under-replicated, or no NameNode is active" } } } }
        # A block whose copy is ordered no longer counts as under-replicated, although that copy may have failed.
        - any_of_role: { role: namenode, probe: { http: { port: names-http, path: "/jmx?qry=Hadoop:service=NameNode,name=FSNamesystem", pattern: '(?s)"tag.HAState" : "active".*"PendingReplicationBlocks" : (0),', otherwise: blocks are still being copied } } }
        - others: *registered
      drain: { after_start: hooks/settle.sh, within: 900 }
      within: 900
    lifecycle: { replicated_data: {} }
    status:
      health: [*registered]
      data:
        - http:
            port: blocks-http
            path: "/jmx?qry=Hadoop:service=DataNode,name=FSDatasetState"
            pattern: '"NumFailedVolumes" : (0)'
            otherwise: "a volume has failed, so its blocks are gone from this DataNode: replace that disk, and restart the DataNode"
    metrics:
      - probe: { http: { port: blocks-http, path: "/jmx?qry=Hadoop:service=DataNode,name=DataNodeActivity*" } }
        gauges:
          failed_volumes: '"VolumeFailures" ?: ?(\d+)'
        counters:
          written_bytes: '"BytesWritten" ?: ?(\d+)'
          read_bytes: '"BytesRead" ?: ?(\d+)'
        limits: { failed_volumes: 0 }
    verify: [{ tcp: blocks }, *registered, *open]
verify:
  - { exec: { hook: hooks/smoke.sh, within: 120 } }
