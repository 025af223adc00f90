#!/bin/sh
# Whether all blocks of a decommissioning DataNode have enough replicas elsewhere: exit 0 yes, 1 not yet. The status
# "Decommissioned" is no proof: the NameNodes give it to a dead DataNode immediately, even if that has a block's only replica.
own_hostname=$(sed -n 's:.*<name>dfs.datanode.hostname</name><value>\(.*\)</value>.*:\1:p' "$SDTD_CONFIG/datanode/hdfs-site.xml")
report=$(sh "$SDTD_CONFIG/client/run.sh" hdfs dfsadmin -report 2>&1) || { printf '%s\n' "$report" | tail -n 1; exit 1; }
not_yet() { echo "$1"; exit 1; }
count() { printf '%s\n' "$report" | sed -n "s/^[[:space:]]*$1: *\([0-9][0-9]*\)\$/\1/p" | head -n 1; }
is_zero() { [ "$(count "$1")" = 0 ]; }
low_redundancy='Low redundancy blocks with highest priority to recover'
has_all_blocks() { is_zero 'Missing blocks' && is_zero 'Missing blocks (with replication factor 1)'; }

if printf '%s\n' "$report" | grep -q '^Safe mode is ON'; then
    not_yet "the NameNode is in its safe mode, and does not know where all blocks are: \`hdfs dfsadmin -safemode get\`"
fi
state=$(printf '%s\n' "$report" | awk -v hostname="$own_hostname" -v port=":$SDTD_PORT_BLOCKS" '
    /^Live datanodes/ { liveness = "live" }
    /^Dead datanodes/ { liveness = "dead" }
    $1 == "Name:" { node_port = $2; sub(/^.*:/, ":", node_port); is_own = node_port == port }
    $1 == "Hostname:" { is_own = is_own && $2 == hostname }
    is_own && /^Decommission Status/ { sub(/.*: */, ""); print liveness, $0; exit }')
case $state in
    "live Decommissioned") summary="all of it is on the others" ;;
    "dead Decommissioned") summary="it is dead, and nothing of it is missed" ;;
    "") summary="the NameNode does not know it, and misses nothing" ;;
    *Normal) not_yet "the NameNode does not have it leave yet" ;;
    *) not_yet "${state#* }: blocks to be copied: $(count 'Under replicated blocks')" ;;
esac
# While the DataNode is down, the blocks whose only replica it has are reported as missing.
if [ "$state" != "live Decommissioned" ] && ! has_all_blocks; then
    not_yet "it may hold what is missed (blocks: $(count 'Missing blocks')): start it and let it copy, or see \`hdfs fsck / -list-corruptfileblocks\`"
fi
# A DataNode that was decommissioned while it was dead, and then came back, has blocks that were never re-replicated.
if ! is_zero "$low_redundancy"; then
    not_yet "blocks of which there is one copy at most besides those on DataNodes that leave: $(count "$low_redundancy")"
fi
echo "$summary"
