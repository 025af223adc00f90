#!/bin/sh
# Reads the settings back from this server: exit 0 if all are in effect.
exec /usr/bin/python3 "$SDTD_CONFIG/control.py" check-settings
