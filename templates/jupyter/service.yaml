title: JupyterLab
description: Python notebooks that reach all other services
needs:
  - python
  # A notebook is the driver of its own Spark application.
  - { service: spark, when: &with-spark { spark: true }, package: true }
  - { service: pyspark, when: *with-spark }
  - { service: java, when: *with-spark }
  - { service: ecj, when: *with-spark }
uses: [kafka.bootstrap, kafka.secure, postgresql.servers, postgresql.jdbc, cassandra.hosts, cassandra.port, hdfs.web, spark.master]
runs_user_code: true
versions: { "4": {} }
package:
  link: /opt/jupyter
  sources: [{ wheels: { lock: "packages/{{ version }}.lock", into: lib, python: ["3.11", "3.12", "3.13", "3.14"] } }]
ignored_env:
  PYTHONPATH: name libraries with `python:`, and put your own modules beside the notebooks
  JUPYTER_TOKEN: the login is `password:`
settings:
  password: { type: secret, help: the password of its page }
  python: { type: requirements, help: "the lock file of further libraries for notebooks; `sdtd lock-requirements` writes one", engine: spark }
  jars:
    type: libraries
    help: "further jars for the notebooks' Spark, written like those of a job"
    engine: spark
    default_with: { postgresql: [postgresql] }
  spark: { type: boolean, help: "whether notebooks can use the cluster's Spark; this installs Java and Spark on its host", default: false, default_with: { spark: true } }
  kafka_password: { type: secret, help: "the password of its login in Kafka" }
login: { password: kafka_password, read: ["*"], write: [notebook-*], manage: [notebook-*], groups: ["*"] }
backup: { hook: hooks/backup.sh, layout: separate, restore_by: swap }
security:
  exposure:
    http: ""
    random: "{{ 'run programs at a random port, while a notebook uses Spark' if service.spark }}"
roles:
  server:
    # Kernels and notebooks are on one host, so a second server would be another service.
    count: { key: { name: servers, default: 1, max: 1 } }
    when_alone: its notebooks are only on {{ host.name }}, so make backups
    ports: { http: 8888 }
    addresses: { web: { port: http, page: true } }
    endpoints: { web: { port: http, balancer_port: 19888, check: { http: { port: http, path: /api } }, idle_timeout: 86400 } }
    # The server and one kernel with pandas. A Spark session takes 400 MiB more.
    memory: { overhead: 350 }
    data: { marker: files, unshared: true, may_begin_anew: true }
    power_cut_loss: the files that cells have written in the last 30 seconds before it
    files:
      - { template: files/server.json.j2, path: "{{ paths.config }}/server.json", mode: "0600" }
      - { template: programs/jupyter_control.py, path: "{{ paths.config }}/control.py" }
      - { template: programs/synced_files.py, path: "{{ paths.config }}/server/synced_files.py" }
      - { template: files/page_config.json, path: "{{ paths.config }}/labconfig/page_config.json", on_change: nothing }
      # Each kernel reads these files at its start. A restart of the server would kill all kernels.
      - { template: files/cluster.json.j2, path: "{{ paths.config }}/cluster.json", mode: "0600", on_change: nothing }
      - { template: files/ca.pem.j2, path: "{{ paths.config ~ '/ca.pem' if security.accepts_tls }}", on_change: nothing }
      - { template: programs/cluster.py, path: "{{ paths.config }}/python/cluster.py", on_change: nothing }
      - { template: files/kernel.json.j2, path: "{{ paths.config }}/share/kernels/python3/kernel.json", on_change: nothing }
      - { template: _lib/spark-submit.sh.j2, path: "{{ paths.config ~ '/spark/bin/spark-submit' if service.spark }}", mode: "0755", on_change: nothing }
      - { template: files/spark-defaults.conf.j2, path: "{{ paths.config ~ '/spark/conf/spark-defaults.conf' if service.spark }}", mode: "0600", on_change: nothing }
      - { template: _lib/programs/SparkSessionWatch.java, path: "{{ paths.config ~ '/spark/conf/SparkSessionWatch.java' if service.spark }}", on_change: nothing }
      - { template: _lib/engine-jvm.options, path: "{{ paths.config ~ '/spark/conf/jvm.options' if service.spark }}", on_change: nothing }
      - { template: _lib/console-log4j2.properties, path: "{{ paths.config ~ '/spark/conf/log4j2.properties' if service.spark }}", on_change: nothing }
      - { template: _lib/core-site.xml.j2, path: "{{ paths.config ~ '/spark/conf/core-site.xml' if service.spark and 'hdfs' in services }}", on_change: nothing }
      - { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config ~ '/spark/conf/hdfs-site.xml' if service.spark and 'hdfs' in services }}", on_change: nothing }
      - { template: notebooks/Welcome.ipynb, path: "{{ paths.config }}/Welcome.ipynb", on_change: reload }
      - { template: files/services.j2, path: "{{ paths.config }}/services", on_change: reload }
      - { template: files/instance.json.j2, path: "{{ paths.config }}/instance.json", on_change: nothing }
      - { template: _lib/programs/folder_backup.py, path: "{{ paths.config }}/backup.py", on_change: nothing }
      - { template: _lib/programs/backup_report.py, path: "{{ paths.config }}/backup_report.py", on_change: nothing }
    run:
      command: [/usr/bin/python3, "{{ paths.config }}/control.py", run]
      reload: [/usr/bin/python3, "{{ paths.config }}/control.py", write-welcome]
      tmp_folder: "{{ paths.tmp }}"
      # An API request can shut the server down with exit code 0.
      restart_policy: always
      # The first start compiles the libraries.
      ready_within: 300
    ready: &answers [&version { http: { port: http, path: /api, pattern: '"version": "[^"]+"' } }]
    status: { health: *answers }
    verify: [*version, { exec: { hook: hooks/check.sh, within: 180 } }]
