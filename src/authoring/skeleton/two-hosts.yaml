about: two servers with the default settings
host: pi1
inventory: |
  cluster: test
  hosts: { pi1: pi1.local, pi2: pi2.local }
  services:
    << name >>: { servers: 2 }
expect:
<% if command %>
  << name >>-server.service: [User=sdtd-<< name >>]
<% else %>
  settings.json: ['"greeting": "hello",']
<% endif %>
