title: Thrift and REST for HBase
description: HBase for Python (happybase) and for curl
needs: [java, zookeeper, { service: hbase, package: true }]
versions:
  # The newest release of the two servers that is available as jars. They run with the other jars of HBase itself.
  "2.6.1": { requires: { hbase: "2.6" } }
package:
  link: /opt/hbase-gateway
  sources: [{ maven: { lock: "packages/{{ version }}.lock", into: lib } }]
security:
  exposure: { "*": read and delete all tables of HBase }
references:
  # The load balancer, if there is one; else the first server of each kind. Neither protocol has a failover of its own.
  thrift_host: >-
    {% if services.haproxy is defined %}{% include "references/haproxy.address" %}
    {%- else %}{{ services['hbase-gateway'].thrift[0].address }}{% endif %}
  thrift_port: >-
    {{ (endpoints | selectattr("title", "eq", "hbase-gateway-thrift-api") | first).listen_port if services.haproxy is defined
    else services['hbase-gateway'].thrift[0].ports.thrift }}
  rest: >-
    http://{% if services.haproxy is defined %}{% include "references/haproxy.address" %}:
    {{- (endpoints | selectattr("title", "eq", "hbase-gateway-rest-api") | first).listen_port }}
    {%- else %}{{ services['hbase-gateway'].rest[0].at.rest }}{% endif %}
roles:
  thrift:
    count: { key: { name: thrift, default: 1, min: 0 } }
    ports: { thrift: 9090 }
    addresses: { thrift: { port: thrift } }
    # happybase does not connect again, so its connections may be idle as long as the server allows.
    endpoints: { thrift-api: { port: thrift, balancer_port: 19095, mode: tcp, idle_timeout: 86400 } }
    memory: &memory { heap: { percent: 5, min: 96, max: 512 }, overhead: 100 }
    files: &files
      - { template: files/hbase-site.xml.j2, path: "{{ paths.config }}/{{ instance.role }}/hbase-site.xml" }
      - { template: files/log4j.properties.j2, path: "{{ paths.config }}/{{ instance.role }}/log4j.properties" }
      - { template: programs/list-tables.pl, path: "{{ paths.config }}/list-tables.pl", on_change: nothing }
    run: &run
      jvm_options_before: -cp
      command:
        - "{{ services.java.home }}/bin/java"
        - "-Xms32m"
        - "-Xmx{{ instance.heap_mb }}m"
        - "-XX:+ExitOnOutOfMemoryError"
        - "-XX:ReservedCodeCacheSize=48m"
        - "-XX:MaxDirectMemorySize=64m"
        - "-XX:+UseSerialGC"
        - "-Djava.net.preferIPv4Stack=true"
        - "-Djava.io.tmpdir={{ paths.tmp }}"
        - "-Dhadoop.home.dir={{ paths.home }}"
        # Apache's archive has log4j 2, which otherwise ignores log4j.properties.
        - "-Dlog4j1.compatibility=true"
        # Java 17 denies access to these JDK internals by default.
        - "--add-opens=java.base/java.lang=ALL-UNNAMED"
        - "--add-opens=java.base/java.nio=ALL-UNNAMED"
        - "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED"
        - "--add-exports=java.base/jdk.internal.misc=ALL-UNNAMED"
        - "--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED"
        - "-cp"
        # HBase's jars are first, since its archive has the two servers in its own version.
        - "{{ paths.config }}/{{ instance.role }}:{{ services.hbase.home }}/lib/*:{{ services.hbase.home }}/lib/client-facing-thirdparty/*:{{ paths.home }}/lib/*"
        - "org.apache.hadoop.hbase.{{ 'thrift.ThriftServer' if instance.role == 'thrift' else 'rest.RESTServer' }}"
        - start
      env: { MALLOC_ARENA_MAX: "2" }
      ready_within: 180
    # A server opens its port at once, and connects to HBase at its first request, which can take most of a minute.
    ready: [{ tcp: thrift }, &lists-tables { exec: { hook: hooks/thrift.sh } }]
    status: { health: [*lists-tables] }
    verify: [*lists-tables]
  rest:
    count: { key: { name: rest, default: 1, min: 0 } }
    # Upstream's 8080 belongs to Spark's master and to Airflow.
    ports: { rest: 16080 }
    addresses: { rest: { port: rest, scheme: http } }
    # A scanner is only known to the server that has made it.
    endpoints: { rest-api: { port: rest, balancer_port: 19085, balance: sticky } }
    memory: *memory
    files: *files
    run: *run
    ready: [&lists-namespaces { http: { port: rest, path: /namespaces, pattern: (default), otherwise: it does not reach HBase } }]
    status: { health: [*lists-namespaces] }
    verify: [*lists-namespaces]
