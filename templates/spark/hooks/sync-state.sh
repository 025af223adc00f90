#!/bin/sh
# Makes writes of checkpoints and of the master's recovery state synchronous. Spark fsyncs neither, and can't recover from
# a file that a power cut has left empty.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
storage=${JOB_STORAGE#file://}
data=${storage%/*}
# The recovery directory of a later version inherits the sync attribute from the data directory. Logs and tables must not.
mkdir -p "$storage/jobs" "$data/work" "$data/pycache" || exit
make_synchronous "$data" -type d \( -path "$data" -o -path "$data/recovery-*" -o -path "$storage/jobs*" \)
