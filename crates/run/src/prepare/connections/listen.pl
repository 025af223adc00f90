# Listens on ports of an address until stdin is closed. Prints a line for each port that was free, then `ready`.
use strict;
use warnings;
use Socket;
$| = 1;
alarm 30;
my ($address, @ports) = @ARGV;
# Before the first deploy, a host may resolve its own name to loopback, or not at all.
my $own = $address =~ /^[\d.]+$/ ? inet_aton($address) : INADDR_ANY;
my @listeners;
for my $port (@ports) {
    socket(my $listener, PF_INET, SOCK_STREAM, 0) or next;
    setsockopt($listener, SOL_SOCKET, SO_REUSEADDR, 1);
    # Behind NAT, the address that peers use is not a local one, so bind to all interfaces.
    my $bound = ($own && bind($listener, sockaddr_in($port, $own)))
        || ($!{EADDRNOTAVAIL} && bind($listener, sockaddr_in($port, INADDR_ANY)));
    next unless $bound && listen($listener, 64);
    push @listeners, $listener;
    print "listening $port\n";
}
print "ready\n";
1 while sysread(STDIN, my $input, 1024);
