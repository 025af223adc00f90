title: A store with a primary and replicas
versions:
  "2": { upgrade_from: ["1"] }
  "1": {}
needs: []
package:
  link: /opt/store
  sources: [{ folder: { path: tree } }]
settings:
  greeting: { type: text, help: what it answers, default: hello, one_of: [hello, salut] }
  password: { type: secret, help: the password of clients }
  data_secret: { type: secret, help: the key of its data, fixed: true }
config: { known_keys: config.txt }
warns:
  - { keys: [threads], above: "8", because: they need memory, help: write fewer }
roles:
  primary:
    count: { key: { name: primaries, default: 1, max: 1 } }
    ports: { client: 7400, admin: 7401 }
    endpoints:
      writes:
        port: client
        balancer_port: 7500
        mode: tcp
        check: { send: { port: admin, text: "role\n", pattern: '^(primary)' } }
    memory: { cache: { percent: 10, min: 16, max: 512 }, overhead: 8 }
    files: &files
      - { template: store.conf.j2, path: "{{ paths.config }}/store.conf", mode: "0600", on_change: reload }
      - { template: start.sh.j2, path: "{{ paths.config }}/start.sh" }
    run: &run
      command: [/bin/sh, "{{ paths.config }}/start.sh"]
      reload_signal: HUP
      stop_within: 5
    ready: &ready [{ exec: { hook: hooks/loaded.sh } }]
    verify: *ready
  replica:
    count: { key: { name: replicas, default: 2 } }
    never_with: [primary]
    ports: { client: 7400 }
    memory: { cache: { percent: 5, min: 16, max: 256 }, overhead: 8 }
    scale: { option: store-replicas }
    files: *files
    run: *run
    ready: *ready
    verify: *ready
