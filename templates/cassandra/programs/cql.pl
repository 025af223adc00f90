#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Runs CQL statements for the hooks, and prints the rows:
#   cql.pl "HOST HOST…" CONSISTENCY STATEMENT…
# It uses the first host that responds, at the port $SDTD_PORT_CQL. A client in Java would need seconds to start.
# The protocol: doc/native_protocol_v4.spec in Cassandra's sources.
use strict;
use warnings;
use IO::Socket::INET;

my %consistency_code = (ONE => 1, QUORUM => 4);
my ($hosts, $consistency, @statements) = @ARGV;
my ($server, $needs_login);

sub read_bytes {
    my ($length) = @_;
    my $count = read $server, my ($bytes), $length;
    defined $count && $count == $length or die "the connection was closed\n";
    return $bytes;
}

# Sends a request, and returns the body of the response.
sub request {
    my ($opcode, $body) = @_;
    print {$server} pack 'C C n C N/a*', 4, 0, 0, $opcode, $body;
    my (undef, $flags, undef, $response_opcode, $length) = unpack 'C C n C N', read_bytes(9);
    my $response = read_bytes($length);
    $response = (unpack 'n/(n/a) a*', $response)[-1] if $flags & 8;    # skip the warnings
    die +(unpack 'N n/a', $response)[1], "\n" if $response_opcode == 0;    # ERROR
    $needs_login = 1 if $response_opcode == 3;    # AUTHENTICATE
    return $response;
}

# Runs a statement. Returns its rows with tabs between the columns, which must all be of type text.
sub query {
    my ($statement, $level) = @_;
    alarm 30;
    my ($kind, $result) = unpack 'N a*', request(7, pack 'N/a* n C', $statement, $consistency_code{$level // 'ONE'}, 0);
    return if $kind != 2;

    my @lines;
    my (undef, $columns, undef, undef, $rest) = unpack 'N N n/a n/a a*', $result;
    (undef, undef, $rest) = unpack 'n/a n a*', $rest for 1 .. $columns;    # their names and types
    (my $rows, $rest) = unpack 'N a*', $rest;
    for (1 .. $rows) {
        my @values;
        for (1 .. $columns) {
            my $length = unpack 'l>', substr $rest, 0, 4, '';
            push @values, $length < 0 ? '' : substr $rest, 0, $length, '';
        }
        push @lines, join "\t", @values;
    }
    return @lines;
}

sub literal { return "'" . $_[0] =~ s/'/''/gr . "'" }

sub connect_as {
    my ($host, $user, $password) = @_;
    alarm 10;
    $needs_login = 0;
    $server = IO::Socket::INET->new(PeerAddr => $host, PeerPort => $ENV{SDTD_PORT_CQL}, Timeout => 5) or die "$!\n";
    request(1, pack 'n (n/a*)2', 1, 'CQL_VERSION', '3.0.0');
    request(15, pack 'N/a*', "\0$user\0$password") if $needs_login;
    return 1;
}

# A new cluster has the default role `cassandra`, with a well-known password. It is replaced by `admin` here, so no server
# counts as ready while the default role still works.
sub authenticate {
    my ($host) = @_;
    open my $file, '<', $0 =~ s/[^\/]*\z/password/r or die "the password can't be read: $!\n";
    chomp(my $password = <$file>);
    if (!eval { connect_as($host, 'admin', $password) }) {
        die $@ if $@ !~ /password are incorrect/;
        connect_as($host, 'cassandra', 'cassandra');
        query('create role if not exists admin with superuser = true and login = true and password = ' . literal($password));
        connect_as($host, 'admin', $password);
    }
    return 1 if !$needs_login || !grep { /true/ } query("select json can_login from system_auth.roles where role = 'cassandra'");

    # A cluster that began with one server has one replica of the roles. Rewriting the rows copies them to the new replicas.
    my @roles = query("select json * from system_auth.roles where role = 'admin'");
    query("alter keyspace system_auth with replication = {'class': 'SimpleStrategy', 'replication_factor': 3}");
    query('insert into system_auth.roles json ' . literal($_)) for @roles;
    query("update system_auth.roles set can_login = false, is_superuser = false, salted_hash = null where role = 'cassandra'");
    return 1;
}

$SIG{ALRM} = sub { die "there is no answer\n" };
for my $host (split ' ', $hosts) {
    last if eval { authenticate($host) };
    undef $server;
}
$server or die "no server accepts clients: $hosts: $@";
for my $statement (@statements) {
    print "$_\n" for query($statement, $consistency);
}
