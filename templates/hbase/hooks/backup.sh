#!/bin/sh
# Dumps, restores or counts the users' tables, for `sdtd backup` and `sdtd restore`.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/tools/run.sh"
# Java comes without a compiler to many hosts.
if [ -z "$(find "$DATA/tools/Backup.class" -newer "$CONF/Backup.java" 2>/dev/null)" ]; then
    mkdir -p "$DATA/tools"
    run org.eclipse.jdt.internal.compiler.batch.Main -11 -proc:none -nowarn -d "$DATA/tools" "$CONF/Backup.java" </dev/null >&2 || exit 2
fi
run Backup "$1"
