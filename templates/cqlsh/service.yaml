title: Cassandra's shell
user: root
# Cassandra's jars lack it. `cassandra` adds it, unless it has `cqlsh: false`.
versions: { "6.2.2": {} }
package:
  link: /opt/sdtd-cqlsh
  sources: [{ wheels: { lock: "packages/{{ version }}.lock", into: lib } }]
