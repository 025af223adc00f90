#!/bin/sh
# Initializes a NameNode's storage directory: the first NameNode formats it, and the second bootstraps from the first.
# Can run again after an interruption. A directory with a complete fsimage is never formatted again.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/namenode/format.sh"
has_fsimage() { ls "$DATA"/current/fsimage_*.md5 >/dev/null 2>&1; }
if has_fsimage; then
    echo "it is formatted already"
    exit 0
fi
if [ -n "$FIRST" ] && [ -z "$SDTD_JOINS" ]; then
    # No NameNode has ever started, so an interrupted format can be overwritten, here and on the JournalNodes.
    set -- -nonInteractive
    if [ -n "$SDTD_RESUMED" ]; then set -- -force; fi
    namenode -format -clusterId "$CLUSTER_ID" "$@" && has_fsimage
    exit
fi
# Retry until the other NameNode is up: the same run starts it.
# The check of the shared edits fails while a restarted JournalNode has two unfinished segments.
# The NameNode's start reads only finished segments, and refuses a gap in them.
attempts=0
until namenode -bootstrapStandby -nonInteractive -force -skipSharedEditsCheck; do
    attempts=$((attempts + 1))
    [ $attempts -lt 20 ] || exit 1
    sleep 3
done
has_fsimage
