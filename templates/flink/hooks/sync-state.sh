#!/bin/sh
# Flink does not sync all files of its jobs, and after a power cut it can't go on from an empty one.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
storage=${JOB_STORAGE#file://}
mkdir -p "$storage" || exit
make_synchronous "$storage" -type d
