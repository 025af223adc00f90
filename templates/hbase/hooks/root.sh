#!/bin/sh
# Creates HBase's root directory in HDFS, owned by HBase's user. Idempotent. Retries while the NameNode is in safe mode,
# which it can be if the previous run was interrupted while waiting for safe mode to end.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
[ "$STORAGE" = hdfs ] || exit 0
dfs() { HADOOP_USER_NAME=${ROOT_OWNER:-$(id -un)} run org.apache.hadoop.fs.FsShell "$@" 2>&1; }
until output=$(dfs -mkdir -p "$ROOT" && dfs -chown "$(id -un)" "$ROOT"); do
    case $output in
        *"safe mode"*) sleep 3 ;;
        *) printf '%s\n' "$output"; exit 1 ;;
    esac
done
