#!/bin/sh
# Succeeds if the other TaskManagers have enough free slots for this TaskManager's tasks.
overview=$(perl "$SDTD_CONFIG/tools/http-get.pl" "$SDTD_MEMBERS_JOBMANAGER" /overview) || { echo "no JobManager answers"; exit 1; }
own=$(sh "${0%/*}/is-registered.sh") || exit 0
free=${overview##*\"slots-available\":} slots=${own#* of }
if [ "${free%%,*}" -lt "${slots%% *}" ]; then
    echo "the other TaskManagers have too few free slots for its jobs: stop a job, or raise the setting 'slots'"
    exit 2
fi
