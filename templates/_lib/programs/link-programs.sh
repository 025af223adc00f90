#!/bin/sh
# Compiles the programs beside this file, points a symlink at their classes, and writes their checksums to LINK.sha256:
#   link-programs.sh LINK
link=$1
# shellcheck source=/dev/null # rendered beside it
SDTD_INSTANCE=starting . "${0%/*}/run.sh"
classes=$(compile_java "$JARS/*" "$TMP" "$TOOLS"/*.java) && ln -sfn "$classes" "$link" && sha256sum "$TOOLS"/*.java >"$link.sha256"
