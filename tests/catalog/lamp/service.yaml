title: A page and a light, without a JVM
user: www-lamp
suggested: true
versions: { "1.2": { values: { colour: amber } }, "1.1": { values: { colour: red } } }
package:
  link: /opt/lamp
  sources: [{ folder: { path: tree } }]
settings:
  greeting: { type: text, help: what the page says, default: hello }
  loud: { type: boolean, help: whether each request is logged, default: false }
config:
  known_keys: config.txt
  reserved: { port: the inventory's `ports:` says which }
tools:
  - { name: lamp, command: "/usr/bin/perl {{ paths.home }}/bin/lampd --ask" }
profile:
  env: { LAMP_HOME: "{{ paths.link }}" }
  path: ["{{ paths.link }}/bin"]
roles:
  light:
    count: everywhere
    ports: { http: 8099 }
    endpoints:
      page: { port: http, balancer_port: 8091, balance: sticky, check: { http: { port: http, path: / } } }
      chief: { port: http, balancer_port: 8092, balance: single, check: { http: { port: http, path: / } }, idle_timeout: 60 }
      wire: { port: http, balancer_port: 8093, mode: tcp, check: { http: { port: http, path: / } } }
    memory: { overhead: 16 }
    files:
      - { template: lamp.conf.j2, path: "{{ paths.config }}/lamp.conf" }
      - { template: page.html.j2, path: "{{ paths.config }}/page.html", on_change: reload, mode: "0640" }
      - { template: motd.j2, path: "{{ paths.config }}/motd", on_change: nothing }
    run:
      command:
        - /usr/bin/perl
        - "{{ paths.home }}/bin/lampd"
        - "{{ '--loud' if service.loud }}"
        - "{{ paths.config }}/lamp.conf"
        - "a word with 'quotes', \"more\", 100% and $HOME"
      env: { LAMP_GREETING: "{{ service.greeting }}" }
      # The process writes its own number: a reload reads it from there.
      reload: [/bin/sh, -c, 'kill -HUP "$(cat "$1")"', sh, "{{ paths.tmp }}/lampd.pid"]
      stop_within: 5
      ready_within: 10
    ready: [{ http: { port: http, path: /, pattern: 'glow: (\w+)' } }]
    restart: { within: 20 }
    status:
      role: { http: { port: http, path: /, pattern: 'glow: (\w+)' } }
      health: [{ exec: { hook: hooks/glows.sh, within: 5 } }]
    verify: [{ http: { port: http, path: /missing, status: 404 } }]
