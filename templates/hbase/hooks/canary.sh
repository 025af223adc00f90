#!/bin/sh
# Checks that regions serve reads and accept writes, with HBase's CanaryTool. That tool creates its own table if it is missing.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
output=$(run org.apache.hadoop.hbase.tool.CanaryTool -writeSniffing -t 120000 -f true 2>&1)
code=$?
if [ $code = 0 ]; then
    echo "regions of all tables read and written"
else
    printf '%s\n' "$output" | grep -v '^[[:space:]]*\(at \|\.\.\. \)' | tail -n 1
    exit 1
fi
