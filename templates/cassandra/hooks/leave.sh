#!/bin/sh
# Hands the server's data over to the others, and takes it out of the ring. That can take hours. It only begins if all
# servers are up, and enough of them stay for the replicas of each keyspace.
cql() { perl "$SDTD_CONFIG/cql.pl" "$@"; }
hooks=${0%/*}

# Whether none of the others knows the server any more.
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
    short=$(printf '%s\n' "$keyspaces" | awk -v staying="$staying" '$2 > staying { print $1 " has " $2 " replicas"; exit }')
    if [ -n "$short" ]; then
        echo "only $staying servers would remain, but the keyspace $short: keep more servers, or give it fewer replicas first"
        exit 1
    fi
fi
: >"$SDTD_DATA/leaving" && sync "$SDTD_DATA" || exit 1
until has_left; do
    # It returns at once if an earlier run began it.
    sh "$SDTD_CONFIG/nodetool.sh" decommission || exit 1
    sleep 2
done
