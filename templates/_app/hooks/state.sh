#!/bin/sh
# Prints the instance's state, such as `running` or `standby`.
exec /usr/bin/python3 "$SDTD_CONFIG/launcher.py" state
