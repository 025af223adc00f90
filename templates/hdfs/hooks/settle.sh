#!/bin/sh
# Waits after a restart until all blocks have their replicas again. A file that was open loses the replica on this DataNode, and
# may be left with one. A copy to here fails until a block report has removed the stale replica, and the NameNode retries after a minute or two.
ask() { perl "$SDTD_CONFIG/datanode/http-get.pl" "$1" "/jmx?qry=Hadoop:service=$2" 2>/dev/null; }
namenodes=$(sed -n 's|.*<name>dfs.namenode.http-address[^<]*</name><value>\(.*\)</value>.*|\1|p' "$SDTD_CONFIG/datanode/hdfs-site.xml")
began=$(date +%s)
has() { printf '%s\n' "$state" | grep -q "$1"; }
has_waited() { [ $(($(date +%s) - began)) -ge "$1" ]; }

has_all_possible_replicas() {
    has '"PendingReplicationBlocks" : 0,' || return
    has '"UnderReplicatedBlocks" : 0,' && return
    has '"NumLiveDataNodes" : 1,' && return
    # A file can ask for more replicas than there are live DataNodes. Two must then do.
    has '"NumDeadDataNodes" : [1-9]' || has_waited 300 || return
    ask "$namenode" NameNode,name=FSNamesystem | grep -q '"HighestPriorityLowRedundancyReplicatedBlocks" : 0,'
}

is_settled() {
    cause="this DataNode has not registered with a NameNode"
    ask "$SDTD_ADDRESS:$SDTD_PORT_BLOCKS_HTTP" DataNode,name=DataNodeInfo | grep -q RUNNING || return
    cause="no NameNode is active"
    for namenode in $namenodes; do
        ask "$namenode" NameNode,name=NameNodeStatus | grep -q '"State" : "active"' || continue
        cause="blocks still lack replicas; \`hdfs fsck /\` names their files, and \`hdfs dfsadmin -report\` shows whether a disk is full"
        state=$(ask "$namenode" NameNode,name=FSNamesystemState)
        has_all_possible_replicas
        return
    done
    return 1
}

until is_settled; do
    if has_waited 840; then
        echo "$cause" >&2
        exit 1
    fi
    sleep 2
done
