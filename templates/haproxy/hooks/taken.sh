#!/bin/sh
# Whether HAProxy runs with the current configuration file: exit 0 if so, 2 if it rejected the file.
exec /bin/sh "$SDTD_CONFIG/haproxy.sh" taken
