title: PostgreSQL
description: an SQL database, with standbys that take over
# Patroni runs PostgreSQL on each server, and elects the primary through ZooKeeper. A single server can do without both.
needs: [{ service: zookeeper, when: { replicated: true }, or_if_present: true }]
# The distribution's package has folders and a user `postgres` of its own. They can belong to a database that the host had
# before, so this service has others: the folders `sdtd-postgresql` and the user `postgresql`.
folder_name: sdtd-postgresql
versions:
  "17":
    releases: [trixie]
    no_upgrade_from: { "15": &major "a major version can't read the data of another: make a backup, and restore it into a new cluster" }
    values: &values
      # The keys of `config:` that some version reads only when it starts: `postmaster` in `postgres --describe-config`.
      start_keys: >-
        archive_mode autovacuum_freeze_max_age autovacuum_max_workers autovacuum_multixact_freeze_max_age
        commit_timestamp_buffers dynamic_shared_memory_type huge_page_size huge_pages max_connections max_files_per_process
        max_locks_per_transaction max_logical_replication_workers max_pred_locks_per_transaction
        max_prepared_transactions max_replication_slots max_wal_senders max_worker_processes min_dynamic_shared_memory
        multixact_member_buffers multixact_offset_buffers notify_buffers old_snapshot_threshold pg_stat_statements.max
        reserved_connections serializable_buffers shared_preload_libraries subtransaction_buffers
        superuser_reserved_connections track_activity_query_size track_commit_timestamp transaction_buffers wal_buffers
        wal_level
  "15": { releases: [bookworm], no_upgrade_from: { "17": *major }, values: *values }
  # The versions in Ubuntu 22.04, 24.04 and 26.04. No test runs them.
  "14": { releases: [jammy], values: *values }
  "16": { releases: [noble], values: *values }
  "18": { releases: [resolute], values: *values }
package:
  link: /opt/postgresql
  sources:
    - distribution:
        packages: ["postgresql-{{ version }}", patroni, python3-kazoo]
        home: "/usr/lib/postgresql/{{ version }}"
        # The installation creates a database `main` on port 5432 and would start it. It stays stopped, and takes 40 MB of disk.
        units: [postgresql.service, patroni.service]
config:
  known_keys: config.txt
  reserved:
    port: { because: "use `ports:` in the inventory", instead: "ports: { sql: {{ value | int }} }" }
    # PostgreSQL writes `256MB`, the inventory `256M`. A number without a unit counts blocks.
    shared_buffers:
      because: use `cache:` in the inventory
      instead: "{{ 'cache: ' ~ value | replace('B', '') if 'MB' in value or 'GB' in value else '' }}"
    data_directory: { because: "use `data:` in the inventory", instead: "data: {{ value }}" }
    synchronous_standby_names: Patroni sets it; use `synchronous:` in the inventory
    listen_addresses: it follows from the host's connection
    cluster_name: it is the cluster's name
    password_encryption: all logins use SCRAM-SHA-256
    logging_collector: the log goes to the host's journal, where `sdtd logs` finds it
    unix_socket_*: the socket is only for the service's own user, since it asks for no password
    config_file: &patroni Patroni sets it
    hba_file: *patroni
    ident_file: *patroni
    hot_standby: *patroni
    primary_conninfo: *patroni
    primary_slot_name: *patroni
    recovery_target*: *patroni
    wal_log_hints: *patroni
settings:
  replicated: { type: boolean, help: whether there are several servers, default: false, true_if_several: servers }
  synchronous:
    type: boolean
    help: >-
      whether a commit waits until a standby has it too, so that no acknowledged commit is lost if the primary dies; with a
      single server, or while no standby runs, commits do not wait
    default: true
  database:
    type: text
    help: the name of the database for applications and of its owner, in letters, digits and `_`; another name creates another database
    default: app
  database_password:
    type: secret
    help: the password of the user that owns the database for applications; can't change
    fixed: true
  databases:
    type: map
    help: further databases by name, or the one of `database` with extensions; an entry that is removed leaves its database as it is
    default: {}
    reserved: &reserved [postgres, template0, template1, replicator, rewinder, public, airflow, grafana]
    fields:
      owner: { type: text, help: "the user that owns it; by default one with its name. It can't change", default: "", reserved: *reserved }
      password: { type: secret, help: "the password of its owner" }
      extensions: { type: list, help: "the extensions that it has, such as `pg_trgm`", default: [] }
      init: { type: file, help: "a file of SQL that its owner runs once, when the database is created", default: "" }
  # The database has these passwords from its creation on. Nothing changes them there afterwards.
  password:
    type: secret
    help: the password of the database's superuser `postgres`; can't change
    fixed: true
  replication_password:
    type: secret
    help: the password with which standbys copy the primary; can't change
    fixed: true
  rewind_password:
    type: secret
    help: the password with which a former primary becomes a standby; can't change
    fixed: true
  api_password:
    type: secret
    help: the password of the user `sdtd` for changes through Patroni's port; can't change
    fixed: true
references:
  # A URL with one host and no driver-specific options, since that is all that every driver understands.
  primary:
    for_each: databases
    needs: &balancer [{ service: haproxy, when: { replicated: true }, or_if_present: true }]
    value: >-
      {% from "_lib/postgresql-logins.j2" import url_start -%}
      {{ url_start(services.postgresql.settings, entry) }}{% include "references/postgresql.host" %}:{% include "references/postgresql.port" -%}
      /{% include "references/postgresql.database" %}{{ "?sslmode=require" if security.uses_tls else "" }}
  # For libpq, which tries each server until it finds the primary. The keepalives end a connection to a dead host within 10 s.
  servers:
    for_each: databases
    value: >-
      {% from "_lib/postgresql-logins.j2" import url_start -%}
      {{ url_start(services.postgresql.settings, entry) }}{{ services.postgresql.server | map(attribute="at.sql") | join(",") -}}
      /{% include "references/postgresql.database" %}?target_session_attrs=read-write&connect_timeout=3
      {{- "&sslmode=require" if security.uses_tls else "" }}&keepalives_idle=5&keepalives_interval=2&tcp_user_timeout=10000
  jdbc:
    for_each: databases
    value: >-
      jdbc:postgresql://{{ services.postgresql.server | map(attribute="at.sql") | join(",") -}}
      /{% include "references/postgresql.database" %}?targetServerType=primary&connectTimeout=3
      {{- "&sslmode=require" if security.uses_tls else "" }}
  # Some drivers check the certificate, which has the load balancers' public addresses.
  host:
    for_each: databases
    needs: *balancer
    value: >-
      {% if services.haproxy is defined -%}
      {% set nearest %}{% include "references/haproxy.address" %}{% endset -%}
      {{ host.address if security.uses_tls and nearest == host.local_address else nearest -}}
      {% else %}{{ services.postgresql.server[0].address }}{% endif %}
  port:
    for_each: databases
    needs: *balancer
    value: >-
      {{ services.haproxy.proxy[0].ports["postgresql-primary"] if services.haproxy is defined else services.postgresql.server[0].ports.sql }}
  database: { for_each: databases, value: "{{ entry or services.postgresql.settings.database }}" }
  user:
    for_each: databases
    value: '{% from "_lib/postgresql-logins.j2" import owner %}{{ owner(services.postgresql.settings, entry) }}'
  password:
    for_each: databases
    value: '{% from "_lib/postgresql-logins.j2" import password %}{{ password(services.postgresql.settings, entry) }}'
refuses:
  - when: { database: [postgres, template0, template1, replicator, rewinder, public] }
    because: "PostgreSQL uses this name itself"
    help: "write another name, such as `database: app`"
  - when: { database: [airflow, grafana] }
    because: "the service of this name gets a database and a user of that name"
    help: "write another name, such as `database: app`"
  - keys: [max_connections, max_locks_per_transaction, max_replication_slots, max_wal_senders, max_worker_processes]
    below: >-
      { 'max_connections': 25, 'max_locks_per_transaction': 32, 'max_replication_slots': 4, 'max_wal_senders': 3,
      'max_worker_processes': 2 }[key]
    because: "Patroni ignores a value below {{ limit }}, and uses its own default"
    help: "write `{{ key }}: {{ limit }}` or more"
  - keys: [max_replication_slots, max_wal_senders]
    below: count.servers
    because: "each standby needs one, and a new standby needs two: {{ value }} is not enough for {{ limit }} servers"
    help: "write `{{ key }}: {{ limit }}` or more, or remove it"
warns:
  - keys: [max_slot_wal_keep_size]
    if: value == -1
    because: "a replication slot that nobody reads keeps the write-ahead log until the disk is full"
    help: "write a size, such as `{{ key }}: 16GB`"
  - keys: [autovacuum]
    if: "value in ['off', 'no', false, 0]"
    because: "the space of changed and deleted rows is never used again, so tables grow until the disk is full"
    help: "remove `{{ key }}`"
  - keys: [fsync, full_page_writes]
    if: "value in ['off', 'no', false, 0]"
    because: "a power cut can damage the database beyond repair"
    help: "remove `{{ key }}`"
  - keys: [synchronous_commit]
    if: "value in ['off', 'local', 'no', false, 0]"
    because: "commits that were acknowledged can be lost if the primary dies"
    help: "remove it; a session whose data may be lost can set it for itself"
  - keys: [max_connections]
    above: "200"
    because: "each connection is a process of 5 MB or more"
    help: "write a smaller number, and let the applications share connections, for example with PgBouncer"
shell:
  command: psql
  # Connect as the owner of the application database, and over TCP: the Unix socket trusts every user.
  env: { PGHOST: "{{ host.local_address }}", PGPORT: "{{ instance.ports.sql }}", PGUSER: "{{ service.database }}" }
  setup: files/shell.sh.j2
profile:
  # For `patronictl`. Only root and the service's user can read the files, which contain the passwords.
  env: { PATRONICTL_CONFIG_FILE: "{{ paths.config }}/patroni" }
security:
  exposure:
    sql: ""
    api: read the servers' state and settings
  after_phase: hooks/znode-acls.sh
  reserved_keys: [ssl, ssl_cert_file, ssl_key_file, ssl_ca_file]
backup: { hook: hooks/backup.sh, restore_by: swap, table_separators: "." }
# The paths of this hook are user names. Each user is dropped together with the database of the same name.
delete_hook: hooks/delete.sh
external_state:
  - in: zookeeper
    paths: ["/patroni/{{ cluster.name }}/leader", "/patroni/{{ cluster.name }}/members", "/patroni/{{ cluster.name }}/failover"]
  # The other keys say which servers have all commits. Without them, a standby that lags could become the primary on its return.
  - { in: zookeeper, paths: ["/patroni/{{ cluster.name }}"], is_data: true }
roles:
  server:
    count: { key: { name: servers, default: 3 } }
    when_alone: >-
      its data are only on {{ host.name }}, so make backups. A later deploy with `servers: 2`{{
      "" if services.zookeeper is defined else " and `zookeeper: {}`" }} adds a standby, and keeps them
    ports: { sql: 5432, api: 8008 }
    addresses: { servers: { port: sql, scheme: postgresql } }
    tls:
      reloads: true
      names: "{{ services.keepalived.settings.address | split('/') | first if 'keepalived' in services else '' }}"
    endpoints:
      # Patroni serves the health checks at its own port. They use OPTIONS: Patroni logs an error for each GET, since HAProxy
      # does not read the whole response.
      primary:
        port: sql
        balancer_port: 5000
        mode: tcp
        check: { http: { port: api, path: /primary, method: OPTIONS } }
        idle_timeout: 3600
      # All servers that are up to date, including the primary. `/replica` would leave it out. Then nobody could read from a
      # single server, or from the last one that runs, and HAProxy would report an endpoint without a healthy instance.
      read:
        port: sql
        balancer_port: 5001
        mode: tcp
        check: { http: { port: api, path: "/read-only?lag=16MB", method: OPTIONS } }
        idle_timeout: 3600
    # Patroni needs 40 MB and PostgreSQL 25 MB; the rest is for connections.
    memory: { cache: { percent: 12, min: 32, max: 4096 }, overhead: 150 }
    data:
      # A base backup from the primary writes this file last.
      marker: main/global/pg_control
      # A server without data clones the primary.
      may_reinitialize: [{ any_of_role: { role: server, probe: &primary { http: { port: api, path: /primary } } } }]
      may_begin_anew: true
    power_cut_loss: >-
      {% set off = ['off', 'no', 'false', '0'] -%}
      {% if config.fsync | default('on') | lower in off or config.full_page_writes | default('on') | lower in off %}any data, since its files may be corrupt
      {%- elif config.synchronous_commit | default('on') | lower in off + ['local', 'remote_write'] or (service.replicated and not service.synchronous) %}the last commits before it{% endif %}
    single_cut_loss: "{{ 'the last commits before it, if that host had the primary' if not service.synchronous }}"
    files:
      - { template: files/server.yaml.j2, path: "{{ paths.config }}/patroni/server.yaml", mode: "0600" }
      - { template: files/parameters.yaml.j2, path: "{{ paths.config }}/patroni/parameters.yaml", mode: "0600", on_change: reload }
      - { template: files/databases.json.j2, path: "{{ paths.config }}/patroni/databases.json", mode: "0600", on_change: reload }
      - { template: programs/postgresql_control.py, path: "{{ paths.config }}/control.py", mode: "0755", on_change: nothing }
      - { template: programs/standalone.py, path: "{{ '' if services.zookeeper is defined else paths.config ~ '/standalone.py' }}", on_change: nothing }
      - { template: programs/postgresql_backup.py, path: "{{ paths.config }}/backup.py", on_change: nothing }
      - { template: programs/database_loader.py, path: "{{ paths.config }}/database_loader.py", on_change: nothing }
      - { template: programs/table_loader.py, path: "{{ paths.config }}/table_loader.py", on_change: nothing }
      - { template: programs/dump_script.py, path: "{{ paths.config }}/dump_script.py", on_change: nothing }
      - { template: _lib/programs/backup_report.py, path: "{{ paths.config }}/backup_report.py", on_change: nothing }
    init:
      - { name: settings, text: remove settings that were made by hand, hook: hooks/reset-settings.sh, after_start: true, again_unless: &in-effect { exec: { hook: hooks/settings.sh, within: 60 } } }
    run:
      command: [/usr/bin/python3, "{{ paths.config }}/control.py", run]
      reload: [/usr/bin/python3, "{{ paths.config }}/control.py", reload]
      # The unit can't write to /tmp.
      env: { TMPDIR: "{{ paths.tmp }}" }
      # Patroni stops PostgreSQL itself. If both get the signal, the old primary can end with changes that no standby has.
      stops_own_children: true
      stop_within: 120
      # The first server creates the database, and the others copy it.
      ready_within: 1800
    # Patroni logs this every five seconds.
    hidden_log_lines: ['INFO: no action\. I am ']
    ready:
      - { tcp: sql }
      - &serves { any_of: [*primary, { http: { port: api, path: "/replica?lag=16MB" } }] }
      # `ready` is awaited after each start and reload, so the databases exist before the services that need them start.
      - &has_databases { exec: { hook: hooks/create-databases.sh, within: 300 } }
    # A server's data are deleted only while all other servers are up to date.
    scale: { option: database-servers, needs: zookeeper, before_removal: [{ others: *serves }] }
    restart:
      before: [{ others: *serves }]
      # Unhealthy servers restart first, such as those with a setting with which PostgreSQL does not start.
      unhealthy_first: { healthy: &healthy [{ tcp: sql }, *serves] }
      drain:
        before_stop: hooks/hand-over.sh
        after_start: hooks/lower-limits.sh
        before_removal: hooks/hand-over.sh
        within: 120
      within: 300
    lifecycle: { primary_standby: { primary: *primary } }
    status:
      role: { http: { port: api, path: /patroni, pattern: '"role": "(\w+)"' } }
      # Patroni 3 says `master`, later versions `primary`.
      role_names: { master: primary, replica: standby }
      version: { http: { port: api, path: /patroni, pattern: '"server_version": (\d\d)' } }
      health: *healthy
      data: [{ exec: { hook: hooks/data.sh } }]
    verify: [{ tcp: sql }, *serves, *has_databases, *in-effect]
verify:
  - { exec: { hook: hooks/check.sh, within: 60 } }
