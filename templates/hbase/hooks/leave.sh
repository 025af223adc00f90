#!/bin/sh
# Moves the regions of a server that is being removed to the other servers. The server is decommissioned first, so that it
# gets no new regions from the balancer, which is not switched off, or from a server that dies meanwhile.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
. "$SDTD_CONFIG/tools/balancer.sh"
# Record the decommissioning, so that fill.sh moves the regions back if the server stays.
: >"$DATA/leaves" && sync "$DATA" || exit 1
outcome=$(balancer leaves "$ME:$SDTD_PORT_REGION") || exit 1
echo "$outcome"
if [ "$outcome" = "it does not serve" ]; then
    # The server is not live, so the master reassigns its regions, or has done so already.
    exit 0
fi
run org.apache.hadoop.hbase.util.RegionMover -r "$ME:$SDTD_PORT_REGION" -o unload -f "$DATA/regions" -t 300 2>&1
