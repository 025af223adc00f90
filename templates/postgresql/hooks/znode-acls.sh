#!/bin/sh
# In the phase `closed` only the servers may use their nodes in ZooKeeper. Before they return to plaintext,
# everyone must be allowed again. May run again.
[ "$SDTD_SECURITY" = closed ] || [ "$SDTD_SECURITY_BEFORE" = closed ] || exit 0
exec /usr/bin/python3 "$SDTD_CONFIG/control.py" set-acls
