#!/bin/sh
# Deletes the HDFS directories of a removed service. Retries while the NameNode is in safe mode, as it is after a start.
while IFS= read -r path; do
    until output=$(sh "$SDTD_CONFIG/client/run.sh" hdfs dfs -rm -r -f -skipTrash "$path" 2>&1 </dev/null); do
        case $output in
            *"safe mode"*) sleep 3 ;;
            *) printf '%s\n' "$output"; exit 1 ;;
        esac
    done
done <<END
$SDTD_PATHS
END
