#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Prints the body of the first response with status 200, or fails:
#   http-get.pl "HOST:PORT HOST:PORT…" PATH
# Hosts may lack curl, and a client in Java would need seconds to start.
use strict;
use warnings;
use IO::Socket::INET;

my ($addresses, $path) = @ARGV;
$SIG{ALRM} = sub { die };
for my $address (split ' ', $addresses) {
    alarm 4;
    my $body = eval {
        my $socket = IO::Socket::INET->new($address) or die;
        print $socket "GET $path HTTP/1.0\r\nHost: $address\r\n\r\n";
        local $/;
        <$socket> =~ /^\S+ 200.*?\r\n\r\n(.*)/s ? $1 : undef;
    };
    alarm 0;
    next unless defined $body;
    print "$body\n";
    exit 0;
}
exit 1;
