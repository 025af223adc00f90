#!/bin/sh
# Prints the JMX bean FSNamesystemState of the other host's NameNode; nothing if that NameNode does not respond.
# The file may be older than the peer's address, but all NameNodes have the same port.
port=$(sed -n 's|.*<name>dfs.namenode.http-address.*:\([0-9]*\)</value>.*|\1|p' "$SDTD_CONFIG/namenode/hdfs-site.xml" | head -n 1)
perl "$SDTD_CONFIG/namenode/http-get.pl" "$SDTD_PEERS:$port" '/jmx?qry=Hadoop:service=NameNode,name=FSNamesystemState'
