#!/bin/sh
# Succeeds if the other TaskManagers have enough free slots for the tasks of this one.
overview=$(perl "$SDTD_CONFIG/tools/http-get.pl" "$SDTD_MEMBERS_JOBMANAGER" /overview) || { echo "no JobManager answers"; exit 1; }
own=$(sh "${0%/*}/is-registered.sh") || exit 0
free=${overview##*\"slots-available\":} slots=${own#* of }
[ "${free%%,*}" -lt "${slots%% *}" ] || exit 0
echo "the other TaskManagers have too few free slots for its jobs: stop a job, or raise the setting 'slots'"
exit 2
