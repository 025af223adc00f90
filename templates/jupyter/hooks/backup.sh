#!/bin/sh
# Dumps, counts or replaces the notebooks, for `sdtd backup` and `sdtd restore`.
exec /usr/bin/python3 -B "$SDTD_CONFIG/backup.py" "$@"
