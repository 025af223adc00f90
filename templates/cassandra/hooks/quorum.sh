#!/bin/sh
# Writes a row to a quorum of its three replicas, and reads it back: exit 0 if that works, 1 if not.
consistency=QUORUM
[ -n "$SDTD_PEERS" ] || consistency=ONE
output=$(perl "$SDTD_CONFIG/cql.pl" "$SDTD_ADDRESS" "$consistency" \
    "create keyspace if not exists sdtd_check with replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}" \
    "create table if not exists sdtd_check.writes (host text primary key, process text)" \
    "insert into sdtd_check.writes (host, process) values ('$SDTD_ADDRESS', '$$') using ttl 86400" \
    "select process from sdtd_check.writes where host = '$SDTD_ADDRESS'" 2>&1)
[ "$output" = "$$" ] || { echo "a row can't be written and read: $output"; exit 1; }
echo "a row written and read with consistency $consistency"
