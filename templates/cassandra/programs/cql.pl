#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Runs CQL statements for the hooks, and prints the rows:
#   cql.pl "HOST HOST…" CONSISTENCY STATEMENT…
# It asks the first host that answers, at the port $SDTD_PORT_CQL. A client in Java would need seconds to start.
# The protocol: doc/native_protocol_v4.spec in Cassandra's sources.
use strict;
use warnings;
use IO::Socket::INET;

my %consistency_code = (ONE => 1, QUORUM => 4);
my ($hosts, $consistency, @statements) = @ARGV;
my $server;

sub read_bytes {
    my ($length) = @_;
    my $count = read $server, my ($bytes), $length;
    defined $count && $count == $length or die "the connection was closed\n";
    return $bytes;
}

# Sends a request, and returns the body of the answer.
sub request {
    my ($opcode, $body) = @_;
    print {$server} pack 'C C n C N/a*', 4, 0, 0, $opcode, $body;
    my (undef, $flags, undef, $answer_opcode, $length) = unpack 'C C n C N', read_bytes(9);
    my $answer = read_bytes($length);
    $answer = (unpack 'n/(n/a) a*', $answer)[-1] if $flags & 8;    # without the warnings
    die +(unpack 'N n/a', $answer)[1], "\n" if $answer_opcode == 0;
    die "it requires a login\n" if $answer_opcode == 3;
    return $answer;
}

# Prints rows of texts, with tabs between the columns.
sub print_rows {
    my (undef, $columns, undef, undef, $rest) = unpack 'N N n/a n/a a*', shift;
    (undef, undef, $rest) = unpack 'n/a n a*', $rest for 1 .. $columns;    # their names and types
    (my $rows, $rest) = unpack 'N a*', $rest;
    for (1 .. $rows) {
        my @values;
        for (1 .. $columns) {
            my $length = unpack 'l>', substr $rest, 0, 4, '';
            push @values, $length < 0 ? '' : substr $rest, 0, $length, '';
        }
        print join("\t", @values), "\n";
    }
}

$SIG{ALRM} = sub { die "there is no answer\n" };
for my $host (split ' ', $hosts) {
    last if eval {
        alarm 10;
        $server = IO::Socket::INET->new(PeerAddr => $host, PeerPort => $ENV{SDTD_PORT_CQL}, Timeout => 5) or die;
        request(1, pack 'n (n/a*)2', 1, 'CQL_VERSION', '3.0.0');
        1;
    };
    undef $server;
}
$server or die "no server accepts clients: $hosts\n";
for my $statement (@statements) {
    alarm 30;
    my ($kind, $result) = unpack 'N a*', request(7, pack 'N/a* n C', $statement, $consistency_code{$consistency}, 0);
    print_rows($result) if $kind == 2;
}
