title: Java 17 runtime
# For services that don't run on the cluster's newer Java (`at_most`). A test keeps its sources the same as those of `java`.
user: root
versions:
  "17": { upgrade_from: ["17.0"], values: &newest { major: "17", release: "17.0.21.1_2", tag: "17.0.21.1%2B2" } }
  "17.0.21": { upgrade_from: ["17"], values: *newest }
package:
  link: /opt/java17
  checksums: packages/checksums.txt
  file_names:
    - "OpenJDK{{ release.major }}U-jre_{{ arch.short }}_linux_*{{ '' if version == release.major else '_' ~ version ~ '*' }}.tar.gz"
    - "OpenJDK{{ release.major }}U-jdk_{{ arch.short }}_linux_*{{ '' if version == release.major else '_' ~ version ~ '*' }}.tar.gz"
  chosen_by: source
  sources:
    - archive:
        url: "https://github.com/adoptium/temurin{{ release.major }}-binaries/releases/download/jdk-{{ release.tag }}/OpenJDK{{ release.major }}U-jre_{{ arch.short }}_linux_hotspot_{{ release.release }}.tar.gz"
        sums: "https://github.com/adoptium/temurin{{ release.major }}-binaries/releases/download/jdk-{{ release.tag }}/OpenJDK{{ release.major }}U-jre_{{ arch.short }}_linux_hotspot_{{ release.release }}.tar.gz.sha256.txt"
    - jlink:
        modules:
          [java.base, java.compiler, java.desktop, java.instrument, java.logging, java.management, java.management.rmi,
           java.naming, java.net.http, java.rmi, java.security.jgss, java.security.sasl, java.sql, java.xml,
           jdk.crypto.ec, jdk.jcmd, jdk.jfr, jdk.management, jdk.management.agent, jdk.naming.dns,
           jdk.naming.rmi, jdk.net, jdk.security.auth, jdk.security.jgss, jdk.unsupported, jdk.zipfs]
    - distribution:
        packages: ["openjdk-{{ version }}-jre-headless"]
        home: "/usr/lib/jvm/java-{{ version }}-openjdk-{{ arch.debian }}"
settings:
  source:
    type: text
    help: where the package comes from; if not given, all sources are tried in this order
    one_of: [archive, jlink, distribution]
