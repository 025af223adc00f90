title: InfluxDB
description: a database for measurements over time
# InfluxDB has no replication. Its servers are independent, and each gets all points from a Telegraf of its own.
needs: [python]
# The distribution's package has folders and a user `influxdb` of its own, which can belong to a server that the host had before.
user: sdtd-influxdb
folder_name: sdtd-influxdb
versions: { "1": {} }
package:
  link: /opt/influxdb
  sources:
    - distribution: { packages: [influxdb, influxdb-client], home: /usr/share/doc/influxdb, units: [influxdb.service] }
config:
  # Keys are prefixed with their section: `coordinator.query-timeout: 30s`.
  known_keys: config.txt
  reserved:
    bind-address: { because: &ports "use `ports:` in the inventory", instead: "ports: { backup: {{ value | split(':') | last | int }} }" }
    http.bind-address: { because: *ports, instead: "ports: { http: {{ value | split(':') | last | int }} }" }
    meta.dir: &data use `data:` in the inventory
    data.dir: *data
    data.wal-dir: *data
    data.cache-max-memory-size: use `cache:` in the inventory
    meta.retention-autocreate: "`retention_days:` needs the policy that it creates"
    http.enabled: &plain sdtd, Telegraf and Grafana use plain HTTP
    http.auth-enabled: "`security: on` sets it"
    http.https-enabled: *plain
refuses:
  - keys: [data.index-version]
    if: value != 'inmem'
    because: "InfluxDB does not sync the index `{{ value }}`, so a power cut would hide points or whole shards"
    help: "remove `{{ key }}`"
settings:
  password: { type: secret, help: "the password of the user `admin`, which clients need with `security: on`; can't change", fixed: true }
  databases: { type: list, help: "the databases to create on each server, besides that of Telegraf; none is ever dropped", default: [] }
  retention_days: { type: integer, help: "days after which the points of these databases are deleted; 0 keeps them forever", default: 0 }
references:
  user: admin
  password: "{{ services.influxdb.settings.password }}"
  # For queries only. The load balancer on the app's host, or else the first one. Without a load balancer, the first server.
  url: >-
    {% if services.haproxy is defined -%}
    {% set balancer = (services.haproxy.proxy | selectattr("host_name", "eq", host.name) | list or services.haproxy.proxy) | first -%}
    {{ "https" if security.is_closed else "http" }}://{{ balancer.address }}:
    {{- (endpoints | selectattr("title", "eq", "influxdb-queries") | first).listen_port }}
    {%- else %}http://{{ services.influxdb.server[0].at.state }}{% endif %}
  servers: "{% for server in services.influxdb.server %}http://{{ server.at.http }}{{ '' if loop.last else ',' }}{% endfor %}"
shell:
  command: influx
  env: { INFLUX_USERNAME: admin, INFLUX_PASSWORD: "{{ service.password }}" }
  setup: files/shell.sh.j2
backup: { hook: hooks/backup.sh, layout: copies, restore_by: rehearsal, table_separators: "." }
security:
  exposure:
    http: "{{ 'read counters' if security.is_closed else 'read and delete all data' }}"
    state: "{{ 'run health checks' if security.is_closed else 'read all data' }}"
    backup: copy and replace all data
  local_ports: [backup]
roles:
  server:
    count: { key: { name: servers, default: 2 } }
    # `backup` is only open to the host itself. control.py listens on `state`, and passes queries on.
    ports: { http: 8086, state: 8087, backup: 8088 }
    addresses: { queries: { port: http, scheme: http } }
    endpoints:
      # One server gets all queries, so that a chart does not jump between two servers whose data are a second apart.
      queries: { port: state, balancer_port: 8186, balance: single, check: { http: { port: state, path: /preferred } } }
    # The cache holds the points that are not in compressed files yet. control.py needs 20 MB.
    memory: { cache: { percent: 4, min: 32, max: 1024 }, overhead: 120 }
    data:
      marker: meta/meta.db
      # A point that a client has written to one server is on no other.
      unshared: true
      may_reinitialize: [{ any_of_role: { role: server, probe: { http: { port: state, path: /source } } } }]
      may_begin_anew: true
    # Each write waits for the fsync of the write-ahead log, and all indexes are rebuilt at each start.
    power_cut_loss: ""
    init: [{ name: join, text: prepare its first start, hook: hooks/join.sh }]
    files:
      - { template: files/influxdb.conf.j2, path: "{{ paths.config }}/influxdb.conf" }
      - { template: files/control.json.j2, path: "{{ paths.config }}/control.json", mode: "0600", on_change: reload, change_warnings: files/warnings.j2 }
      - { template: programs/influxdb_control.py, path: "{{ paths.config }}/control.py", mode: "0755" }
      - { template: programs/influxdb_files.py, path: "{{ paths.config }}/influxdb_files.py" }
      - { template: programs/influxdb_queries.py, path: "{{ paths.config }}/influxdb_queries.py" }
      - { template: programs/influxdb_backup.py, path: "{{ paths.config }}/backup.py", on_change: nothing }
      - { template: _lib/programs/backup_report.py, path: "{{ paths.config }}/backup_report.py", on_change: nothing }
    run:
      command: [/usr/bin/python3, -B, "{{ paths.config }}/control.py", run, "{{ host.bind }}:{{ instance.ports.state }}"]
      reload: [/usr/bin/python3, -B, "{{ paths.config }}/control.py", create-databases]
      env: { TMPDIR: "{{ paths.tmp }}" }
      stop_within: 60
      # A new server copies the points of another one.
      ready_within: 1800
    # The probe `current` is not required here: a server catches up through its Telegraf, which starts after it.
    ready: [&answers { http: { port: http, path: /ping, status: 204 } }, &started { http: { port: state, path: /started } }]
    restart:
      before: [{ others: &current { http: { port: state, path: /current } } }]
      unhealthy_first: { healthy: [*answers, *started] }
      within: 300
    scale: { option: time-series-servers, before_removal: [{ others: *current }] }
    status:
      version: { http: { port: state, path: /version, pattern: '"(\d+\.\d+[^"]*)"' } }
      health: [*answers, *current]
      data: [{ http: { port: state, path: /complete } }, { http: { port: state, path: /accepting } }]
    metrics:
      - probe: { http: { port: http, path: /debug/vars } }
        gauges: { series: '"numSeries":(\d+)' }
        counters: { points: '"pointsWrittenOK":(\d+)', queries: '"queryReq":(\d+)' }
    verify: [*answers, *current]
