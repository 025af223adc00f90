#!/bin/sh
# Runs after each start. A server that began to leave (hooks/leave.sh) can only stay if it is still a member of the ring.
[ -e "$SDTD_DATA/leaving" ] || exit 0
# It may have started only a moment ago.
for _ in $(seq 60); do
    if sh "${0%/*}/state.sh" >/dev/null; then
        rm -f "$SDTD_DATA/leaving"
        exit 0
    fi
    sleep 5
done
echo "it began to leave, and is not back in the ring after 5 minutes: remove it first (\`sdtd scale\`), and then add it again"
exit 1
