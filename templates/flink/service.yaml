title: Apache Flink
description: processes streams of messages as they arrive
needs:
  - java
  - ecj
  - { service: zookeeper, when: { standby: true, storage: hdfs }, or_if_present: true }
  - { service: hdfs, when: { storage: hdfs } }
  - { service: flink-sql, when: { sql_client: true }, same_version: true }
versions:
  # The jobs stop with a savepoint before an upgrade, since processes of two versions can't run a job together.
  "2.3.0": { upgrade_from: ["2.2.1"] }
  "2.2.1":
    no_upgrade_from: { "2.3.0": Flink does not promise to read the savepoints of a later version }
    settings: { sql_client: false }
package:
  link: /opt/flink
  checksums: packages/checksums.txt
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: lib }
    - archives:
        # The Kafka connector is published in Maven repositories only.
        lacks: { kafka: the connector for Kafka }
        parts:
          - url: "https://archive.apache.org/dist/flink/flink-{{ version }}/flink-{{ version }}-bin-scala_2.12.tgz"
            sums: "https://archive.apache.org/dist/flink/flink-{{ version }}/flink-{{ version }}-bin-scala_2.12.tgz.sha512"
            take: ["lib/*.jar"]
            into: lib
          # The client of HDFS.
          - url: "https://archive.apache.org/dist/hadoop/common/hadoop-3.4.3/hadoop-3.4.3.tar.gz"
            sums: "https://archive.apache.org/dist/hadoop/common/hadoop-3.4.3/hadoop-3.4.3.tar.gz.sha512"
            take:
              - share/hadoop/client/hadoop-client-api-*.jar
              - share/hadoop/client/hadoop-client-runtime-*.jar
              - share/hadoop/common/lib/commons-logging-*.jar
            into: lib
config:
  known_keys: config.txt
  reserved:
    high-availability.type: &recovery sdtd sets it, so that jobs survive the loss of a JobManager
    high-availability.cluster-id: *recovery
    high-availability.storageDir: *recovery
    high-availability.zookeeper.quorum: it follows from the placement of the ZooKeeper servers
    job-result-store.*: sdtd reads there how a job ended
    execution.checkpointing.dir: &state sdtd must find the saved state of each job
    execution.checkpointing.externalized-checkpoint-retention: *state
    execution.checkpointing.create-subdir: *state
    execution.state-recovery.path: use `sdtd jobs start NAME --from PATH`
    pipeline.name: it is the job's name in the inventory
    rest.port: { because: &ports "use `ports:` in the inventory", instead: "ports: { rest: {{ value | int }} }" }
    jobmanager.rpc.port: { because: *ports, instead: "ports: { job-rpc: {{ value | int }} }" }
    taskmanager.numberOfTaskSlots: { because: "use `slots:` in the inventory", instead: "slots: {{ value | int }}" }
    taskmanager.resource-id: it is the host's name
    taskmanager.memory.process.size: &memory only upstream's scripts read it; use `heap:` in the inventory
    taskmanager.memory.flink.size: *memory
    jobmanager.memory.*: *memory
    env.java.opts*: use `jvm:` in the inventory
settings:
  storage:
    type: text
    help: where jobs and their checkpoints are stored, in HDFS or on the disk of one host; can't change after the first deployment
    one_of: [hdfs, local]
    default: local
    default_with: { hdfs: hdfs }
    fixed: true
  standby: { type: boolean, help: whether there are several JobManagers, default: false, true_if_several: jobmanagers }
  password: { type: secret, help: "the password of the user `admin` for the pages behind HAProxy; on local hosts, Flink's processes derive their key from it" }
  slots: { type: integer, help: the slots of each TaskManager; a job needs as many as its parallelism, default: 2 }
  sql_client: { type: boolean, help: "whether its hosts get the SQL client, for `sdtd shell`", default: true }
  jars:
    type: libraries
    help: "further jars for `sdtd shell flink`, written like those of a job"
    engine: flink
    default_with: { postgresql: [postgresql] }
refuses:
  - when: { storage: local, standby: true }
    because: "a second JobManager can't read the checkpoints on the disk of the first one"
    help: "write `jobmanagers: 1`. For a standby, deploy flink anew with `hdfs: {}` and `zookeeper: {}` under `services`"
jobs:
  agent: hooks/agent.sh
  files: { sql: {}, jar: {} }
  # With ZooKeeper, Flink persists each job with all its settings in the storage, which would include the secrets.
  secrets_need: { storage: local }
  libraries: { postgresql: { lock: libraries/postgresql.lock, plugins: [jdbc] } }
  plugins:
    # Matches `'connector' = '…'`, except after the `--` of an SQL comment.
    pattern: (?m)^(?:[^-\n]|-[^-\n])*?'connector'\s*=\s*'([^']+)'
    installed: [kafka, upsert-kafka, filesystem, datagen, print, blackhole]
  capacity:
    role: taskmanager
    offers: { slots: "{{ service.slots }}" }
    processes: { task: { count: "{{ job.parallelism }}", takes: { slots: "1" } } }
    help: raise `taskmanagers:` or `slots:` of flink, or lower a job's `parallelism`
tools:
  - { name: flink, command: "sh '{{ paths.config }}/tools/run.sh' org.apache.flink.client.cli.CliFrontend" }
shell:
  role: jobmanager
  command: sql-client.sh
  env: { HADOOP_CONF_DIR: "{{ paths.config }}/tools" }
  uses: [kafka.bootstrap, postgresql.jdbc, postgresql.user, postgresql.password]
  setup: files/shell.sh.j2
profile:
  env: { FLINK_HOME: "{{ paths.link }}", FLINK_CONF_DIR: "{{ paths.config }}/tools" }
  path: ["{{ paths.link }}/bin"]
external_state:
  - { in: zookeeper, paths: ["/flink/{{ cluster.name }}/leader"] }
  # The other znodes point to the last checkpoint of each job.
  - { in: zookeeper, paths: ["/flink/{{ cluster.name }}"], is_data: true }
  - { in: hdfs, paths: [/flink], is_data: true, when: { storage: hdfs } }
  - { paths: ["{{ paths.data }}/storage"], is_data: true, when: { storage: local } }
security:
  exposure: { "*": run programs, job-states: see the states of jobs }
roles:
  jobmanager:
    count: { key: { name: jobmanagers, default: 2 } }
    when_alone: >-
      its jobs pause while {{ host.name }} is down.
      {% if service.storage == "local" -%}
      Without HDFS, their checkpoints are on that host's disk, and can't move to HDFS later. With TaskManagers on
      other hosts, a task can have only 5 MB of state. If you will want more, add `hdfs: {}` now
      {%- else -%}
      A later deploy with `jobmanagers: 2` adds a standby, and keeps them
      {%- endif %}
    ports: { rest: 8081, job-rpc: 6123, blobs: 6124, job-states: 6125 }
    addresses: { ui: { port: rest, page: true } }
    # An uploaded jar stays on the JobManager that received it.
    endpoints: { ui: { port: rest, balancer_port: 19081, balance: sticky, password: password, same_origin: true } }
    memory: { heap: { percent: 8, min: 192, max: 1024, fixed_rule: true }, overhead: 300 }
    files: &files
      - { template: files/config.yaml.j2, path: "{{ paths.config }}/{{ instance.role }}/config.yaml", change_warnings: files/warnings.j2 }
      - { template: files/log4j2.properties.j2, path: "{{ paths.config }}/{{ instance.role }}/log4j2.properties" }
      - { template: _lib/core-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/core-site.xml" }
      - { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/hdfs-site.xml" }
      - { template: _lib/engine-jvm.options, path: "{{ paths.config }}/{{ instance.role }}/jvm.options" }
      - { template: files/client.yaml.j2, path: "{{ paths.config }}/tools/config.yaml", on_change: nothing }
      - { template: programs/FlinkAgent.java, path: "{{ paths.config }}/tools/FlinkAgent.java", on_change: nothing }
      - { template: programs/FlinkSqlJob.java, path: "{{ paths.config }}/tools/FlinkSqlJob.java", on_change: nothing }
      - { template: _lib/http-get.pl, path: "{{ paths.config }}/tools/http-get.pl", on_change: nothing }
      - { template: _lib/webhdfs.pl, path: "{{ paths.config }}/tools/webhdfs.pl", on_change: nothing }
      - { template: files/run.sh.j2, path: "{{ paths.config }}/tools/run.sh", on_change: nothing }
      - { template: _lib/programs/JobAgent.java, path: "{{ paths.config }}/tools/JobAgent.java", on_change: nothing }
      - { template: _lib/programs/JobStorage.java, path: "{{ paths.config }}/tools/JobStorage.java", on_change: nothing }
      - { template: _lib/programs/SqlScript.java, path: "{{ paths.config }}/tools/SqlScript.java", on_change: nothing }
      - { template: _lib/programs/JobReporter.java, path: "{{ paths.config }}/tools/JobReporter.java", on_change: nothing }
      - { template: _lib/programs/JobRun.java, path: "{{ paths.config }}/tools/JobRun.java", on_change: nothing }
      - { template: _lib/programs/JobValues.java, path: "{{ paths.config }}/tools/JobValues.java", on_change: nothing }
      - { template: _lib/programs/Refusal.java, path: "{{ paths.config }}/tools/Refusal.java", on_change: nothing }
      - { template: _lib/programs/link-programs.sh, path: "{{ paths.config }}/tools/link-programs.sh", on_change: nothing }
      - { template: _lib/programs/reporter-relay.pl, path: "{{ paths.config }}/tools/reporter-relay.pl", on_change: nothing }
      - { template: files/values.properties.j2, path: "{{ paths.config }}/tools/values.properties", mode: "0600", on_change: nothing }
      - { template: programs/FlinkFlow.java, path: "{{ paths.config }}/tools/FlinkFlow.java", on_change: nothing }
      - { template: programs/FlinkOperators.java, path: "{{ paths.config }}/tools/FlinkOperators.java", on_change: nothing }
      - { template: programs/FlinkPlan.java, path: "{{ paths.config }}/tools/FlinkPlan.java", on_change: nothing }
      - { template: programs/FlinkPositions.java, path: "{{ paths.config }}/tools/FlinkPositions.java", on_change: nothing }
      - { template: _lib/core-site.xml.j2, path: "{{ paths.config }}/tools/core-site.xml", on_change: nothing }
      - { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config }}/tools/hdfs-site.xml", on_change: nothing }
      - { template: _lib/engine-jvm.options, path: "{{ paths.config }}/tools/jvm.options", on_change: nothing }
      - { template: _lib/console-log4j2.properties, path: "{{ paths.config }}/tools/log4j2.properties", on_change: nothing }
      # Local hosts have no firewall, and the machine's other users reach their ports.
      - { template: files/prepare-local.sh.j2, path: "{{ paths.config ~ '/tools/prepare-local.sh' if paths.root }}", on_change: nothing }
      - { template: files/password.j2, path: "{{ paths.config ~ '/tools/password' if paths.root }}", mode: "0600" }
      - { template: programs/FlinkInternalKey.java, path: "{{ paths.config ~ '/tools/FlinkInternalKey.java' if paths.root }}", on_change: nothing }
      - { template: programs/FlinkOwnerCheck.java, path: "{{ paths.config ~ '/tools/FlinkOwnerCheck.java' if paths.root }}", on_change: nothing }
      - template: files/rest-handlers
        path: >-
          {{ paths.config ~ '/jobmanager/META-INF/services/org.apache.flink.runtime.io.network.netty.InboundChannelHandlerFactory'
          if paths.root and instance.role == 'jobmanager' and host.address is startingwith('127.') }}
      - template: files/java.sh.j2
        path: "{{ paths.config ~ '/resuming/bin/java' if instance.role == 'jobmanager' and services.zookeeper is undefined else '' }}"
        mode: "0755"
    init:
      - { name: root, text: create its folder in HDFS, hook: hooks/root.sh, instances: first, within: 900, when: { storage: hdfs } }
      - { name: sync-state, text: make its writes durable, hook: hooks/sync-state.sh, when: { storage: local } }
    run: &run
      before_start:
        - "{{ '/bin/sh' if paths.root or instance.role == 'jobmanager' }}"
        - "{{ paths.config ~ '/tools/prepare-local.sh' if paths.root else paths.config ~ '/tools/link-programs.sh' if instance.role == 'jobmanager' }}"
        - "{{ instance.role if paths.root else paths.tmp ~ '/programs' if instance.role == 'jobmanager' }}"
      jvm_options_before: -cp
      command:
        - "{{ paths.config ~ '/resuming' if instance.role == 'jobmanager' and services.zookeeper is undefined else services.java.home }}/bin/java"
        - "@{{ paths.config }}/{{ instance.role }}/jvm.options"
        - "-Xms{{ instance.heap_mb }}m"
        - "-Xmx{{ instance.heap_mb }}m"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-XX:MaxMetaspaceSize=256m"
        - "-XX:ReservedCodeCacheSize=96m"
        - "{{ '-XX:+UseSerialGC' if instance.heap_mb <= 1024 else '-XX:+UseG1GC' }}"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        # Flink's own `pekko.startup-timeout` does not reach this setting, whose 10 s are too few on a busy board.
        - "-Dpekko.remote.classic.startup-timeout=100s"
        - "-Dlog.file={{ paths.logs }}/{{ instance.unit }}.log"
        - "-cp"
        - "{{ paths.config }}/{{ instance.role }}:{{ paths.home }}/lib/*{{ ':' ~ paths.tmp ~ '/programs' if instance.role == 'jobmanager' }}"
        - "{{ 'JobReporter' if instance.role == 'jobmanager' }}"
        - "{{ 'FlinkAgent' if instance.role == 'jobmanager' }}"
        - "{{ host.bind if instance.role == 'jobmanager' }}"
        - "{{ instance.ports['job-states'] if instance.role == 'jobmanager' }}"
        - "org.apache.flink.runtime.{{ 'entrypoint.StandaloneSessionClusterEntrypoint' if instance.role == 'jobmanager' else 'taskexecutor.TaskManagerRunner' }}"
        - "--configDir"
        - "{{ paths.config }}/{{ instance.role }}"
      env: { MALLOC_ARENA_MAX: "2", HADOOP_CONF_DIR: "{{ paths.config }}/{{ instance.role }}", JOB_TOOLS: "{{ paths.config }}/tools" }
      stop_within: 60
      ready_within: 300
    # A JobManager responds once it is connected to the leader.
    ready:
      - { tcp: rest }
      - &version { http: { port: rest, path: /config, pattern: '"flink-version":"([\d.]+)"' } }
      - { exec: { hook: hooks/has-resumed.sh } }
    restart:
      before: [{ others: { tcp: rest } }]
      drain: &recover { before_stop: hooks/wait-for-jobs.sh }
    lifecycle: { primary_standby: { primary: { exec: { hook: hooks/is-leader.sh } } } }
    scale: { option: jobmanagers, needs: zookeeper }
    status:
      role: { exec: { hook: hooks/role.sh } }
      version: *version
      jobs: { send: { port: job-states, text: "jobs\n", pattern: '^(\[.*\])\n' } }
      health: [&slots { http: { port: rest, path: /overview, pattern: '"slots-available":(\d+)' } }]
      counted: free slot
    metrics:
      - probe: { http: { port: rest, path: /overview } }
        gauges: { jobs: '"jobs-running":(\d+)', free_slots: '"slots-available":(\d+)' }
    verify: [*slots]
  taskmanager:
    count: { key: { name: taskmanagers, default: 3 } }
    ports: { task-rpc: 6122, task-data: 6121 }
    # The overhead includes 32 MiB of network buffers and 128 MiB of managed memory.
    memory: { heap: { percent: 20, min: 192, max: 4096 }, overhead: 400 }
    files: *files
    run: *run
    ready: [{ tcp: task-rpc }, &registered { exec: { hook: hooks/is-registered.sh } }]
    restart: { drain: *recover }
    scale: { option: taskmanagers, before_removal: [{ exec: { hook: hooks/has-spare-slots.sh } }] }
    status: { health: [*registered] }
    verify: [*registered]
verify:
  - { exec: { hook: hooks/test-job.sh, within: 300 } }
