#!/bin/sh
# Dumps, counts or replaces all databases, for `sdtd backup` and `sdtd restore`.
/usr/bin/python3 -B "$SDTD_CONFIG/backup.py" "$1" || exit
# A restored database has the grants of its backup, which may lack the grants for this cluster's read-only users.
if [ "$1" = swap ]; then
    exec /usr/bin/python3 "$SDTD_CONFIG/control.py" create-databases
fi
