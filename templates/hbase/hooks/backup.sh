#!/bin/sh
# Dumps, restores or counts the users' tables, for `sdtd backup` and `sdtd restore`.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
run_tool HbaseBackup "$1"
