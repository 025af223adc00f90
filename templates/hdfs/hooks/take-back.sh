#!/bin/sh
# Makes this host's NameNode active again, if the restart of its failover controller has left the work to one in safe mode.
sh "${0%/*}/peer-state.sh" | grep -q '"safeMode"' || exit 0
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/namenode/format.sh"
# This fails until the controller has joined the election.
until hadoop org.apache.hadoop.hdfs.tools.DFSHAAdmin -failover "nn$OTHER_ID" "nn$OWN_ID"; do sleep 2; done
