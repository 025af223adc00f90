#!/bin/sh
# Writes a file and reads it back, then checks with fsck that no block is missing or corrupt.
run() { sh "$SDTD_CONFIG/client/run.sh" hdfs "$@" 2>&1; }
file=/tmp/sdtd-verify-$$
output=$(echo "sdtd $$" | run dfs -put -f - $file) || { echo "${output:-it can not be written}" | tail -n 1; exit 1; }
content=$(run dfs -cat $file)
run dfs -rm -skipTrash $file >/dev/null
[ "$content" = "sdtd $$" ] || { echo "what was written is not what is read: $content" | tail -n 1; exit 2; }
output=$(run fsck /)
case $output in
    *"is HEALTHY"*) echo "a file written and read; $(printf '%s\n' "$output" | sed -n 's/^ *Total files:[[:space:]]*/files: /p' | head -n 1)" ;;
    *"is CORRUPT"*)
        echo "blocks are missing or corrupt: \`hdfs fsck / -list-corruptfileblocks\` names their files. Restore a backup, or delete them with \`hdfs fsck / -delete\`"
        exit 1
        ;;
    *) printf '%s\n' "$output" | tail -n 1; exit 1 ;;
esac
