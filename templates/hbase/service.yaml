title: Apache HBase
description: a database for very large tables, on top of HDFS
needs: [java, ecj, zookeeper, { service: hdfs, when: { storage: hdfs } }]
versions:
  # An ordinary rolling upgrade: masters and region servers of both release lines are compatible.
  # `webapps`: whether the jars have the folders of the web pages, without which no server starts.
  "2.6.4": { upgrade_from: ["2.5"], values: { webapps: "" } }
  "2.5.13": { no_upgrade_from: &older { "2.6": upstream does not support going back to an older release line }, values: { webapps: "" } }
  "2.5.10": { no_upgrade_from: *older, values: { webapps: "yes" } }
package:
  link: /opt/hbase
  file_names: ["hbase-{{ version }}-hadoop3-bin.tar.gz"]
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: lib }
    - archive:
        url: "https://archive.apache.org/dist/hbase/{{ version }}/hbase-{{ version }}-hadoop3-bin.tar.gz"
        sums: "https://archive.apache.org/dist/hbase/{{ version }}/hbase-{{ version }}-hadoop3-bin.tar.gz.sha512"
config:
  known_keys: config.txt
  reserved:
    hbase.rootdir: it follows from `storage:` and the placement of the NameNodes
    hbase.cluster.distributed: sdtd always runs more than one process
    hbase.zookeeper.quorum: it follows from the placement of the ZooKeeper servers
    hbase.zookeeper.property.clientPort: it follows from the placement of the ZooKeeper servers
    zookeeper.znode.parent: { because: "use `znode:` in the inventory", instead: "znode: {{ value }}" }
    hbase.master.port: { because: &ports "use `ports:` in the inventory", instead: "ports: { master: {{ value | int }} }" }
    hbase.master.info.port: { because: *ports, instead: "ports: { master-http: {{ value | int }} }" }
    hbase.regionserver.port: { because: *ports, instead: "ports: { region: {{ value | int }} }" }
    hbase.regionserver.info.port: { because: *ports, instead: "ports: { region-http: {{ value | int }} }" }
    hbase.master.hostname: it is the host's address
    hbase.unsafe.regionserver.hostname: it is the host's address
    hbase.unsafe.regionserver.hostname.disable.master.reversedns: "sdtd sets `hbase.unsafe.regionserver.hostname`, and region servers accept only one of the two"
    hbase.tmp.dir: it is below the service's data
settings:
  storage:
    type: text
    help: where tables are stored, in HDFS, or on the disk of a single host with master and region server (for tests only); can't change after the first deployment
    one_of: [hdfs, local]
    default: hdfs
    fixed: true
  znode:
    type: text
    help: the path in ZooKeeper for this cluster; can't change after the first deployment
    default: /hbase
    fixed: true
  spread:
    type: boolean
    help: whether there are several region servers
    default: false
    true_if_several: regionservers
  backed:
    type: boolean
    help: whether there are several masters
    default: false
    true_if_several: masters
refuses:
  - when: { storage: local, spread: true }
    because: "several region servers can't share the disk of one host: they can't read each other's data"
    help: "add `hdfs:` under `services` and remove `storage:`, or write `regionservers: 1` for a test"
  - when: { storage: local, backed: true }
    because: "a second master can't read the data on the disk of the first one"
    help: "add `hdfs:` under `services` and remove `storage:`, or write `masters: 1` for a test"
  - when: { storage: local }
    on_different_hosts: [master, regionserver]
    because: "`storage: local` only works on a single host: a region server on another host can't read the master's disk"
    help: "name one host for both, such as `masters: [h1], regionservers: [h1]`, or add `hdfs:` under `services` and remove `storage:`"
  # The memstore and the block cache together may use at most 80 % of the heap. Upstream's default is 0.4 for each.
  - keys: [hbase.regionserver.global.memstore.size]
    above: "(0.8 - config['hfile.block.cache.size'] | default(0.4)) | round(2)"
    because: "`{{ key }}` and `hfile.block.cache.size` exceed four fifths of the heap together: no region server would start"
    help: "write `{{ key }}: {{ limit }}` or less"
  - keys: [hfile.block.cache.size]
    if: "'hbase.regionserver.global.memstore.size' not in config"
    above: "0.4"
    because: "`{{ key }}` and `hbase.regionserver.global.memstore.size` (0.4) exceed four fifths of the heap together: no region server would start"
    help: "write a smaller `hbase.regionserver.global.memstore.size` too"
warns:
  - keys: [zookeeper.session.timeout]
    if: services.zookeeper is defined
    above: "services.zookeeper.config.maxSessionTimeout | default(90000)"
    below: "services.zookeeper.config.minSessionTimeout | default(2 * services.zookeeper.config.tickTime | default(2000))"
    because: "the ZooKeeper servers do not allow {{ value }} ms and change it to {{ limit }}"
    help: "write `{{ key }}: {{ limit }}`, or change `minSessionTimeout` or `maxSessionTimeout` under `config` of `zookeeper`"
tools:
  - { name: hbase-run, command: "sh '{{ paths.config }}/tools/run.sh'" }
shell: { command: hbase-shell, setup: files/shell.sh.j2 }
profile:
  env: { HBASE_HOME: "{{ paths.link }}", HBASE_CONF_DIR: "{{ paths.config }}/tools" }
  path: ["{{ paths.link }}/bin"]
# The variables that upstream's hbase script reads.
ignored_env:
  HBASE_HEAPSIZE: "write `heap: 1G`"
  HBASE_OPTS: &options "write its Java options under `jvm:`, such as `-Dname=value`, or under `roles:` for a single role"
  HBASE_OFFHEAPSIZE: *options
  HBASE_MASTER_OPTS: *options
  HBASE_REGIONSERVER_OPTS: *options
  HBASE_JMX_*: *options
  SERVER_GC_OPTS: *options
backup: { hook: hooks/backup.sh, restore_by: rehearsal, table_separators: ": " }
external_state:
  # Since 2.5, a master keeps the place of `hbase:meta` in its own files, and makes its znodes again.
  - { in: zookeeper, paths: ["{{ service.znode }}"] }
  - { in: hdfs, paths: [/hbase], is_data: true, when: { storage: hdfs } }
  - { paths: ["{{ paths.data }}/root"], is_data: true, when: { storage: local } }
security:
  exposure: { "*": read and delete all tables }
roles:
  master:
    count: { key: { name: masters, default: 2 } }
    ports: { master: 16000, master-http: 16010 }
    addresses: { master-ui: { port: master-http, page: true } }
    endpoints: { master-ui: { port: master-http, balancer_port: 19010 } }
    memory: { heap: { percent: 8, min: 128, max: 1024, fixed_rule: true }, overhead: 150 }
    files: &files
      - { template: files/hbase-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/hbase-site.xml" }
      - { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/hdfs-site.xml" }
      - { template: files/log4j.properties.j2, path: "{{ paths.config }}/{{ instance.role }}/log4j.properties" }
      - { template: files/index.html.j2, path: "{{ '' if release.webapps else paths.config ~ '/' ~ instance.role ~ '/hbase-webapps/' ~ instance.role ~ '/index.html' }}", on_change: nothing }
      - { template: files/client-site.xml.j2, path: "{{ paths.config }}/tools/hbase-site.xml", on_change: nothing }
      - { template: _lib/core-site.xml.j2, path: "{{ paths.config }}/tools/core-site.xml", on_change: nothing }
      - { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config }}/tools/hdfs-site.xml", on_change: nothing }
      - { template: files/tools-log4j.properties.j2, path: "{{ paths.config }}/tools/log4j.properties", on_change: nothing }
      - { template: files/run.sh.j2, path: "{{ paths.config }}/tools/run.sh", on_change: nothing }
      - { template: files/balancer.sh.j2, path: "{{ paths.config }}/tools/balancer.sh", on_change: nothing }
      - { template: _lib/http-get.pl, path: "{{ paths.config }}/tools/http-get.pl", on_change: nothing }
      - { template: programs/Balancer.java, path: "{{ paths.config }}/src/Balancer.java", on_change: nothing }
      - { template: programs/HbaseBackup.java, path: "{{ paths.config }}/src/HbaseBackup.java", on_change: nothing }
      - { template: programs/TableSnapshot.java, path: "{{ paths.config }}/src/TableSnapshot.java", on_change: nothing }
      - { template: programs/CellSummary.java, path: "{{ paths.config }}/src/CellSummary.java", on_change: nothing }
      - { template: programs/LiveTables.java, path: "{{ paths.config }}/src/LiveTables.java", on_change: nothing }
      - { template: _lib/programs/Digests.java, path: "{{ paths.config }}/src/Digests.java", on_change: nothing }
      - { template: _lib/programs/DumpStream.java, path: "{{ paths.config }}/src/DumpStream.java", on_change: nothing }
      - { template: _lib/programs/Refusal.java, path: "{{ paths.config }}/src/Refusal.java", on_change: nothing }
      - { template: _lib/programs/DamagedFiles.java, path: "{{ paths.config }}/src/DamagedFiles.java", on_change: nothing }
      - { template: _lib/programs/RestoreSelection.java, path: "{{ paths.config }}/src/RestoreSelection.java", on_change: nothing }
    # HBase must own its root directory in HDFS, so the hook creates it as the HDFS superuser.
    init: [{ name: root, text: create its folder in HDFS, hook: hooks/root.sh, instances: first, within: 900 }]
    run: &run
      jvm_options_before: -cp
      command:
        - "{{ services.java.home }}/bin/java"
        - "-Xms{{ instance.heap_mb }}m"
        - "-Xmx{{ instance.heap_mb }}m"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-XX:ReservedCodeCacheSize=96m"
        - "-XX:MaxDirectMemorySize=128m"
        - "-XX:+UseG1GC"
        - "-Djava.net.preferIPv4Stack=true"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        - "-Dhbase.log.dir={{ paths.logs }}"
        - "-Dhadoop.home.dir={{ paths.home }}"
        # Apache's archive has log4j 2, which otherwise ignores log4j.properties.
        - "-Dlog4j1.compatibility=true"
        # Java 17 denies access to these JDK internals by default.
        - "--add-opens=java.base/java.lang=ALL-UNNAMED"
        - "--add-opens=java.base/java.lang.reflect=ALL-UNNAMED"
        - "--add-opens=java.base/java.nio=ALL-UNNAMED"
        - "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED"
        - "--add-opens=java.base/java.util=ALL-UNNAMED"
        - "--add-opens=java.base/java.util.concurrent=ALL-UNNAMED"
        - "--add-exports=java.base/jdk.internal.misc=ALL-UNNAMED"
        - "--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED"
        - "-cp"
        # The web pages of Apache's archive come before sdtd's stub.
        - "{{ paths.home }}:{{ paths.config }}/{{ instance.role }}:{{ paths.home }}/lib/*:{{ paths.home }}/lib/client-facing-thirdparty/*"
        - "{{ 'org.apache.hadoop.hbase.master.HMaster' if instance.role == 'master' else 'org.apache.hadoop.hbase.regionserver.HRegionServer' }}"
        - start
      env: { MALLOC_ARENA_MAX: "2" }
      open_files: 65536
      stop_within: 180
      ready_within: 300
      after_units: [time-sync.target]
    ready:
      - { tcp: master }
      - &answers { http: { port: master-http, path: "/jmx?qry=Hadoop:service=HBase,name=Master,sub=Server", pattern: '"tag.isActiveMaster" ?: ?"(true|false)"', otherwise: the master is still starting } }
    restart: { before: [{ others: *answers }], within: 600 }
    lifecycle:
      primary_standby:
        primary: { http: { port: master-http, path: "/jmx?qry=Hadoop:service=HBase,name=Master,sub=Server", pattern: '"tag.isActiveMaster" ?: ?"(true)"' } }
    status:
      role: { http: { port: master-http, path: "/jmx?qry=Hadoop:service=HBase,name=Master,sub=Server", pattern: '"tag.isActiveMaster" ?: ?"(true|false)"' } }
      role_names: { "true": active, "false": backup }
      health: [*answers]
      data: [{ exec: { hook: hooks/regions.sh } }]
    metrics:
      - probe: { http: { port: master-http, path: "/jmx?qry=Hadoop:service=HBase,name=Master,sub=Server" } }
        gauges:
          regionservers: '"numRegionServers" ?: ?(\d+)'
          dead_regionservers: '"numDeadRegionServers" ?: ?(\d+)'
    verify: [{ tcp: master }]
  regionserver:
    count: { key: { name: regionservers, default: 3 } }
    ports: { region: 16020, region-http: 16030 }
    memory: { heap: { percent: 20, min: 256, max: 4096 }, overhead: 250 }
    files: *files
    run: *run
    power_cut_loss: >-
      {{ 'the last few rows before it' if service.storage == 'hdfs' and config['hbase.wal.hsync'] | default(true) | string | lower == 'true'
      else 'the writes of the last 30 seconds before it' }}
    scale: { option: regionservers }
    # Tables are only served once the active master has initialized, which includes recovery from a failover or a full stop.
    ready:
      - { tcp: region }
      - &serves { http: { port: region-http, path: "/jmx?qry=Hadoop:service=HBase,name=RegionServer,sub=Server", pattern: '"regionCount" ?: ?(\d+)', otherwise: it has not joined the master yet } }
      - any_of_role: { role: master, probe: { http: { port: master-http, path: "/jmx?qry=Hadoop:service=HBase,name=Master,sub=Server", pattern: '"masterFinishedInitializationTime" ?: ?([1-9]\d*)', otherwise: the master is still initializing } } }
    restart:
      before: [{ others: *serves }]
      drain: { before_stop: hooks/drain.sh, after_start: hooks/fill.sh, before_removal: hooks/leave.sh, within: 600 }
      within: 900
    status: { health: [*serves], counted: region }
    metrics:
      - probe: { http: { port: region-http, path: "/jmx?qry=Hadoop:service=HBase,name=RegionServer,sub=Server" } }
        gauges:
          regions: '"regionCount" ?: ?(\d+)'
        counters:
          reads: '"readRequestCount" ?: ?(\d+)'
          writes: '"writeRequestCount" ?: ?(\d+)'
    verify: [{ tcp: region }, *serves]
verify:
  - { exec: { hook: hooks/canary.sh, within: 240 } }
