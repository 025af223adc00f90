#!/bin/sh
# Deletes the znodes of a removed service recursively.
exec sh "$SDTD_CONFIG/backup.sh" delete
