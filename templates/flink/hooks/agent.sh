#!/bin/sh
# Answers sdtd's requests about jobs.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
case $JOB_STORAGE,$SDTD_ROLE in file:*,taskmanager)
    echo "the jobs are on the disk of the JobManager"
    exit 1
esac
# A job that is about to be submitted again must not be taken for a lost one.
sh "${0%/*}/has-resumed.sh" || exit
run_tool FlinkAgent
