#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Sends a WebHDFS request without a body to the active NameNode:
#   webhdfs.pl "HOST:PORT HOST:PORT…" METHOD PATH NAME=VALUE…
# Prints the response, or else the cause and exits with 1. Hadoop's own client needs seconds to start.
use strict;
use warnings;
use IO::Socket::INET;

sub encode { return shift =~ s/([^\w\/.-])/sprintf '%%%02X', ord $1/ger }

my ($addresses, $method, $path, @parameters) = @ARGV;
my $target = '/webhdfs/v1' . encode($path) . '?' . join '&', map { join '=', map { encode($_) } split /=/, $_, 2 } @parameters;
my $cause = "no NameNode answers as the active one: $addresses";
$SIG{ALRM} = sub { die };
for my $address (split ' ', $addresses) {
    # A NameNode loads the classes of WebHDFS at the first request.
    alarm 60;
    my $response = eval {
        my $socket = IO::Socket::INET->new(PeerAddr => $address, Timeout => 4) or die;
        print $socket "$method $target HTTP/1.0\r\n\r\n";
        local $/;
        <$socket>;
    } // '';
    alarm 0;
    my ($status, $body) = $response =~ /^\S+ (\d+).*?\r\n\r\n(.*)/s or next;
    if ($status == 200) {
        print "$body\n";
        exit 0;
    }
    next if $body =~ /StandbyException|in startup mode/;
    $cause = $body =~ /"message":"(.*)"/ ? $1 : "$address: status $status";
}
print "$cause\n";
exit 1;
