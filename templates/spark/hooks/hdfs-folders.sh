#!/bin/sh
# Creates Spark's directories in HDFS. Applications of all users write event logs to /spark/logs, and tutorials write results
# to /tmp. The home directory is for Spark 3.5, which creates a relative checkpoint path there before sdtd can redirect it.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
for folder in /spark /spark/logs "/user/$(id -un)"; do
    change_hdfs "$folder" op=MKDIRS && change_hdfs "$folder" op=SETOWNER "owner=$(id -un)" "group=$(id -gn)" || exit
done
for folder in /spark/logs /tmp; do
    change_hdfs "$folder" op=MKDIRS && change_hdfs "$folder" op=SETPERMISSION permission=1777 || exit
done
