#!/bin/sh
# Prints up to three authentication or authorization failures from the last ten minutes of the log: exit 0 if none, else 1.
# Failed authentications from 127.0.0.1 are ignored: sdtd itself tests passwords from there.
# So are the dashboard's denied Describe requests: it starts polling before the run has created its ACLs.
log=${SDTD_CONFIG%/etc/*}/var/log/${SDTD_CONFIG##*/}/$SDTD_UNIT.log
since=$(date -d "@$(($(date +%s) - 600))" '+[%Y-%m-%d %H:%M:%S')
refusals=$(tail -n 5000 "$log" | awk -v since="$since" '/^\[/ && $0 >= since' | sed -n \
    -e '/Failed authentication with [^ ]*\/127\.0\.0\.1 /d' \
    -e '/User:CN=dashboard is Denied operation = D[Ee][Ss]/d' \
    -e 's/.*Failed authentication with [^ ]*\/\([^ ]*\) .*invalid credentials.*/\1 has a wrong name or password/p' \
    -e 's/.*Failed authentication with [^ ]*\/\([^ ]*\) .*SSL handshake failed.*/\1 fails at TLS (plaintext, another authority, or a wrong clock)/p' \
    -e 's/.*Principal = User:\([^ ]*\) is Denied operation = \([^ ]*\) from host = \([^ ]*\) on resource = \([^:]*\):[A-Z]*:\([^ ]*\) .*/\1 at \3 may not \2 \4 \5/p' |
    sort -u | awk 'NR <= 3 { printf "%s%s", (NR > 1 ? "; " : ""), $0 } END { if (NR > 3) printf "; and %d more", NR - 3 }')
if [ -n "$refusals" ]; then
    printf '%s\n' "$refusals"
    exit 1
fi
