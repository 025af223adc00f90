title: Cassandra's shell
user: root
# cqlsh is not among Cassandra's jars. The service `cassandra` adds this package, unless `cqlsh: false` is set.
versions: { "6.2.2": {} }
package:
  link: /opt/sdtd-cqlsh
  checksums: packages/checksums.txt
  sources:
    - wheels: { lock: "packages/{{ version }}.lock", into: lib }
    - archives:
        parts:
          - url: "https://archive.apache.org/dist/cassandra/5.0.9/apache-cassandra-5.0.9-bin.tar.gz"
            take: ["pylib/cqlshlib/*.py"]
            into: lib/cqlshlib
          - url: "https://archive.apache.org/dist/cassandra/5.0.9/apache-cassandra-5.0.9-bin.tar.gz"
            take: ["lib/*.zip"]
            into: lib
