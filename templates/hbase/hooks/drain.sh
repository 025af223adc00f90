#!/bin/sh
# Moves this server's regions to the other servers before it stops. The balancer would move them back, so its state is saved
# and it is switched off until fill.sh runs. If the move fails, the server is not stopped, so the balancer is restored here.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
. "$SDTD_CONFIG/tools/balancer.sh"
[ "$OTHERS" -gt 0 ] || { echo "there is no other one to take its regions"; exit 0; }
if [ ! -s "$DATA/balancer-was" ]; then
    balancer >"$DATA/balancer-was.new" && sync "$DATA/balancer-was.new" &&
        mv "$DATA/balancer-was.new" "$DATA/balancer-was" && sync "$DATA" || exit 1
fi
restore_balancer_on_failure() {
    code=$?
    trap '' INT TERM HUP
    if [ $code != 0 ]; then balancer_back; fi
    exit $code
}
trap restore_balancer_on_failure EXIT
# A hook that times out gets a signal. Turn it into an exit, since a shell that dies of a signal skips the EXIT trap.
trap 'exit 1' INT TERM HUP
balancer off >/dev/null || exit 1
run org.apache.hadoop.hbase.util.RegionMover -r "$ME:$SDTD_PORT_REGION" -o unload -f "$DATA/regions" -t 300 2>&1
