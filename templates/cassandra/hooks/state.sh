#!/bin/sh
# Prints the server's gossip status: exit 0 if it is a member of the ring (NORMAL), 1 if not.
state=$(perl "$SDTD_CONFIG/cql.pl" "$SDTD_ADDRESS" ONE "select status_with_port from system_views.gossip_info
    where address = '$SDTD_ADDRESS' and port = $SDTD_PORT_PEER" 2>&1) || { printf '%s\n' "$state"; exit 1; }
# Strip the tokens that follow the status.
state=${state%%,*}
printf '%s\n' "$state"
[ "$state" = NORMAL ]
