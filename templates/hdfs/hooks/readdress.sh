#!/bin/sh
# Forgets which NameNode was active last. ZooKeeper has its old address, and a failover controller
# refuses to take over from an address that it does not know. No failover controller runs meanwhile.
[ -n "${SDTD_MEMBERS_FAILOVER:-}" ] || exit 0
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/namenode/format.sh"

# The other NameNode does the same, maybe at the same moment.
for pause in 2 5 10; do
    hadoop org.apache.hadoop.hdfs.tools.DFSZKFailoverController -formatZK -force && exit 0
    sleep "$pause"
done
exit 1
