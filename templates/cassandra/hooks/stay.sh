#!/bin/sh
# Runs after each start. After an interrupted decommissioning (hooks/leave.sh), the server can only stay if it is still in the ring.
[ -e "$SDTD_DATA/leaving" ] || exit 0
# Poll, since the server may still be starting.
for _ in $(seq 60); do
    if sh "${0%/*}/state.sh" >/dev/null; then
        rm -f "$SDTD_DATA/leaving"
        exit 0
    fi
    sleep 5
done
echo "it began to leave, and is not back in the ring after 5 minutes: remove it first (\`sdtd scale\`), and then add it again"
exit 1
