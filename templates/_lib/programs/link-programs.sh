#!/bin/sh
# Compiles the programs beside this file, and points a symlink at their classes: link-programs.sh LINK
link=$1
# shellcheck source=/dev/null # rendered beside it
SDTD_INSTANCE=starting . "${0%/*}/run.sh"
classes=$(compile_java "$JARS/*" "$TMP" "$TOOLS"/*.java) && ln -sfn "$classes" "$link"
