#!/bin/sh
# Succeeds if the leading JobManager knows this TaskManager, and prints its free slots.
all=$(perl "$SDTD_CONFIG/tools/http-get.pl" "$SDTD_MEMBERS_JOBMANAGER" /taskmanagers) || { echo "no JobManager answers"; exit 1; }
slots=$(printf '%s\n' "$all" | tr '{' '\n' | sed -n "/\"id\":\"$SDTD_HOST\"/"'s/.*"slotsNumber":\([0-9]*\),"freeSlots":\([0-9]*\).*/\2 of \1/p')
[ -n "$slots" ] || { echo "it is not registered with the JobManager"; exit 1; }
echo "$slots slots free"
