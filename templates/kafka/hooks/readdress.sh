#!/bin/sh
# Writes the controllers' new addresses into this node's copy of the KRaft metadata. May run again.
#
# Controllers find each other by the voters records in their log and its snapshots (KIP-853). Only
# a leader can append another one, and without the right addresses none is elected. Kafka has no
# tool for that state. Every copy gets the same change, and offsets and epochs stay, so the copies
# still agree. The original of each changed file stays in the data folder as `NAME.before-readdress`,
# until a later run finds that Kafka has deleted NAME. The formats: "Record Batch" in
# Kafka's documentation, and VotersRecord.json.

# With ZooKeeper there is no such log, and no need for Perl.
[ -d "${SDTD_DATA%%:*}/__cluster_metadata-0" ] || exit 0
exec perl - <<'END'
use strict;
use warnings;
use IO::Handle;

my %address_of = map { split /=/ } split ' ', $ENV{SDTD_ADDRESSES};

my $HEADER_BYTES = 61;
my $CONTROL_FLAG = 0x20;
my $VOTERS_KEY = pack 'nn', 0, 6;

my @crc_table = map {
    my $crc = $_;
    $crc = $crc & 1 ? $crc >> 1 ^ 0x82F63B78 : $crc >> 1 for 1 .. 8;
    $crc;
} 0 .. 255;

sub crc32c {
    my $crc = 0xFFFFFFFF;
    $crc = $crc_table[($crc ^ $_) & 255] ^ $crc >> 8 for unpack 'C*', shift;
    return $crc ^ 0xFFFFFFFF;
}

# These three remove a field from the beginning of the text to which they get a reference.
sub take {
    my ($text, $count) = @_;
    die "a record is shorter than it says\n" if length $$text < $count;
    return substr $$text, 0, $count, '';
}

sub take_varint {
    my ($text) = @_;
    my ($value, $shift) = (0, 0);
    while (1) {
        my $byte = ord take($text, 1);
        $value |= ($byte & 127) << $shift;
        return $value if $byte < 128;
        $shift += 7;
    }
}

sub take_string { return take($_[0], take_varint($_[0]) - 1) }

sub varint {
    my ($value) = @_;
    return $value < 128 ? chr $value : chr($value & 127 | 128) . varint($value >> 7);
}

sub string { return varint(1 + length $_[0]) . $_[0] }

# Takes fields of a fixed size, and the empty list of tagged fields after them.
sub take_untagged {
    my $fields = take($_[0], $_[1] + 1);
    die "a voters record has fields that sdtd does not know\n" if $fields !~ /\0\z/;
    return $fields;
}

sub readdress_voters {
    my ($old) = @_;
    my $new = take(\$old, 2);
    die "a voters record has a version that sdtd does not know\n" if $new ne "\0\0";

    my $voters = take_varint(\$old);
    $new .= varint($voters);
    for (2 .. $voters) {
        my $id = unpack 'N', $old;
        $new .= take(\$old, 4 + 16);
        my $endpoints = take_varint(\$old);
        $new .= varint($endpoints);
        for (2 .. $endpoints) {
            $new .= string(take_string(\$old));
            my $host = take_string(\$old);
            $new .= string($address_of{$id} // $host) . take_untagged(\$old, 2);
        }
        $new .= take_untagged(\$old, 4) . take_untagged(\$old, 0);
    }
    return $new . $old;
}

# Lengths in records are zigzag-encoded: twice their value.
sub readdress_record {
    my ($record) = @_;
    my $rest = $record;
    take(\$rest, 1);
    take_varint(\$rest) for qw(timestamp offset);
    return $record if take(\$rest, take_varint(\$rest) >> 1) ne $VOTERS_KEY;

    my $start = substr $record, 0, length($record) - length $rest;
    my $value = readdress_voters(take(\$rest, take_varint(\$rest) >> 1));
    return $start . varint(2 * length $value) . $value . $rest;
}

sub readdress_batch {
    my ($batch) = @_;
    my ($offset, undef, $epoch_and_magic, $crc, $checked) = unpack 'a8 N a5 N a*', $batch;
    # A power cut may have torn it. Kafka finds that out by the same checksum.
    return $batch if $crc != crc32c($checked);
    die "a control batch is compressed\n" if unpack('n', $checked) & 7;

    my $new = take(\$checked, $HEADER_BYTES - 21);
    while (length $checked) {
        my $record = readdress_record(take(\$checked, take_varint(\$checked) >> 1));
        $new .= varint(2 * length $record) . $record;
    }
    return pack 'a8 N a5 N a*', $offset, 9 + length $new, $epoch_and_magic, crc32c($new), $new;
}

sub readdress_file {
    my ($path, $temporary, $original) = @_;
    open my $in, '<:raw', $path or die "$path: $!\n";
    open my $out, '>:raw', $temporary or die "$temporary: $!\n";
    my $size = -s $in;

    my $is_changed;
    while (read $in, my $batch, $HEADER_BYTES) {
        my ($length, $attributes) = unpack 'x8 N x9 n', $batch . "\0" x $HEADER_BYTES;
        my $more = 12 + $length - $HEADER_BYTES;
        if ($more < 0 || $more > $size - tell $in) {
            # The end is torn, and Kafka will cut it off.
            do { print {$out} $batch } while read $in, $batch, 65536;
            last;
        }

        read $in, $batch, $more, $HEADER_BYTES;
        my $new = $attributes & $CONTROL_FLAG ? readdress_batch($batch) : $batch;
        $is_changed ||= $new ne $batch;
        print {$out} $new;
    }
    die "$path: $!\n" if $in->error || tell $in != $size;
    $out->flush && $out->sync && close $out or die "$temporary: $!\n";
    return unlink $temporary if !$is_changed;

    unlink $original;
    link $path, $original or die "$original: $!\n";

    # The indexes have positions in the file. Kafka builds missing ones again.
    unlink "$1.index", "$1.timeindex" if $path =~ /^(.*)\.log\z/s;
    rename $temporary, $path or die "$path: $!\n";
    print "corrected $path\n";
}

for my $folder (split /:/, $ENV{SDTD_DATA}) {
    opendir my $log, "$folder/__cluster_metadata-0" or next;
    for my $name (sort grep { /\.(log|checkpoint)\z/ } readdir $log) {
        readdress_file("$folder/__cluster_metadata-0/$name", "$folder/readdress.tmp", "$folder/$name.before-readdress");
    }

    opendir my $data, $folder or die "$folder: $!\n";
    for my $name (map { /^(.+)\.before-readdress\z/ } readdir $data) {
        unlink "$folder/$name.before-readdress" if !-e "$folder/__cluster_metadata-0/$name";
    }
}
END
