title: Java runtime
user: root
# With a major version, a host keeps any package of it. With a patch, it gets at least that patch, and never the distribution's.
# For a new release, add its patch. Earlier patches stay with their own values, for the clusters that run them.
versions:
  "21":
    releases: [trixie, jammy, noble, resolute]
    upgrade_from: ["11", "11.0", "17", "17.0", "21.0"]
    values: &newest-21 { major: "21", release: "21.0.13.1_2", tag: "21.0.13.1%2B2" }
  "17":
    releases: [bookworm, bullseye]
    upgrade_from: ["11", "11.0", "17.0", "21", "21.0"]
    values: &newest-17 { major: "17", release: "17.0.21.1_2", tag: "17.0.21.1%2B2" }
  "11":
    upgrade_from: ["11.0", "17", "17.0", "21", "21.0"]
    values: &newest-11 { major: "11", release: "11.0.33_10", tag: "11.0.33%2B10" }
  "21.0.13": { upgrade_from: ["11", "11.0", "17", "17.0", "21"], values: *newest-21 }
  "17.0.21": { upgrade_from: ["11", "11.0", "17", "21", "21.0"], values: *newest-17 }
  "11.0.33": { upgrade_from: ["11", "17", "17.0", "21", "21.0"], values: *newest-11 }
package:
  link: /opt/java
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
        # Found by running the services: without java.desktop, log4j lacks java.beans and logs nothing; without
        # jdk.naming.rmi, remote JMX does not connect; without java.compiler, third-party compilers do not run.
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
profile:
  env: { JAVA_HOME: "{{ paths.link }}" }
  path: ["{{ paths.link }}/bin"]
