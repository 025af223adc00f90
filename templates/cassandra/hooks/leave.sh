#!/bin/sh
# Decommissions the server: streams its data to the other servers, which can take hours, and removes it from the ring.
# Refuses to begin unless all servers are up, and enough of them remain for the replication factor of each keyspace.
cql() { perl "$SDTD_CONFIG/cql.pl" "$@"; }
hooks=${0%/*}

# Whether no other server lists this server as a peer any more.
has_left() {
    for peer in $SDTD_PEERS; do
        known=$(cql "$peer" ONE "select json peer from system.peers_v2 where peer = '$SDTD_ADDRESS'") || return 1
        [ -z "$known" ] || return 1
    done
}

if sh "$hooks/state.sh" >/dev/null; then
    sh "$hooks/all-up.sh" || exit 1
    staying=$(cql "$SDTD_ADDRESS" ONE "select json peer from system.peers_v2" | grep -c .)
    keyspaces=$(sh "$hooks/replicas.sh") || exit 1
    first_too_large=$(printf '%s\n' "$keyspaces" | awk -v staying="$staying" '$2 > staying { print $1 " has " $2 " replicas"; exit }')
    if [ -n "$first_too_large" ]; then
        echo "only $staying servers would remain, but the keyspace $first_too_large: keep more servers, or give it fewer replicas first"
        exit 1
    fi
fi
: >"$SDTD_DATA/leaving" && sync "$SDTD_DATA" || exit 1
until has_left; do
    # `nodetool decommission` returns immediately if an earlier run has begun the decommissioning.
    sh "$SDTD_CONFIG/nodetool.sh" decommission || exit 1
    sleep 2
done
