# Prints the TCP ports of an address that accept a connection within a second.
use strict;
use Socket qw(:all);

my $family = $ARGV[0] =~ /:/ ? AF_INET6 : AF_INET;
my $address = inet_pton($family, $ARGV[0]);
for my $port (1 .. 65535) {
    socket my $socket, $family, SOCK_STREAM, 0 or die $!;
    setsockopt $socket, SOL_SOCKET, SO_SNDTIMEO, pack 'l!l!', 1, 0;
    my $target = $family == AF_INET ? pack_sockaddr_in($port, $address) : pack_sockaddr_in6($port, $address);
    print "$port\n" if connect $socket, $target;
}
