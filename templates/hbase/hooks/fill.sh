#!/bin/sh
# Runs after a start: moves this server's earlier regions back, and restores the balancer's state (see drain.sh). A server
# that leave.sh has decommissioned, but that stays in the cluster, is recommissioned first.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
. "$SDTD_CONFIG/tools/balancer.sh"
code=0
if [ -e "$DATA/leaves" ]; then
    balancer stays "$ME:$SDTD_PORT_REGION" || exit 1
    rm -f "$DATA/leaves"
fi
if [ -s "$DATA/regions" ]; then
    balancer takes "$ME:$SDTD_PORT_REGION" &&
        run org.apache.hadoop.hbase.util.RegionMover -r "$ME:$SDTD_PORT_REGION" -o load -f "$DATA/regions" -t 300 2>&1 || code=1
fi
balancer_back || exit 1
if [ $code = 0 ]; then rm -f "$DATA/regions"; fi
exit $code
