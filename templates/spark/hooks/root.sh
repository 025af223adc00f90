#!/bin/sh
# Creates Spark's folder in HDFS, and gives it to Spark's user. Applications of all users write their events there,
# and tutorials their results to /tmp.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
change_hdfs -mkdir -p /spark/logs /tmp && change_hdfs -chown "$(id -un):$(id -gn)" /spark /spark/logs && change_hdfs -chmod 1777 /spark/logs /tmp
