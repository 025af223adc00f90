#!/bin/sh
# Names the files with a block that no DataNode but those in $SDTD_LOST has, or, without any, those with one replica.
exec sh "$SDTD_CONFIG/java.sh" SoleCopies
