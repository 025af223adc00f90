#!/bin/sh
# Opens and closes a session, so that the log has a transaction of the current epoch: exit 0 done, 1 not yet.
output=$(sh "$SDTD_CONFIG/session.sh") || { printf '%s\n' "$output" | tail -n 1; exit 1; }
