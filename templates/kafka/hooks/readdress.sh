#!/bin/sh
# Writes the controllers' new addresses into this node's copy of the KRaft metadata log. Idempotent.
# With ZooKeeper there is no such log.
[ -d "${SDTD_DATA%%:*}/__cluster_metadata-0" ] || exit 0
exec sh "$SDTD_CONFIG/src/readdress.sh"
