#!/bin/sh
# Holds if the store has its present configuration. Its answer contains the password, and has no line break.
cd "$SDTD_CONFIG" || exit 2
cmp -s store.conf ../../var/lib/store/tmp/loaded || exit 1
echo "a log line" >&2
printf %s "primary $SDTD_MEMBERS_PRIMARY, $(head -n 1 store.conf)"
