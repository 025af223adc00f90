title: Flink's SQL client
user: root
# A package of its own, so that these jars stay out of the class path of the servers. `flink` adds it, in Flink's version.
versions: { "2.3.0": {} }
package:
  link: /opt/flink-sql
  checksums: packages/checksums.txt
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: lib }
    - archives:
        parts:
          - url: "https://archive.apache.org/dist/flink/flink-{{ version }}/flink-{{ version }}-bin-scala_2.12.tgz"
            sums: "https://archive.apache.org/dist/flink/flink-{{ version }}/flink-{{ version }}-bin-scala_2.12.tgz.sha512"
            take: ["opt/flink-python-*.jar", "opt/flink-sql-client-*.jar", "opt/flink-sql-gateway-*.jar"]
            into: lib
