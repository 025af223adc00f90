#!/bin/sh
# Succeeds if a small test job runs on an executor, or if the running jobs leave no capacity for an executor.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
run_tool SparkAgent test
