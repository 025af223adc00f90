#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Succeeds if a port accepts connections: is-listening.pl HOST PORT
use strict;
use warnings;
use IO::Socket::INET;

exit !IO::Socket::INET->new(PeerAddr => $ARGV[0], PeerPort => $ARGV[1], Timeout => 5);
