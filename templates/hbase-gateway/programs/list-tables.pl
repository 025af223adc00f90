#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Asks the Thrift server for HBase's tables, and prints their number:
#   list-tables.pl HOST PORT
# A client in Java would need seconds to start. The protocol: doc/specs/thrift-binary-protocol.md in Thrift's sources.
use strict;
use warnings;
use IO::Socket::INET;

my ($CALL, $REPLY, $LIST) = (0x80010001, 0x80010002, 15);
my $METHOD = 'getTableNames';

sub fail { print "$_[0]\n"; exit 1 }

$SIG{ALRM} = sub { fail 'the Thrift server gets no answer from HBase' };
alarm 8;
my $server = IO::Socket::INET->new(PeerAddr => $ARGV[0], PeerPort => $ARGV[1]) or fail "the Thrift port is closed: $!";
print {$server} pack 'N N/a* N C', $CALL, $METHOD, 1, 0;

# The header, and then field 0 of the result: a list, with the type of its elements and their number.
read $server, my $response, 20 + length $METHOD;
my ($kind, undef, undef, $type, undef, undef, $count) = unpack 'N N/a N C n C N', $response // '';
fail 'the Thrift server can not list the tables of HBase' if ($kind // 0) != $REPLY || $type != $LIST;
print "tables: $count\n";
