#!/bin/sh
# Handles sdtd's requests about connectors.
exec sh "$SDTD_CONFIG/java.sh" -Xmx48m -XX:TieredStopAtLevel=1 ConnectorAgent
