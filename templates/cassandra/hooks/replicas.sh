#!/bin/sh
# Prints `KEYSPACE REPLICAS` for each replicated keyspace, from rows such as
# {"keyspace_name": "k", "replication": {"class": "…", "dc1": "3"}}
rows=$(perl "$SDTD_CONFIG/cql.pl" "$SDTD_ADDRESS" ONE "select json keyspace_name, replication from system_schema.keyspaces") || exit 1
printf '%s\n' "$rows" | sed -n 's/^{"keyspace_name": "\([^"]*\)".*: "\([0-9][0-9]*\)".*/\1 \2/p'
