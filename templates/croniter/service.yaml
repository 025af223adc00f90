title: croniter
# Computes the times of apps with a `schedule`.
user: root
versions: { distribution: {} }
package:
  link: /opt/sdtd-croniter
  sources: [{ distribution: { packages: [python3-croniter, tzdata], home: /usr/share/doc/python3-croniter } }]
