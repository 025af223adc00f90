#!/bin/sh
# Exits with 0 if the other host's NameNode would take writes, or if it is no use to wait for that, and with 1 otherwise.
# A spare's NameNode stays in safe mode until the DataNodes restart and learn of it, which comes after this restart.
peer_has() { sh "${0%/*}/peer-state.sh" | grep -q "$1"; }
is_unknown() { peer_has '"NumLiveDataNodes" : 0,'; }

if peer_has '"Operational"'; then exit 0; fi
# DataNodes that know a NameNode register within seconds of its start.
if is_unknown && sleep 30 && is_unknown; then
    echo "the DataNodes do not know the NameNode at $SDTD_PEERS yet"
    exit 0
fi
echo "the NameNode at $SDTD_PEERS would take over, but is down or in safe mode;" \
    "\`hdfs dfsadmin -safemode leave\` ends one that was entered by hand"
exit 1
