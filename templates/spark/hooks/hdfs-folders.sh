#!/bin/sh
# Creates Spark's folders in HDFS, and gives them to Spark's user. Applications of all users write their events there,
# and tutorials their results to /tmp. Spark 3.5 creates a relative checkpoint in the home folder, before sdtd can place it.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
home=/user/$(id -un)
change_hdfs -mkdir -p /spark/logs /tmp "$home" && change_hdfs -chown "$(id -un):$(id -gn)" /spark /spark/logs "$home" &&
    change_hdfs -chmod 1777 /spark/logs /tmp
