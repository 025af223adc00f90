#!/bin/sh
# Lists the files with a block that only the DataNodes in $SDTD_LOST have. If that is empty, lists the files with one replica.
exec sh "$SDTD_CONFIG/java.sh" SoleCopies
