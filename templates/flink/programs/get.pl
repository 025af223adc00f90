#!/usr/bin/perl
# Prints the answer of the first JobManager that has the given path; fails if none has. Hosts may lack curl.
use strict;
use warnings;
use IO::Socket::INET;

$SIG{ALRM} = sub { die };
for my $address (split ' ', $ENV{SDTD_MEMBERS_JOBMANAGER}) {
    alarm 4;
    my $body = eval {
        my $socket = IO::Socket::INET->new($address) or die;
        print $socket "GET $ARGV[0] HTTP/1.0\r\n\r\n";
        local $/;
        <$socket> =~ /^\S+ 200.*?\r\n\r\n(.*)/s ? $1 : undef;
    };
    alarm 0;
    next unless defined $body;
    print "$body\n";
    exit 0;
}
exit 1;
