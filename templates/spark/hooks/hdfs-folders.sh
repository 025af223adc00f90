#!/bin/sh
# Creates Spark's directories in HDFS. Applications of all users write event logs to /spark/logs, and tutorials write results
# to /tmp. The home directory is for Spark 3.5, which creates a relative checkpoint path there before sdtd can redirect it.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
home=/user/$(id -un)
change_hdfs -mkdir -p /spark/logs /tmp "$home" && change_hdfs -chown "$(id -un):$(id -gn)" /spark /spark/logs "$home" &&
    change_hdfs -chmod 1777 /spark/logs /tmp
