#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Does `chattr +S FOLDER…`, since hosts may lack that program: all
# that is created below these folders is then written synchronously. The constants are those of linux/fs.h.
use strict;
use warnings;

my $LONG_BYTES = length pack 'L!', 0;
my ($FS_IOC_GETFLAGS, $FS_IOC_SETFLAGS) = map { $_ | $LONG_BYTES << 16 } 0x80006601, 0x40006602;
my $FS_SYNC_FL = 8;

for my $path (@ARGV) {
    open my $folder, '<', $path or die "$path: $!\n";
    my $flags = pack 'L', 0;
    next if ioctl($folder, $FS_IOC_GETFLAGS, $flags) && ioctl($folder, $FS_IOC_SETFLAGS, pack 'L', unpack('L', $flags) | $FS_SYNC_FL);
    print "a power cut can damage the files in $path: its file system has no synchronous folders ($!)\n";
}
