title: Eclipse's Java compiler
# Hosts use this compiler for the Java sources in each service's `programs/`, since a Java runtime has no compiler.
user: root
versions: { "3.33.0": {} }
package:
  link: /opt/sdtd-ecj
  checksums: packages/checksums.txt
  sources:
    - maven: { lock: "packages/{{ version }}.lock", into: lib }
    - archives:
        parts:
          # The smallest archive with the same jar, under another name.
          - url: "https://archive.apache.org/dist/tomcat/tomcat-10/v10.1.48/bin/apache-tomcat-10.1.48.tar.gz"
            take: [lib/ecj-4.27.jar]
            into: lib
