#!/bin/sh
# Flushes the server's memtables and closes its connections. An unresponsive server is stopped undrained, which is safe:
# the unflushed writes are in its commit log.
timeout 300 sh "$SDTD_CONFIG/nodetool.sh" drain || echo "it did not answer, and is stopped without being drained"
