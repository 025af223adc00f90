#!/bin/sh
# Whether the instance has started, and its port (if any) responds: exit 0 yes, 1 not yet.
exec /usr/bin/python3 "$SDTD_CONFIG/launcher.py" ready
