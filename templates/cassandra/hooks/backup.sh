#!/bin/sh
# Dumps, restores or counts the users' data, for `sdtd backup` and `sdtd restore`.
case $1 in
    # Take a lock: the hook of an interrupted restore may still be loading data.
    stage | restore | discard) exec 9>"$SDTD_DATA/restore.lock" && flock 9 || exit 2 ;;
esac
exec sh "$SDTD_CONFIG/java.sh" CassandraBackup "$1"
