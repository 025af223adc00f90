#!/bin/sh
# Prepares the first start of a server. The seeds of a new cluster start together, since there are no data to stream. Every
# other server bootstraps, which only one server may do at a time. So each waits until the earlier members accept clients.
cql() { perl "$SDTD_CONFIG/cql.pl" "$@"; }
accepts_clients() { cql "$1" ONE "select bootstrapped from system.local" >/dev/null 2>&1; }
accepts_servers() { perl "$SDTD_CONFIG/is-listening.pl" "$1" "$SDTD_PORT_PEER"; }
address_of() { getent ahostsv4 "$1" | awk '{ print $1; exit }'; }

# Prints a seed's 16 tokens (`num_tokens`). The seeds take turns, at equal distances on Murmur3's ring of 2^64 tokens.
print_tokens() { # POSITION (from 1), SEED_COUNT
    stride=$((1 << 60))
    half_gap=$((stride / (2 * $2)))
    for index in $(seq -8 7); do
        echo $((index * stride + (2 * $1 - 1) * half_gap))
    done | paste -s -d , -
}

seeds=$(sed -n 's/^seeds=//p' "$SDTD_CONFIG/seeds.properties" | tr ',' '\n')
position=$(echo "$seeds" | grep -nxF -e "$SDTD_ADDRESS:$SDTD_PORT_PEER" | cut -d : -f 1)
if [ -n "$position" ] && [ -z "$SDTD_JOINS" ]; then
    # Cassandra's token allocator is deterministic: two seeds that see the same ring would choose the same tokens.
    print_tokens "$position" "$(echo "$seeds" | grep -c .)" >"$SDTD_DATA/initial-tokens" &&
        sync "$SDTD_DATA/initial-tokens" "$SDTD_DATA"
    exit
fi
# A single server has no peer to bootstrap from, so it starts empty if it lost its data.
[ -n "$SDTD_PEERS" ] || exit 0

read -r earlier <"$SDTD_CONFIG/earlier-members"
for member in $earlier; do
    # Bootstrapping can take hours. Meanwhile the member accepts connections from other servers, but not from clients.
    failed=0
    until accepts_clients "$member"; do
        if accepts_servers "$member"; then failed=0; else failed=$((failed + 1)); fi
        [ $failed -lt 60 ] || { echo "it can't join, since the server on $member does not start"; exit 1; }
        sleep 5
    done
done

# A server that lost its data, or whose host was replaced, still has its tokens in the ring. Find its old address: the only
# address in the ring that belongs to no other member and has no running server.
members=$(for member in $SDTD_PEERS; do address_of "$member"; done)
ring=$(cql "$SDTD_PEERS" ONE "select json peer from system.peers_v2") || exit 1
lost=
for address in $(printf '%s\n' "$ring" | sed 's/.*"\([^"]*\)"}$/\1/'); do
    if printf '%s\n' "$members" | grep -qxF -e "$address" || accepts_clients "$address"; then
        continue
    fi
    lost=$address
    if [ "$lost" = "$(address_of "$SDTD_ADDRESS")" ]; then break; fi
done
echo "$lost" >"$SDTD_DATA/joined"
