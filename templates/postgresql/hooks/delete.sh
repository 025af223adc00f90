#!/bin/sh
# Drops the users of a removed service, and their databases.
exec /usr/bin/python3 "$SDTD_CONFIG/control.py" drop-users
