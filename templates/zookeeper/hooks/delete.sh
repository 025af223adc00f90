#!/bin/sh
# Deletes the nodes of a removed service, with all below them.
exec sh "$SDTD_CONFIG/backup.sh" delete
