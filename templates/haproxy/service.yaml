title: HAProxy
description: a load balancer, so that clients can connect to any host
versions: { distribution: {} }
# The distribution's package owns /etc/haproxy and /var/lib/haproxy, which an earlier installation may be using.
folder_name: sdtd-haproxy
package:
  link: /opt/haproxy
  sources:
    - distribution: { packages: [haproxy], home: /usr/share/doc/haproxy, units: [haproxy.service] }
config:
  # The keys of HAProxy's `defaults` section, with dots for spaces: `timeout.server: 10m`.
  known_keys: config.txt
  reserved:
    mode: it follows from the load-balanced endpoints
    timeout.check: { because: "use `check_ms:` in the inventory", instead: "check_ms: {{ value | replace('ms', '') | int }}" }
    default-server: use `check_ms:` in the inventory
    default_backend: it follows from the load-balanced endpoints
warns:
  - keys:
      [timeout.client, timeout.client-fin, timeout.connect, timeout.http-keep-alive, timeout.http-request, timeout.queue,
       timeout.server, timeout.server-fin, timeout.tarpit, timeout.tunnel]
    below: "1000"
    because: "a time without a unit is in milliseconds: `{{ key }}: {{ value }}` is less than a second"
    help: "write `{{ key }}: {{ value }}s` for seconds, or `{{ value }}ms`"
  - keys: [maxconn]
    above: "4096"
    because: "HAProxy accepts only {{ limit }} connections in total"
    help: "write {{ limit }} or less"
settings:
  open_stats: { type: boolean, help: "whether other hosts can open its statistics page, which has no password", default: false }
  check_ms: { type: integer, help: "milliseconds between two health checks of an instance, and the time that it has to answer", default: 800 }
references:
  # The load balancer on the app's own host, which fails only with the app; else the floating address; else the first load balancer.
  address: >-
    {{ host.local_address if host.name in services.haproxy.proxy | map(attribute='host_name') | list
    else services.keepalived.settings.address | split('/') | first if 'keepalived' in services
    else services.haproxy.proxy[0].address }}
security:
  exposure:
    stats: "{{ 'read statistics' if service.open_stats else '' }}"
roles:
  proxy:
    count: everywhere
    ports: { stats: 8404 }
    addresses: { statistics: { port: stats, page: true, when: { open_stats: true } } }
    load_balancer: true
    tls:
      reloads: true
      names: "{{ services.keepalived.settings.address | split('/') | first if 'keepalived' in services else '' }}"
    memory: { overhead: 40 }
    files:
      - { template: files/fronts.cfg.j2, path: "{{ paths.config }}/fronts.cfg", mode: "0600", on_change: reload }
      - { template: files/haproxy.sh.j2, path: "{{ paths.config }}/haproxy.sh", mode: "0755" }
    run:
      command: [/bin/sh, "{{ paths.config }}/haproxy.sh", start]
      reload: [/bin/sh, "{{ paths.config }}/haproxy.sh", reload]
      capabilities: [CAP_NET_BIND_SERVICE]
      stop_within: 10
      ready_within: 30
    ready: &taken [{ exec: { hook: hooks/taken.sh, within: 10 } }, { tcp: stats }]
    restart: { within: 60 }
    status:
      version: { http: { port: stats, path: "/;up;norefresh;scope=stats", pattern: ' version (\d+(?:\.\d+)+)' } }
      health: [{ exec: { hook: hooks/taken.sh, within: 10 } }, &members { http: { port: stats, path: /fronts } }]
    # The columns act, scur, stot and bout of the statistics as CSV (management guide, section 9.1).
    metrics:
      - probe: { http: { port: stats, path: "/;csv" } }
        gauges:
          servers_up: ',BACKEND,(?:[^,]*,){17}(\d+)'
          connections: ',BACKEND,(?:[^,]*,){2}(\d+)'
        counters:
          sessions: ',BACKEND,(?:[^,]*,){5}(\d+)'
          sent_bytes: ',BACKEND,(?:[^,]*,){7}(\d+)'
    # Each endpoint has a healthy instance behind it.
    verify: [*members]
