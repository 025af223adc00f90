#!/bin/sh
# Deletes the folders of a removed service. A NameNode that has just started is in safe mode, and is waited for.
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
