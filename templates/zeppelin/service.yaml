title: Apache Zeppelin
description: notebooks for exploring data in a browser
needs: [java, { service: hdfs, when: { notes: hadoop } }]
versions:
  "0.9.0": { end_of_life: "it gets no security fixes, and its users can run any command on its hosts (CVE-2024-31866)" }
package:
  link: /opt/zeppelin
  file_names: ["zeppelin-{{ version }}-bin-*.tgz"]
  sources:
    - archive:
        url: "https://archive.apache.org/dist/zeppelin/zeppelin-{{ version }}/zeppelin-{{ version }}-bin-all.tgz"
        sums: "https://archive.apache.org/dist/zeppelin/zeppelin-{{ version }}/zeppelin-{{ version }}-bin-all.tgz.sha512"
    # Maven is second although it is locked: its jars have the REST API and the notes, but neither web UI nor interpreters.
    - maven: { lock: "packages/{{ version }}.lock", into: lib }
config:
  known_keys: config.txt
  reserved:
    zeppelin.server.addr: it follows from the host's connection
    zeppelin.server.port: { because: "use `ports:` in the inventory", instead: "ports: { http: {{ value | int }} }" }
    zeppelin.notebook.dir: { because: "use `notes_in:` in the inventory", instead: "notes_in: {{ value }}" }
    zeppelin.notebook.storage: use `notes:` in the inventory
    zeppelin.config.fs.dir: use `data:` in the inventory
    zeppelin.war: it follows from the package
    zeppelin.angular.war: it follows from the package
settings:
  password: { type: secret, help: the password of the user `admin` }
  notes:
    type: text
    help: "how notes are stored: in a folder, in a Git repository in that folder, or in the cluster's HDFS; the last two need upstream's archive"
    one_of: [folder, git, hadoop]
    default: folder
  notes_in:
    type: text
    help: where notes are stored, such as a folder that all hosts mount, or `hdfs://CLUSTER/notes` with the cluster's name if it has two NameNodes (`hdfs://h1:8020/notes` with one); Zeppelin's user must be able to write there. If not given, each host has its own folder
    default: ""
  spare:
    type: boolean
    help: whether there are several servers
    default: false
    true_if_several: servers
  spark: { type: text, help: "the Spark master for paragraphs, such as `spark://h1:7077`; only used at the first deployment", default: "" }
  hbase: { type: text, help: "the folder of an HBase installation on the hosts, for the HBase shell in paragraphs; only used at the first deployment", default: "" }
  jdbc: { type: text, help: "the database for paragraphs, such as `jdbc:postgresql://h1/db`; only used at the first deployment", default: "" }
refuses:
  - when: { notes: hadoop, notes_in: "" }
    because: "`notes: hadoop` needs a place for the notes"
    help: "write `notes_in: hdfs://…/notes`"
  - keys: [zeppelin.ssl]
    if: value == true
    because: "sdtd and HAProxy check the servers over HTTP"
    help: "remove `{{ key }}`"
  - keys: [zeppelin.server.context.path]
    if: "value not in ['', '/']"
    because: "sdtd and HAProxy check the servers at `/api/version`"
    help: "remove `{{ key }}`"
warns:
  - when: { notes: [folder, git], notes_in: "", spare: true }
    because: "each server has its own notes: if a host is down, its notes are missing on the others, and new notes stay on the host where they were written"
    help: "set `notes_in:` to a folder that all hosts mount, or write `servers: 1`"
# The variables that upstream's common.sh reads for the server. The variables for interpreters do take effect.
ignored_env:
  ZEPPELIN_MEM: "write `heap: 1G`"
  ZEPPELIN_JAVA_OPTS: "write its Java options under `jvm:`, such as `-Dname=value`"
security:
  # The server and its interpreters talk over unauthenticated ports, which Zeppelin opens on all addresses.
  exposure: { http: "", random: run programs at a random port }
roles:
  server:
    count: { key: { name: servers, default: 1 } }
    ports: { http: 8080 }
    addresses: { web: { port: http, page: true } }
    # Each server has its notes in memory and writes them back whole: with two active servers the last writer would win.
    endpoints: { web: { port: http, balancer_port: 19090, balance: single, check: { http: { port: http, path: /api/version } }, idle_timeout: 86400, same_origin: true } }
    memory: { heap: { percent: 15, min: 256, max: 1024 }, overhead: 160 }
    data: { marker: interpreter.json, unshared: true }
    files:
      - { template: files/zeppelin-site.xml.j2, path: "{{ paths.config }}/zeppelin-site.xml" }
      - { template: files/shiro.ini.j2, path: "{{ paths.config }}/shiro.ini", mode: "0600" }
      - { template: files/log4j.properties.j2, path: "{{ paths.config }}/log4j.properties" }
      # The client configuration for this cluster's HDFS: its nameservice resolves to whichever NameNode is active.
      - { template: files/core-site.xml.j2, path: "{{ paths.config ~ '/core-site.xml' if service.notes == 'hadoop' else '' }}" }
      - { template: _lib/hdfs-site.xml.j2, path: "{{ paths.config ~ '/hdfs-site.xml' if service.notes == 'hadoop' else '' }}" }
      - { template: files/zeppelin.sh.j2, path: "{{ paths.config }}/zeppelin.sh", mode: "0755" }
      # Written only once, since Zeppelin saves the changes that users make in its UI to this file.
      - { template: files/interpreter.json.j2, path: "{{ instance.data[0] }}/interpreter.json", mode: "0600", on_change: nothing, first_start_only: true }
    run:
      jvm_options_before: -cp
      command:
        - /bin/sh
        - "{{ paths.config }}/zeppelin.sh"
        - "{{ services.java.home }}/bin/java"
        - "-Xms{{ instance.heap_mb }}m"
        - "-Xmx{{ instance.heap_mb }}m"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        - "-Djava.net.preferIPv4Stack=true"
        - "-Dlog4j.configuration=file:{{ paths.config }}/log4j.properties"
        - "-Dfile.encoding=UTF-8"
        - "-cp"
        - "{{ paths.config }}:{{ paths.home }}/*:{{ paths.home }}/lib/*:{{ paths.home }}/lib/interpreter/*"
        - org.apache.zeppelin.server.ZeppelinServer
      env:
        MALLOC_ARENA_MAX: "2"
        JAVA_HOME: "{{ services.java.home }}"
        ZEPPELIN_HOME: "{{ paths.home }}"
        ZEPPELIN_CONF_DIR: "{{ paths.config }}"
        ZEPPELIN_LOG_DIR: "{{ paths.logs }}"
        ZEPPELIN_LOCAL_IP: "{{ host.address }}"
        # Without this variable, the server exits as soon as its standard input is closed.
        ZEPPELIN_IDENT_STRING: "{{ cluster.name }}"
      # `notes_in` must be writable if it is a mounted directory. With Hadoop it is not a local path.
      writes: ["{{ service.notes_in if service.notes != 'hadoop' else '' }}"]
      stop_within: 60
      ready_within: 180
    ready: &answers [{ http: { port: http, path: /api/version, pattern: '"version":"([^"]+)"' } }]
    restart: { within: 300 }
    status:
      version: { http: { port: http, path: /api/version, pattern: '"version":"([^"]+)"' } }
      health: *answers
    verify: *answers
