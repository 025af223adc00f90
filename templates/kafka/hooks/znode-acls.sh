#!/bin/sh
# Sets the ACLs of Kafka's znodes, which hold credentials and Kafka's own ACLs. In the security phase `closed`, only brokers
# may change these znodes. Before brokers return to plaintext, the znodes must be open to everyone again. Idempotent.
grep -q '^zookeeper.set.acl=' "$SDTD_CONFIG/server.properties" || exit 0
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/metadata.sh"
if [ "$SDTD_SECURITY" = closed ]; then
    set_znode_acls secure
elif [ "$SDTD_SECURITY_BEFORE" = closed ]; then
    set_znode_acls unsecure
fi
