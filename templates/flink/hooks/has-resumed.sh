#!/bin/sh
# Succeeds unless this JobManager is still resubmitting the jobs that it ran before its restart.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
if [ -e "$SDTD_CONFIG/resuming/bin/java" ] && [ -e "$TMP/resuming" ]; then
    echo "it is submitting its jobs again"
    exit 1
fi
