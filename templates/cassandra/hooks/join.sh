#!/bin/sh
# Prepares the first start of a server. The seeds of a new cluster start together, and none has data to give. Every other
# server copies its share of the data when it starts, and only one at a time may do so: each waits for those before it.
cql() { perl "$SDTD_CONFIG/cql.pl" "$@"; }
accepts_clients() { cql "$1" ONE "select bootstrapped from system.local" >/dev/null 2>&1; }
accepts_servers() { perl "$SDTD_CONFIG/is-listening.pl" "$1" "$SDTD_PORT_PEER"; }
address_of() { getent ahostsv4 "$1" | awk '{ print $1; exit }'; }

seeds=$(sed -n 's/^seeds=//p' "$SDTD_CONFIG/seeds.properties")
case ,$seeds, in
    *",$SDTD_ADDRESS:$SDTD_PORT_PEER,"*) [ -n "$SDTD_JOINS" ] || exit 0 ;;
esac
# A single server that lost its data starts anew.
[ -n "$SDTD_PEERS" ] || exit 0

read -r earlier <"$SDTD_CONFIG/earlier-members"
for member in $earlier; do
    # While it copies its data, which can take hours, it accepts other servers but no clients.
    failed=0
    until accepts_clients "$member"; do
        if accepts_servers "$member"; then failed=0; else failed=$((failed + 1)); fi
        [ $failed -lt 60 ] || { echo "it can't join, since the server on $member does not start"; exit 1; }
        sleep 5
    done
done

# A server that lost its data, or whose host was replaced, still has its place in the ring. It is the only address that
# belongs to no other member, and where no server runs.
members=$(for member in $SDTD_PEERS; do address_of "$member"; done)
ring=$(cql "$SDTD_PEERS" ONE "select json peer from system.peers_v2") || exit 1
lost=
for address in $(printf '%s\n' "$ring" | sed 's/.*"\([^"]*\)"}$/\1/'); do
    printf '%s\n' "$members" | grep -qxF -e "$address" && continue
    accepts_clients "$address" && continue
    lost=$address
    [ "$lost" != "$(address_of "$SDTD_ADDRESS")" ] || break
done
echo "$lost" >"$SDTD_DATA/joined"
