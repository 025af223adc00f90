#!/bin/sh
# Creates Flink's directory in HDFS, owned by Flink's user.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
change_hdfs /flink op=MKDIRS && change_hdfs /flink op=SETOWNER "owner=$(id -un)"
