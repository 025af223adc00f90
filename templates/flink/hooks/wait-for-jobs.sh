#!/bin/sh
# Gives the jobs two minutes to recover from the previous restart. A job that keeps failing does not prevent a restart,
# since the restart may be what fixes the job.
deadline=$(($(date +%s) + 120))
while [ "$(date +%s)" -lt "$deadline" ] && jobs=$(perl "$SDTD_CONFIG/tools/http-get.pl" "$SDTD_MEMBERS_JOBMANAGER" /jobs/overview); do
    printf '%s\n' "$jobs" | grep -Eq '"state":"(INITIALIZING|CREATED|RESTARTING)"|"(scheduled|deploying|initializing)":[1-9]' || break
    sleep 1
done
