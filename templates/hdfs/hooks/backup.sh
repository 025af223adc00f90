#!/bin/sh
# Dumps, restores or counts the users' data, for `sdtd backup` and `sdtd restore`.
# The paths are temporary, or those by which services run. They only fit this cluster, so no backup has them.
exec sh "$SDTD_CONFIG/java.sh" HdfsBackup "$1" /flink /hbase /spark/jobs /spark/logs /tmp
