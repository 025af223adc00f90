#!/bin/sh
# Spark syncs neither checkpoints nor the master's recovery state, and after a power cut it can't go on from an empty file.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
storage=${JOB_STORAGE#file://}
data=${storage%/*}
# The recovery folder of a later version inherits the flag of the data folder. Logs and tables must not.
mkdir -p "$storage/jobs" "$data/work" "$data/pycache" || exit
make_synchronous "$data" -type d \( -path "$data" -o -path "$data/recovery-*" -o -path "$storage/jobs*" \)
