#!/bin/sh
# In the phase `closed` only brokers may change their data in ZooKeeper, which include logins and permissions.
# Before brokers return to plaintext, everyone must be allowed again. May run again.
grep -q '^zookeeper.set.acl=' "$SDTD_CONFIG/server.properties" || exit 0
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/metadata.sh"
if [ "$SDTD_SECURITY" = closed ]; then
    set_znode_acls secure
elif [ "$SDTD_SECURITY_BEFORE" = closed ]; then
    set_znode_acls unsecure
fi
