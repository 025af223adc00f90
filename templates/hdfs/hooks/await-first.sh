#!/bin/sh
# Holds the second NameNode's failover controller back until the first NameNode is active. Checkpoints of jobs have that
# one's address in them, until the jobs have run again.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/namenode/format.sh"
[ -z "$FIRST" ] || exit 0
deadline=$(($(date +%s) + 180))
until sh "$SDTD_CONFIG/client/run.sh" hdfs haadmin -getServiceState "nn$FIRST_ID" 2>/dev/null | grep -qx active; do
    [ "$(date +%s)" -lt "$deadline" ] || break
    sleep 2
done
