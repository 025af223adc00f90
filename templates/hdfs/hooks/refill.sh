#!/bin/sh
# Recreates the VERSION file of a JournalNode that lost its data, so that it accepts new edits of the namespace. It syncs
# the older edits from the other JournalNodes by itself. The shared edits are never reformatted.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/journalnode/refill.sh"
current=$DATA/$JOURNAL/current
if [ -s "$current/VERSION" ] || [ -z "$SDTD_JOINS" ]; then
    # This JournalNode is formatted, or the first NameNode is about to format all JournalNodes.
    exit 0
fi
# Fetch the namespace's VERSION file from any NameNode, by bootstrapping a standby into the scratch directory $SCRATCH_DIR.
for namenode_id in $NAMES; do
    rm -rf "$SCRATCH_DIR"
    if bootstrap_standby_as "$namenode_id" && [ -s "$SCRATCH_DIR/current/VERSION" ]; then break; fi
done
[ -s "$SCRATCH_DIR/current/VERSION" ] || { echo "no NameNode tells what the name space is"; exit 1; }
mkdir -p "$current/paxos" && chmod 700 "$DATA/$JOURNAL" || exit 1
# Write VERSION last and atomically, since it marks the directory as formatted.
sed -e 's/^storageType=.*/storageType=JOURNAL_NODE/' -e '/^blockpoolID=/d' "$SCRATCH_DIR/current/VERSION" >"$current/VERSION.new" &&
    sync "$current/VERSION.new" && mv "$current/VERSION.new" "$current/VERSION" || exit 1
rm -rf "$SCRATCH_DIR"
echo "it belongs to the name space again"
