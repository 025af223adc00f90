#!/bin/sh
# Names the keyspaces with no more replicas than there are servers in $SDTD_LOST, or with a single one. With 16 token ranges
# each, any such set of servers has all replicas of some rows.
# shellcheck disable=SC2086 # one word for each server
set -- ${SDTD_LOST:-any}
keyspaces=$(sh "${0%/*}/replicas.sh") || exit 1
printf '%s\n' "$keyspaces" | awk -v lost=$# 'NF && $1 !~ /^(system(_auth|_distributed|_traces)?$|sdtd_)/ && $2 <= lost { print "@sole " $1 }'
