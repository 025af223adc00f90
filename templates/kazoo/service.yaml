title: Kazoo
# The ZooKeeper client for the lock that lets only one instance of an app run at a time.
user: root
versions: { distribution: {} }
package:
  link: /opt/sdtd-kazoo
  sources: [{ distribution: { packages: [python3-kazoo], home: /usr/share/doc/python3-kazoo } }]
