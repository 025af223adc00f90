# All keys: docs/reference/catalog.md of sdtd. After each change, run `sdtd service check` on this folder.
title: "<< name >>"
<% if command %>
# The package may have folders and a user of its own, so ours get other names.
folder_name: sdtd-<< name >>
user: sdtd-<< name >>
<% endif %>
versions: { "1": {} }
package:
  link: /opt/<< name >>
  sources:
    - distribution:
        packages: [<< package >>]
        home: /usr/share/doc/<< package >>
<% if command %>
        # The package's own unit stays stopped.
        units: [<< package >>.service]
<% else %>
settings:
  greeting: { type: text, help: the text that the server answers, default: hello }
<% endif %>
roles:
  server:
    count: { key: { name: servers, default: 2 } }
    ports: { client: << port >> }
    memory: { overhead: 64 }
<% if has_data and command %>
    # Add `marker: NAME`, a file that the program creates there. Then an instance that lost its data never starts empty.
    data: {}
<% elif has_data %>
    # An instance that had this file never starts without it.
    data: { marker: starts.log }
<% endif %>
<% if command %>
    # files: [{ template: files/<< name >>.conf.j2, path: "{{ paths.config }}/<< name >>.conf" }]
    run:
      command:
<% for argument in command %>
        - << argument | tojson >>
<% endfor %>
    ready: &healthy [{ tcp: client }]
<% else %>
    files:
      - { template: programs/server.py, path: "{{ paths.config }}/server.py" }
      - { template: files/settings.json.j2, path: "{{ paths.config }}/settings.json", on_change: reload }
    run:
      command: [/usr/bin/python3, "{{ paths.config }}/server.py", "{{ host.bind }}", "{{ instance.ports.client }}"]
      reload_signal: HUP
    ready: &healthy [{ http: { port: client, path: / } }]
<% endif %>
    status: { health: *healthy }
    verify: *healthy
