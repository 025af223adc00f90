#!/bin/sh
# Makes writes to the job storage synchronous. Flink does not fsync all files of its jobs, and can't recover from a file
# that a power cut has left empty.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
storage=${JOB_STORAGE#file://}
mkdir -p "$storage" || exit
make_synchronous "$storage" -type d
