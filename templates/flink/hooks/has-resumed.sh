#!/bin/sh
# Succeeds unless this JobManager is still submitting the jobs that it had before its start.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
[ -e "$SDTD_CONFIG/resuming/bin/java" ] && [ -e "$TMP/resuming" ] || exit 0
echo "it is submitting its jobs again"
exit 1
