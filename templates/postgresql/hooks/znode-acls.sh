#!/bin/sh
# Sets the ACLs of Patroni's znodes. In the security phase `closed`, only the database servers may access them. Before the
# servers return to plaintext, the znodes must be open to everyone again. Idempotent.
if [ "$SDTD_SECURITY" = closed ] || [ "$SDTD_SECURITY_BEFORE" = closed ]; then
    exec /usr/bin/python3 "$SDTD_CONFIG/control.py" set-acls
fi
