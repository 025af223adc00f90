#!/bin/sh
# Creates the znode under which the failover controllers (ZKFC) elect the active NameNode. Idempotent.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/failover/format-zk.sh"
format_zk
code=$?
if [ $code = 2 ]; then
    echo "it is there already"
    exit 0
fi
exit $code
