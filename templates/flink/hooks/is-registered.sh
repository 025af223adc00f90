#!/bin/sh
# Succeeds if this TaskManager is registered with the leading JobManager, and prints its free slots.
response=$(perl "$SDTD_CONFIG/tools/http-get.pl" "$SDTD_MEMBERS_JOBMANAGER" /taskmanagers) || { echo "no JobManager answers"; exit 1; }
slots=$(printf '%s\n' "$response" | tr '{' '\n' | sed -n "/\"id\":\"$SDTD_HOST\"/"'s/.*"slotsNumber":\([0-9]*\),"freeSlots":\([0-9]*\).*/\2 of \1/p')
[ -n "$slots" ] || { echo "it is not registered with the JobManager"; exit 1; }
echo "$slots slots free"
