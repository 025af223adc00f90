#!/bin/sh
# Names up to three refusals of clients in the last ten minutes of the log: exit 0 if there are none, else 1.
# Failed logins from 127.0.0.1 are left out: sdtd itself tries passwords there.
# So is the dashboard: it looks before the end of the run that gives it its permissions.
log=${SDTD_CONFIG%/etc/*}/var/log/${SDTD_CONFIG##*/}/$SDTD_UNIT.log
since=$(date -d "@$(($(date +%s) - 600))" '+[%Y-%m-%d %H:%M:%S')
refusals=$(tail -n 5000 "$log" | awk -v since="$since" '/^\[/ && $0 >= since' | sed -n \
    -e '/Failed authentication with [^ ]*\/127\.0\.0\.1 /d' \
    -e '/User:CN=dashboard is Denied operation = D[Ee][Ss]/d' \
    -e 's/.*Failed authentication with [^ ]*\/\([^ ]*\) .*invalid credentials.*/\1 has a wrong name or password/p' \
    -e 's/.*Failed authentication with [^ ]*\/\([^ ]*\) .*SSL handshake failed.*/\1 fails at TLS (plaintext, another authority, or a wrong clock)/p' \
    -e 's/.*Principal = User:\([^ ]*\) is Denied operation = \([^ ]*\) from host = \([^ ]*\) on resource = \([^:]*\):[A-Z]*:\([^ ]*\) .*/\1 at \3 may not \2 \4 \5/p' |
    sort -u | awk 'NR <= 3 { printf "%s%s", (NR > 1 ? "; " : ""), $0 } END { if (NR > 3) printf "; and %d more", NR - 3 }')
[ -z "$refusals" ] || { printf '%s\n' "$refusals"; exit 1; }
