#!/bin/sh
# Checks for corrupt SSTables, token collisions and broken indexes: exit 0 if there are none, 2 if there are, 1 if the server
# can't be queried, or can't reach the others.

corrupt=$(sh "$SDTD_CONFIG/corrupt-sstables.sh" | head -n 1)
if [ -n "$corrupt" ]; then
    table=$(printf '%s\n' "$corrupt" | sed 's:.*/\([^/]*\)/\([^/]*\)-[0-9a-f]*/[^/]*$:\1.\2:')
    echo "an SSTable of $table is corrupt: $corrupt. \`sdtd deploy --reinitialize $SDTD_INSTANCE\` copies this server's data" \
        "from the other replicas. Without any, \`sdtd restore --from BACKUPS --only $table --replace\` replaces the table" \
        "(for a view or an index, name its table)"
    exit 2
fi

# A backup reads all files, and the server may never meet the damaged one. The backup keeps such a table's files in a snapshot,
# and the damage lasts as long as the table still has one of them.
for kept in "$SDTD_DATA"/data/*/*/snapshots/sdtd-damaged/*-Data.db; do
    folder=${kept%/snapshots/*}
    [ -e "$folder/${kept##*/}" ] || continue
    table=$(printf '%s\n' "$folder" | sed 's:.*/\([^/]*\)/\([^/]*\)-[0-9a-f]*$:\1.\2:')
    echo "a backup has found a corrupt SSTable of $table. \`sdtd deploy --reinitialize $SDTD_INSTANCE\` copies this server's" \
        "data from the other replicas. Without any, \`sdtd restore --from BACKUPS --only $table --replace\` replaces the table"
    exit 2
done

# Of two servers with the same tokens, the one that started last owns them. The other stays NORMAL, but is no replica.
tokens=$(perl "$SDTD_CONFIG/cql.pl" "$SDTD_ADDRESS" ONE \
    "select json tokens from system.local" "select json peer, tokens from system.peers_v2") || exit 1
owner=$(printf '%s\n' "$tokens" | awk -F '"' '
    NR == 1 { for (i = 4; i < NF; i += 2) own[$i] = 1; next }
    { for (i = 8; i < NF; i += 2) if ($i in own) { print $4; exit } }')
# A server that this one has replaced has the same tokens too, but no longer runs.
if [ -n "$owner" ] && perl "$SDTD_CONFIG/is-listening.pl" "$owner" "$SDTD_PORT_PEER"; then
    echo "this server has the same tokens as $owner, so only one of the two gets rows." \
        "To repair that, see \"If two servers have the same tokens\" in docs/services/cassandra.md"
    exit 2
fi

indexes=$(perl "$SDTD_CONFIG/cql.pl" "$SDTD_ADDRESS" ONE \
    "select json keyspace_name, table_name, index_name, is_building, is_queryable from system_views.sai_column_indexes") || exit 1
broken=$(printf '%s\n' "$indexes" | awk -F '"' '/"is_building": false, "is_queryable": false/ { print $4, $8, $12; exit }')
if [ -n "$broken" ]; then
    echo "the index ${broken##* } is not queryable: \`nodetool rebuild_index $broken\` builds it again"
    exit 2
fi

# A server that is cut off from the others stays NORMAL. quorum.sh has created the table, unless no deploy was verified yet.
if [ -n "$SDTD_PEERS" ]; then
    error=$(perl "$SDTD_CONFIG/cql.pl" "$SDTD_ADDRESS" QUORUM "select process from sdtd_check.writes where host = '$SDTD_ADDRESS'" 2>&1)
    case $error in *'Cannot achieve consistency'* | *'timed out'*)
        echo "it reaches too few of the other servers for a query with QUORUM: $error"
        exit 1
    esac
fi
