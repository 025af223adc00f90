# Connects to all ADDRESS:PORT arguments concurrently. Prints `open`, `refused` or `dropped` for each that resolves.
use strict;
use warnings;
use Errno;
use Socket qw(:DEFAULT SOCK_NONBLOCK);
alarm 20;
my (%pending, %ips);
sub print_result {
    my ($error, $target) = @_;
    local $! = $error;
    my $result = $error == 0 ? 'open' : $!{ETIMEDOUT} ? 'dropped' : 'refused';
    print "$result $target\n";
}
for my $target (@ARGV) {
    my ($address, $port) = $target =~ /^(.+):(\d+)$/ or next;
    # A lookup that fails takes seconds, so each name is tried once.
    my $ip = $ips{$address} //= inet_aton($address) // '' or next;
    socket(my $socket, PF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0) or next;
    if (connect($socket, sockaddr_in($port, $ip))) { print_result(0, $target) }
    elsif ($!{EINPROGRESS}) { $pending{fileno $socket} = [$socket, $target] }
    else { print_result($! + 0, $target) }
}
# Wait long enough for two retransmissions of the SYN, after one and three seconds.
my $end = time + 5;
while (%pending && time < $end) {
    my $wanted = '';
    vec($wanted, $_, 1) = 1 for keys %pending;
    select(undef, my $ready = $wanted, undef, 0.5) > 0 or next;
    for my $number (grep { vec($ready, $_, 1) } keys %pending) {
        my ($socket, $target) = @{ delete $pending{$number} };
        print_result(unpack('i', getsockopt($socket, SOL_SOCKET, SO_ERROR)), $target);
    }
}
print "dropped $_->[1]\n" for values %pending;
