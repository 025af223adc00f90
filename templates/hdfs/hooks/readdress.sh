#!/bin/sh
# Clears ZooKeeper's record of the last active NameNode. That record has the old address, and a failover controller
# refuses to take over from an address that it does not know. All failover controllers are stopped meanwhile.
[ -n "${SDTD_MEMBERS_FAILOVER:-}" ] || exit 0
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/namenode/format.sh"

# Retry, since the other NameNode may be running this hook concurrently.
for pause in 2 5 10; do
    hadoop org.apache.hadoop.hdfs.tools.DFSZKFailoverController -formatZK -force && exit 0
    sleep "$pause"
done
exit 1
