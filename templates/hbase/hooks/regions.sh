#!/bin/sh
# Checks that all regions are served: exit 0 yes, 1 no.

# The master counts a dead server as live until its session in ZooKeeper expires. Its regions are in no transition meanwhile.
# shellcheck disable=SC2016 # the variables are Perl's
dead=$(perl "$SDTD_CONFIG/tools/http-get.pl" "$SDTD_ADDRESS:$SDTD_PORT_MASTER_HTTP" '/jmx?get=Hadoop:service=HBase,name=Master,sub=Server::tag.liveRegionServers' |
    perl -MIO::Socket::INET -ne 'while (/([\w.-]+),(\d+),\d{13}/g) {
        my $host = $1;
        IO::Socket::INET->new(PeerAddr => $host, PeerPort => $2, Timeout => 2) or print $host and exit;
    }')
if [ -n "$dead" ]; then
    echo "the region server on $dead is gone. Clients wait for its regions until the master notices that, within about two minutes," \
        "and for all tables if it has hbase:meta"
    exit 1
fi

# A move takes about a second.
# The master's own `ritCountOverThreshold` can't tell: each attempt to open a region resets its age.
for _ in 1 2 3 4 5 6 7; do
    metrics=$(perl "$SDTD_CONFIG/tools/http-get.pl" "$SDTD_ADDRESS:$SDTD_PORT_MASTER_HTTP" '/jmx?qry=Hadoop:service=HBase,name=Master,sub=AssignmentManager') ||
        { echo "the master does not answer"; exit 1; }
    # A backup master has no such count.
    printf '%s\n' "$metrics" | grep -q '"ritCount" *: *[1-9]' || exit 0
    sleep 1
done
echo "regions are in transition, so their rows can't be read. If that lasts, \`sdtd logs --only hbase\` says why they do not open;" \
    "a usual cause are missing blocks in HDFS. \`sdtd restore --only hbase --from FOLDER --replace\` replaces damaged tables"
exit 1
