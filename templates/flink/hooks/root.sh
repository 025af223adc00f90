#!/bin/sh
# Creates Flink's directory in HDFS, owned by Flink's user.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
change_hdfs -mkdir -p /flink && change_hdfs -chown "$(id -un)" /flink
