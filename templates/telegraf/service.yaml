title: Telegraf
description: copies JSON messages from Kafka into InfluxDB
# Telegraf copies JSON messages from Kafka into the InfluxDB server on its host.
needs: [python, kafka, influxdb]
# Upstream's package has folders and a user `telegraf`, and many hosts have it for their own metrics.
user: sdtd-telegraf
folder_name: sdtd-telegraf
versions: { "1.37.2": {} }
package:
  link: /opt/telegraf
  sources:
    # With `custom`, only the named plugins are built.
    - go:
        package: "github.com/influxdata/telegraf/cmd/telegraf@v{{ version }}"
        tags: [custom, inputs.kafka_consumer, parsers.value, processors.starlark, outputs.influxdb, outputs.health, serializers.influx]
    - archives:
        parts:
          - url: "https://dl.influxdata.com/telegraf/releases/telegraf-{{ version }}_linux_{{ arch.debian }}.tar.gz"
            sums: "https://dl.influxdata.com/telegraf/releases/telegraf-{{ version }}_linux_{{ arch.debian }}.tar.gz.DIGESTS"
            take: [usr/bin/telegraf]
            into: bin
config:
  # The keys of Telegraf's `agent` section.
  known_keys: config.txt
  reserved:
    metric_buffer_limit: it follows from the number of topics, since a full buffer would drop points
    omit_hostname: with the host's name as a tag, the servers would have different series
settings:
  database: { type: text, help: "the database in InfluxDB that gets the points; it is created", default: telegraf }
  topics:
    type: map
    help: the topics to read, by name, each with the keys of its JSON messages that make a point
    default: {}
    fields:
      measurement: { type: text, help: "the measurement of the points; the topic's name if not given", default: "" }
      tags: { type: list, help: "the keys that become tags, by which queries filter and group", default: [] }
      numbers: { type: list, help: "the keys that become fields with a floating-point number" }
      texts: { type: list, help: "the keys that become fields with a text", default: [] }
      time: { type: text, help: "the key with the point's time; the time of the Kafka message if not given", default: "" }
      time_format: { type: text, help: "the format of that key: `rfc3339` (also without a zone), `unix`, `unix_ms`, `unix_us`, `unix_ns`, or a layout of Go", default: rfc3339 }
  kafka_password: { type: secret, help: "with `security: on`, the password of the user `telegraf` under `users:`" }
refuses:
  - { keys_of: entries, keys: [tags, numbers, texts], if: value == 'time', because: "InfluxDB has no tag or field named `time`", help: "write `time: time` to make it the point's time" }
  - keys_of: entries
    keys: [numbers]
    if: value in config.texts
    because: "`{{ value }}` is under both `numbers` and `texts`, and a field has one type"
    help: remove it from one of them
  - keys_of: entries
    keys: [numbers]
    if: >-
      config.measurement and service.topics | items | map('last') | selectattr('measurement', 'eq', config.measurement)
      | selectattr('texts', 'ne', []) | map(attribute='texts') | map('select', 'eq', value) | map('list') | select | list
    because: "another topic has `{{ value }}` under `texts` for the measurement `{{ config.measurement }}`, and a field has one type"
    help: give the topics different measurements
security:
  exposure: { health: run health checks }
roles:
  reader:
    count: { same_hosts_as_service: influxdb }
    ports: { health: 8094 }
    tls: {}
    memory: { overhead: 60 }
    files:
      - { template: files/telegraf.conf.j2, path: "{{ paths.config }}/telegraf.conf", mode: "0600" }
      - { template: files/mapping.json.j2, path: "{{ paths.config }}/mapping.json", mode: "0600", change_warnings: files/warnings.j2 }
      - { template: programs/points.star, path: "{{ paths.config }}/points.star" }
      - { template: programs/telegraf_check.py, path: "{{ paths.config }}/check.py", on_change: nothing }
    consumes: |
      {% for topic in service.topics %}{{ topic }} telegraf-{{ host.name }}-{{ topic }}
      {% endfor %}
    # After Kafka has lost the end of a partition, new messages get offsets that the groups have committed already.
    power_cut_loss: >-
      {% set interval = services.kafka.config['log.flush.interval.messages'] | default(1) -%}
      {% for topic in service.topics if (topics[topic].config['flush.messages'] | default(interval) if topic in topics else interval) | int != 1 -%}
      {{ 'the first messages after it, as many as Kafka has lost' if loop.first }}{% endfor %}
    run:
      # Without `--unprotected`, Telegraf locks passwords in memory, and crashes where that is not allowed, as in containers.
      command: ["{{ paths.home }}/bin/telegraf", --unprotected, --strict-env-handling, --config, "{{ paths.config }}/telegraf.conf"]
      ready_within: 60
    ready: &runs [&answers { http: { port: health, path: / } }]
    restart: { before: [{ others: *answers }], within: 120 }
    status: { health: *runs, data: [&types { exec: { hook: hooks/types.sh } }, { exec: { hook: hooks/skipped.sh } }] }
    verify: [*answers, *types]
