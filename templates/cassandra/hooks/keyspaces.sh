#!/bin/sh
# Creates the inventory's `keyspaces:`, and sets their replication factors.
grep -q replicas "$SDTD_CONFIG/keyspaces.json" || exit 0
exec sh "$SDTD_CONFIG/java.sh" DeclaredKeyspaces
