title: Apache Spark
description: processes large data sets in batches, with SQL or Python
needs:
  - java
  - ecj
  - { service: zookeeper, when: { standby: true }, or_if_present: true }
  - { service: hdfs, when: { storage: hdfs } }
  - { service: python, when: { python: true } }
  - { service: pyspark, when: { python: true }, same_version: true }
versions:
  # The jobs stop before an upgrade, since processes of two versions can't work together.
  "4.3.0": { requires: { java: "17" }, upgrade_from: ["3.5.10"], values: { scala: "2.13", py4j: 0.10.9.9 } }
  "3.5.10":
    at_most: { java: "17" }
    no_upgrade_from: { "4.3.0": Spark does not promise to read the checkpoints of a later version }
    values: { scala: "2.12", py4j: 0.10.9.7 }
package:
  link: /opt/spark
  checksums: packages/checksums.txt
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: jars }
    - archives:
        # The Kafka connector is published in Maven repositories only.
        lacks: { kafka: the connector for Kafka }
        parts:
          - url: "https://archive.apache.org/dist/spark/spark-{{ version }}/spark-{{ version }}-bin-hadoop3.tgz"
            sums: "https://archive.apache.org/dist/spark/spark-{{ version }}/spark-{{ version }}-bin-hadoop3.tgz.sha512"
            take: ["jars/*.jar"]
            into: jars
config:
  known_keys: config.txt
  reserved:
    spark.master: it follows from the placement of the masters
    spark.app.name: it is the job's name in the inventory
    spark.deploy.recoveryMode: sdtd sets it, so that jobs survive the loss of a master
    spark.deploy.zookeeper.url: it follows from the placement of the ZooKeeper servers
    spark.master.rest.enabled: { because: "use `rest:` in the inventory", instead: "rest: {{ value }}" }
    spark.master.rest.port: { because: &ports "use `ports:` in the inventory", instead: "ports: { rest: {{ value | int }} }" }
    spark.history.ui.port: { because: *ports, instead: "ports: { history-http: {{ value | int }} }" }
    spark.jars.packages: >-
      hosts fetch no jars. Give the job `jars: [postgresql]` or `jars: [cassandra]`. For others, write their coordinates into a file jars.roots,
      run `sdtd lock-requirements jars.roots`, and give the job `jars: [jars.lock]`
    spark.sql.streaming.checkpointLocation: sdtd gives each job a folder of its own
settings:
  storage:
    type: text
    help: where jobs and their checkpoints are stored, in HDFS or on the disk of one host; can't change after the first deployment
    one_of: [hdfs, local]
    default: local
    default_with: { hdfs: hdfs }
    fixed: true
  standby: { type: boolean, help: whether there are several masters, default: false, true_if_several: masters }
  password: { type: secret, help: "the password of the user `admin` for the pages behind HAProxy; on local hosts also `spark.authenticate.secret`" }
  python:
    type: boolean
    help: "whether jobs can be Python files; this installs Python and PySpark on Spark's hosts"
    default: false
    default_with: { jupyter: true, airflow: true }
  rest: { type: boolean, help: "whether the masters accept applications over HTTP, at their port `rest`", default: false }
  cores: { type: integer, help: "the cores that each worker offers; those of its host, but at least 2, if not given" }
  jars:
    type: libraries
    help: "further jars for `sdtd shell spark`, written like those of a job"
    engine: spark
    default_with: { postgresql: [postgresql] }
refuses:
  - when: { storage: local }
    on_different_hosts: [master, worker]
    if: jobs
    because: "without HDFS, jobs and their checkpoints are on one disk, which the other hosts can't read"
    help: "write `masters: [{host}], workers: [{host}]`. To use several hosts, deploy spark anew with `hdfs: {}` under `services`"
warns:
  - keys: [spark.worker.cleanup.enabled, spark.history.fs.cleaner.enabled]
    if: value | string | lower == 'false'
    because: "the files and logs of applications that have ended are never deleted, and fill the disk"
    help: "remove `{{ key }}`"
  - when: { rest: true }
    because: anyone who reaches the masters' port `rest` can run programs on the workers, without a password
    help: remove `rest`; the inventory's `jobs:` and `spark-submit` do not need it
ignored_env:
  SPARK_WORKER_MEMORY: "write `heap: 2G`"
  SPARK_WORKER_CORES: "write `cores: 4`"
  SPARK_DAEMON_*: "write Java options under `jvm:`"
jobs:
  agent: hooks/agent.sh
  files: { sql: {}, jar: {}, py: { python: true } }
  own_processes: true
  own_requirements: [pyspark, py4j]
  libraries:
    postgresql: { lock: libraries/postgresql.lock, plugins: [postgresql] }
    cassandra: { lock: libraries/cassandra.lock, plugins: [spark-cassandra-connector, spark-cassandra-connector-assembly] }
  plugins:
    # The artifact of Maven coordinates, without its version of Scala.
    only_if: spark\.jars\.packages|PYSPARK_SUBMIT_ARGS
    pattern: '\b[a-z]+\.[\w.-]+:([a-z][\w-]*?)(?:_2\.\d+|_\{\w+\})?:[\d{]'
    installed: [spark-sql-kafka-0-10, spark-streaming-kafka-0-10, spark-token-provider-kafka-0-10, kafka-clients, commons-pool2]
  # The same figures as in main.options.j2 and spark-defaults.conf.j2. A job runs once it has one executor.
  capacity:
    role: worker
    offers: { memory: "{{ instance.heap_mb * 2 // 3 }}", cores: "{{ service.cores or [host.cpus, 2] | max }}" }
    processes:
      driver:
        takes:
          memory: "{{ job.config['spark.driver.memory'] | default('512m') }}"
          cores: "{{ job.config['spark.driver.cores'] | default(1) }}"
      executor:
        takes:
          memory: "{{ job.config['spark.executor.memory'] | default('512m') }}"
          cores: "{{ job.config['spark.executor.cores'] | default(1) }}"
    help: >-
      add a worker, or raise `heap:` or `cores:` of spark. A job with the defaults needs
      `heap: 1536M` on one worker, or `768M` on two
references:
  master: "spark://{{ services.spark.master | map(attribute='client') | join(',') }}"
  # The command `spark-submit`, which knows the masters and HDFS. Only hosts with an instance of Spark have it.
  submit: "{{ (services.spark.home or 'this-host-lacks-spark') ~ '/bin/spark-submit' }}"
tools:
  - { name: spark-submit, command: "sh '{{ paths.config }}/tools/run.sh' org.apache.spark.deploy.SparkSubmit" }
shell:
  role: worker
  command: "{{ 'pyspark' if service.python }}"
  setup: files/shell.sh.j2
profile:
  env: { SPARK_HOME: "{{ paths.link }}", SPARK_CONF_DIR: "{{ paths.config }}/tools" }
  path: ["{{ paths.link }}/bin"]
external_state:
  # The masters' list of workers and drivers. It is not data, since jobs resume from their checkpoints.
  - { in: zookeeper, paths: [/spark] }
  - { in: hdfs, paths: [/spark], is_data: true, when: { storage: hdfs } }
  - { paths: ["{{ paths.data }}/storage"], is_data: true, when: { storage: local } }
security:
  exposure:
    "*": run programs
    rest: "{{ 'run programs' if service.rest else '' }}"
    master-http: see and stop jobs
    job-states: see the states of jobs
    worker-http: &logs read the logs of jobs
    history-http: *logs
  # A driver on a client's machine fetches large results from the executors.
  clients_use_random_ports: true
roles:
  master:
    count: { key: { name: masters, default: 2 } }
    when_alone: >-
      no job starts while {{ host.name }} is down.
      {% if service.storage == "local" -%}
      Without HDFS, `jobs:` need all of spark on one host, and their checkpoints can't move to HDFS later.
      If you will want that, add `hdfs: {}` now
      {%- else -%}
      A later deploy with `masters: 2` adds a standby, and keeps the jobs
      {%- endif %}
    ports: { master: 7077, master-http: 7080, rest: 6066, job-states: 7079 }
    addresses:
      master: { port: master, scheme: spark, no_tunnel: "executors connect back to their driver; use `sdtd shell spark` or a notebook" }
      ui: { port: master-http, page: true }
    endpoints:
      ui:
        port: master-http
        balancer_port: 19080
        password: password
        same_origin: true
        check: &leader { http: { port: master-http, path: /json/status, pattern: '"status" : "(ALIVE)"' } }
    memory: { heap: { percent: 5, min: 128, max: 512, fixed_rule: true }, overhead: 150 }
    files: &files
      - { template: files/daemon.conf.j2, path: "{{ paths.config }}/{{ instance.role }}/daemon.conf", mode: "0600", change_warnings: files/warnings.j2 }
      - { template: files/main.options.j2, path: "{{ paths.config }}/{{ instance.role }}/main.options" }
      - { template: _lib/log4j2.properties.j2, path: "{{ paths.config }}/{{ instance.role }}/log4j2.properties" }
      - { template: _lib/core-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/core-site.xml" }
      - { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/hdfs-site.xml" }
      - { template: _lib/engine-jvm.options, path: "{{ paths.config }}/{{ instance.role }}/jvm.options" }
      # On a local host it has the password.
      - { template: files/spark-defaults.conf.j2, path: "{{ paths.config ~ '/tools/spark-defaults.conf' if service.user }}", on_change: nothing }
      - { template: files/spark-defaults.conf.j2, path: "{{ paths.config ~ '/tools/spark-defaults.conf' if not service.user }}", mode: "0600", on_change: nothing }
      - { template: programs/SparkAgent.java, path: "{{ paths.config }}/tools/SparkAgent.java", on_change: nothing }
      - { template: programs/SparkJobDriver.java, path: "{{ paths.config }}/tools/SparkJobDriver.java", on_change: nothing }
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
      - { template: files/values.sh.j2, path: "{{ paths.config }}/tools/values.sh", mode: "0600", on_change: nothing }
      - { template: files/prepare.sh.j2, path: "{{ paths.config }}/{{ instance.role }}/prepare.sh", on_change: nothing }
      - { template: programs/SparkCheckpoints.java, path: "{{ paths.config }}/tools/SparkCheckpoints.java", on_change: nothing }
      - { template: programs/SparkComputation.java, path: "{{ paths.config }}/tools/SparkComputation.java", on_change: nothing }
      - { template: _lib/programs/SparkSessionWatch.java, path: "{{ paths.config }}/tools/SparkSessionWatch.java", on_change: nothing }
      - { template: programs/SparkDriverOutput.java, path: "{{ paths.config }}/tools/SparkDriverOutput.java", on_change: nothing }
      - { template: programs/SparkFailures.java, path: "{{ paths.config }}/tools/SparkFailures.java", on_change: nothing }
      - { template: programs/SparkLag.java, path: "{{ paths.config }}/tools/SparkLag.java", on_change: nothing }
      - { template: programs/SparkMasterClient.java, path: "{{ paths.config }}/tools/SparkMasterClient.java", on_change: nothing }
      - { template: programs/SparkProgress.java, path: "{{ paths.config }}/tools/SparkProgress.java", on_change: nothing }
      - { template: programs/SparkQueryRules.java, path: "{{ paths.config }}/tools/SparkQueryRules.java", on_change: nothing }
      - { template: programs/SparkSource.java, path: "{{ paths.config }}/tools/SparkSource.java", on_change: nothing }
      - { template: programs/SparkWorkingFolder.java, path: "{{ paths.config }}/tools/SparkWorkingFolder.java", on_change: nothing }
      - { template: programs/launch-job.sh, path: "{{ paths.config }}/tools/launch-job.sh", on_change: nothing }
      - { template: _lib/core-site.xml.j2, path: "{{ paths.config }}/tools/core-site.xml", on_change: nothing }
      - { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config }}/tools/hdfs-site.xml", on_change: nothing }
      - { template: _lib/engine-jvm.options, path: "{{ paths.config }}/tools/jvm.options", on_change: nothing }
      - { template: _lib/console-log4j2.properties, path: "{{ paths.config }}/tools/log4j2.properties", on_change: nothing }
      - { template: files/java.sh.j2, path: "{{ paths.config }}/java/bin/java", mode: "0755", on_change: nothing }
    init:
      - { name: hdfs-folders, text: create its folders in HDFS, hook: hooks/hdfs-folders.sh, instances: first, within: 900, when: { storage: hdfs } }
      - { name: sync-state, text: make its writes durable, hook: hooks/sync-state.sh, when: { storage: local } }
    run: &run
      before_start: [/bin/sh, "{{ paths.config }}/{{ instance.role }}/prepare.sh"]
      tmp_folder: "{{ paths.data ~ '/storage/tmp' if instance.role == 'worker' }}"
      jvm_options_before: -cp
      command:
        - "{{ services.java.home }}/bin/java"
        - "@{{ paths.config }}/{{ instance.role }}/jvm.options"
        - "-Xmx{{ 96 if instance.role == 'worker' else instance.heap_mb }}m"
        # A worker's shutdown hooks report its drivers as killed, and nobody would start them again. Without the hooks
        # the master moves them to another worker.
        - "{{ '-Xrs' if instance.role == 'worker' else '' }}"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-XX:+UseSerialGC"
        - "-XX:TieredStopAtLevel=1"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        - "-cp"
        - "{{ paths.config }}/{{ instance.role }}:{{ paths.home }}/jars/*{{ ':' ~ paths.tmp ~ '/programs' if instance.role == 'master' }}"
        - "@{{ paths.config }}/{{ instance.role }}/main.options"
      # Drivers and executors inherit these from their worker.
      env:
        MALLOC_ARENA_MAX: "2"
        # A worker encodes its processes' arguments and variables by its locale, and would turn each `é` into `?`.
        LC_ALL: C.UTF-8
        JAVA_HOME: "{{ paths.config }}/java"
        JOB_TOOLS: "{{ paths.config }}/tools"
        SPARK_HOME: "{{ paths.home }}"
        SPARK_CONF_DIR: "{{ paths.config }}/tools"
        SPARK_SCALA_VERSION: "{{ release.scala }}"
        SPARK_LOCAL_HOSTNAME: "{{ host.address }}"
        SPARK_LOCAL_IP: "{{ host.bind }}"
        SPARK_LOCAL_DIRS: "{{ paths.data ~ '/scratch' if instance.role == 'worker' else paths.tmp }}"
        TMPDIR: "{{ paths.tmp }}"
        PYTHONPATH: "{% if service.python %}{{ services.pyspark.home }}/lib/pyspark.zip:{{ services.pyspark.home }}/lib/py4j-{{ release.py4j }}-src.zip{% endif %}"
      stops_own_children: true
      # A master that loses its connection to ZooKeeper ends with exit code 0.
      restart_policy: always
      ready_within: 300
    ready:
      - &state { http: { port: master-http, path: /json/status, pattern: '"status" : "(ALIVE|STANDBY)"', otherwise: the master is recovering its workers and applications } }
      - &has-leader { any_of_role: { role: master, probe: *leader } }
    restart: { before: [{ others: *state }] }
    lifecycle: { primary_standby: { primary: *leader } }
    scale: { option: spark-masters, needs: zookeeper }
    status:
      role: *state
      role_names: { ALIVE: leader, STANDBY: standby }
      health: [*state]
      jobs: { send: { port: job-states, text: "jobs\n", pattern: '^(\[.*\])\n' } }
    verify: [*state]
  worker:
    count: { key: { name: workers, default: 3 } }
    ports: { worker-http: 7081 }
    # The heap is the memory that the worker lends to jobs; the overhead is the worker itself.
    memory: { heap: { percent: 45, min: 768, max: 32768 }, overhead: 220 }
    files: *files
    run: *run
    ready: [&registered { http: { port: worker-http, path: /json/, pattern: '"masterurl" : "spark://([^"]+)"', otherwise: the worker has not registered with a master } }]
    restart: { before: [*has-leader] }
    scale: { option: spark-workers }
    status: { health: [*registered] }
    metrics:
      - probe: { http: { port: worker-http, path: /json/ } }
        gauges: { cores_used: '"coresused" : (\d+)', lent_mb: '"memoryused" : (\d+)' }
    verify: [*registered]
  history:
    # The history server reads the event logs of drivers on all hosts, so it needs HDFS.
    when: { storage: hdfs }
    count: { key: { name: history_servers, default: 1, min: 0, max: 1 } }
    ports: { history-http: 18080 }
    addresses: { history-ui: { port: history-http, page: true } }
    endpoints: { history-ui: { port: history-http, balancer_port: 19088, password: password, same_origin: true } }
    memory: { heap: { percent: 6, min: 160, max: 1024, fixed_rule: true }, overhead: 170 }
    files: *files
    run: *run
    ready: [&version { http: { port: history-http, path: /api/v1/version, pattern: '"spark" : "([\d.]+)"' } }]
    status: { version: *version, health: [*version] }
    verify: [*version]
verify:
  - { exec: { hook: hooks/test-job.sh, within: 300 } }
