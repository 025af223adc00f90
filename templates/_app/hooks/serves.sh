#!/bin/sh
# Whether the instance is ready, and the load balancers send it requests: exit 0 yes, 1 not yet.
exec /usr/bin/python3 "$SDTD_CONFIG/launcher.py" serves
