#!/bin/sh
# Lists the keyspaces whose replication factor is at most the number of servers in $SDTD_LOST, or 1 if that is empty. With
# 16 token ranges per server, any set of that many servers holds all replicas of some rows.
# shellcheck disable=SC2086 # one word for each server
set -- ${SDTD_LOST:-any}
keyspaces=$(sh "${0%/*}/replicas.sh") || exit 1
# Unless servers are lost, skip the keyspaces whose replication factor is raised as soon as servers join.
growing=
if [ -z "$SDTD_LOST" ]; then
    growing=$(awk -F '"' '/: \{$/ { name = $2 } /"grows": true/ { printf " %s", name }' "$SDTD_CONFIG/keyspaces.json")
fi
printf '%s\n' "$keyspaces" | awk -v lost=$# -v growing="$growing " '
    NF && $1 !~ /^(system(_auth|_distributed|_traces)?$|sdtd_)/ && $2 <= lost && !index(growing, " " $1 " ") { print "@sole " $1 }'
