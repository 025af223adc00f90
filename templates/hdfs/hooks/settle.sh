#!/bin/sh
# Waits after a restart until all blocks have their replicas again. A file that was open loses the replica on this DataNode, and
# may be left with one. Its first copy to here fails while the stale replica exists, and the NameNode retries after one or two minutes.
# This never fails: the gate of the next restart guards the data, and a dead DataNode leaves nothing to wait for.
ask() { perl "$SDTD_CONFIG/datanode/http-get.pl" "$1" "/jmx?qry=Hadoop:service=$2" 2>/dev/null; }
namenodes=$(sed -n 's|.*<name>dfs.namenode.http-address[^<]*</name><value>\(.*\)</value>.*|\1|p' "$SDTD_CONFIG/datanode/hdfs-site.xml")
has() { printf '%s\n' "$state" | grep -q "$1"; }

is_settled() {
    ask "$SDTD_ADDRESS:$SDTD_PORT_BLOCKS_HTTP" DataNode,name=DataNodeInfo | grep -q RUNNING || return 1
    for namenode in $namenodes; do
        ask "$namenode" NameNode,name=NameNodeStatus | grep -q '"State" : "active"' || continue
        state=$(ask "$namenode" NameNode,name=FSNamesystemState)
        has '"NumDeadDataNodes" : [1-9]' || { has '"UnderReplicatedBlocks" : 0,' && has '"PendingReplicationBlocks" : 0,'; }
        return
    done
}

deadline=$(($(date +%s) + 180))
until is_settled || [ "$(date +%s)" -ge "$deadline" ]; do sleep 2; done
