#!/bin/sh
# Formats the log directories for KRaft. After an interruption, only the unformatted directories are formatted.
exec sh "$SDTD_CONFIG/$SDTD_UNIT-format.sh"
