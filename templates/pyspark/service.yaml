title: PySpark
user: root
# The Python half of Spark, which its jars lack. `python: true` under `spark` adds it, in Spark's version.
versions:
  "4.3.0": { upgrade_from: ["3.5.10"], values: { sha256: e8c517948eff7088a7aa07449aa8eafa4a15a8d50319de2525a6fd26622476c6 } }
  "3.5.10": { values: { sha256: a1c89c22bd4ed5954441aa4bfc83227ba6a483a4b216785ee90d02e2a2b57017 } }
package:
  link: /opt/pyspark
  checksums: packages/checksums.txt
  sources:
    - pip: { requirement: "pyspark=={{ version }}", sha256: "{{ release.sha256 }}", folder: lib }
    - archives:
        parts:
          - url: "https://archive.apache.org/dist/spark/spark-{{ version }}/spark-{{ version }}-bin-hadoop3.tgz"
            sums: "https://archive.apache.org/dist/spark/spark-{{ version }}/spark-{{ version }}-bin-hadoop3.tgz.sha512"
            take: ["python/lib/*.zip"]
            into: lib
