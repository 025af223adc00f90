#!/bin/sh
# Dumps, counts or replaces this instance's $APP_DATA, for `sdtd backup` and `sdtd restore`.
exec /usr/bin/python3 -B "$SDTD_CONFIG/backup.py" "$@"
