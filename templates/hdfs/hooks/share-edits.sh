#!/bin/sh
# Formats the new JournalNodes with the edit log of a NameNode that was single so far.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/namenode/format.sh"
# A resumed run has started the second NameNode already.
[ -n "$FIRST" ] || exit 0

# No NameNode becomes active before this hook is done, so what an interrupted attempt has left can be overwritten.
if [ -n "$SDTD_RESUMED" ]; then set -- -force; else set -- -nonInteractive; fi
namenode -initializeSharedEdits "$@"
