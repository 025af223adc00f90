title: Node.js
# Runs apps with `needs: [node]`.
user: root
versions: { distribution: {} }
package:
  link: /opt/sdtd-node
  sources: [{ distribution: { packages: [nodejs, npm], home: /usr/share/doc/nodejs } }]
