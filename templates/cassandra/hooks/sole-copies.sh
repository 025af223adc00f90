#!/bin/sh
# Names the keyspaces with no more replicas than there are servers in $SDTD_LOST, or with a single one. With 16 token ranges
# each, any such set of servers has all replicas of some rows.
# shellcheck disable=SC2086 # one word for each server
set -- ${SDTD_LOST:-any}
keyspaces=$(sh "${0%/*}/replicas.sh") || exit 1
# These get their replicas as soon as servers join.
growing=
[ -n "$SDTD_LOST" ] || growing=$(awk -F '"' '/: \{$/ { name = $2 } /"grows": true/ { printf " %s", name }' "$SDTD_CONFIG/keyspaces.json")
printf '%s\n' "$keyspaces" | awk -v lost=$# -v growing="$growing " '
    NF && $1 !~ /^(system(_auth|_distributed|_traces)?$|sdtd_)/ && $2 <= lost && !index(growing, " " $1 " ") { print "@sole " $1 }'
