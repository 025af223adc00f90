#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Dumps, restores or counts the users' nodes:
#   backup.pl dump|restore|count ADDRESS:PORT SKIPPED-PATH…
# `backup.pl delete ADDRESS:PORT` deletes the nodes in $SDTD_PATHS instead.
# It leaves out ephemeral nodes, and everything at the skipped paths. With $KEY_FILE and $TRUST_FILE it uses TLS.
# The dump has the path, data and ACL of each node, parents first, and ends with an empty record.
# ZooKeeper's own client can't print binary data, and its package has no compiler. The protocol: zookeeper.jute in its sources.
use strict;
use warnings;
use IO::Socket::INET;
use IPC::Open2;

my %opcode = (create => 1, delete => 2, get_data => 4, set_data => 5, get_acl => 6, set_acl => 7, get_children => 8, sync => 9, close => -11);
my %error_name = (-101 => 'it does not exist', -102 => 'its ACL forbids it', -110 => 'it exists', -111 => 'it has children');
my ($NO_NODE, $NO_AUTH, $NODE_EXISTS, $NOT_EMPTY) = (-101, -102, -110, -111);
my $OPEN_ACL = pack 'N N (N/a*)2', 1, 31, 'world', 'anyone';
my $STAT_BYTES = 68;
my ($action, $address, @skipped) = @ARGV;
my ($from_server, $to_server, $tls_process, %counts);

# Reads a record after its length.
sub read_record {
    my ($stream, $source) = @_;
    my ($length, $record);
    (read($stream, $length, 4) // 0) == 4 or die "$source has ended\n";
    $length = unpack 'N', $length;
    (read($stream, $record, $length) // -1) == $length or die "$source has ended\n";
    return $record;
}

# Sends a message to the server, and returns its answer.
sub exchange {
    alarm 120;
    print {$to_server} pack 'N/a*', shift;
    my $answer = read_record($from_server, 'the connection to ZooKeeper');
    alarm 0;
    return $answer;
}

sub open_session {
    if ($ENV{KEY_FILE}) {
        $tls_process = open2($from_server, $to_server, qw(openssl s_client -quiet -verify_quiet -verify_return_error -connect),
            $address, '-cert', $ENV{KEY_FILE}, '-CAfile', $ENV{TRUST_FILE});
    } else {
        $from_server = $to_server = IO::Socket::INET->new(PeerAddr => $address, Timeout => 10) or die "$address: $@\n";
    }
    exchange(pack 'N a8 N a8 N/a*', 0, '', 90_000, '', "\0" x 16);
}

# Sends a request about a path, and returns its error code and its answer. Dies of an error that is not expected.
sub request {
    my ($operation, $path, $arguments, @expected) = @_;
    my (undef, undef, $error, $answer) = unpack 'N a8 l> a*', exchange(pack('N l> N/a*', 1, $opcode{$operation}, $path) . $arguments);
    die "$operation $path failed: ", $error_name{$error} // "error $error", "\n" if $error && !grep { $_ == $error } @expected;
    return ($error, $answer);
}

sub is_skipped {
    my ($path) = @_;
    return grep { index("$path/", "$_/") == 0 } @skipped;
}

# Calls a function with the path and the data of each lasting node below a path, parents first.
sub visit_nodes {
    my ($parent, $visit) = @_;
    my ($is_gone, $names) = request('get_children', $parent || '/', "\0", $NO_NODE);
    return if $is_gone;
    for my $path (grep { !is_skipped($_) } map { "$parent/$_" } sort { $a cmp $b } unpack 'N/(N/a)', $names) {
        my ($error, $answer) = request('get_data', $path, "\0", $NO_NODE, $NO_AUTH);
        print STDERR "\@warning $path is left out: its ACL forbids reading it\n" if $error == $NO_AUTH;
        # The owner of an ephemeral node is at byte 44 of its stat.
        next if $error || substr($answer, 44 - $STAT_BYTES, 8) ne "\0" x 8;
        $visit->($path, substr $answer, 0, -$STAT_BYTES);
        visit_nodes($path, $visit);
    }
}

# Counts a node under the first name of its path, unless it only exists as the parent of a skipped one.
sub count_node {
    my ($path) = @_;
    $counts{ $path =~ s{^(/[^/]+).*}{$1}sr }++ unless grep { index($_, "$path/") == 0 } @skipped;
}

sub dump_node {
    my ($path, $data) = @_;
    my ($is_gone, $acl) = request('get_acl', $path, '', $NO_NODE);
    return if $is_gone;
    # ZooKeeper shows `user:x` instead of a password's hash to those who are no administrators of the node.
    print STDERR "\@warning the passwords in the ACL of $path are hidden: its users can't log in after a restore\n"
        if $acl =~ /digest.{4}[^:\0]+:x\0/s;
    print pack 'N/a*', pack '(N/a*)3', $path, $data, substr $acl, 0, -$STAT_BYTES;
    count_node($path);
}

# Replaces each top node of the dump with all below it. Skipped and ephemeral nodes stay, with their parents.
sub restore_nodes {
    my @acls;
    while (length(my $record = read_record(\*STDIN, 'the dump'))) {
        my ($path, $data, $acl) = unpack '(N/a)3', $record;
        next if is_skipped($path);
        if ($path =~ m{^/[^/]+\z}) {
            my @present;
            visit_nodes($path, sub { unshift @present, $_[0] });
            request('delete', $_, pack('l>', -1), $NO_NODE, $NOT_EMPTY) for @present;
        }
        my ($exists) = request('create', $path, $data . $OPEN_ACL . pack('N', 0), $NODE_EXISTS);
        request('set_data', $path, $data . pack('l>', -1)) if $exists;
        unshift @acls, [$path, $acl] if $acl ne $OPEN_ACL;
    }
    # Last, since an ACL can forbid new children.
    request('set_acl', $_->[0], $_->[1] . pack('l>', -1)) for @acls;
}

# Deletes a node with all below it, and returns whether it existed.
sub delete_tree {
    my ($path) = @_;
    my ($is_gone, $names) = request('get_children', $path, "\0", $NO_NODE);
    return 0 if $is_gone;
    delete_tree("$path/$_") for unpack 'N/(N/a)', $names;
    request('delete', $path, pack('l>', -1), $NO_NODE);
    return 1;
}

# Deletes a service's node, and its parents as far as they have neither data nor other children.
sub delete_service_node {
    my ($path) = @_;
    return if !delete_tree($path);
    while ($path =~ s{(?<=.)/[^/]+\z}{}) {
        my ($error, $answer) = request('get_data', $path, "\0", $NO_NODE, $NO_AUTH);
        return if $error || unpack('l>', $answer) > 0;
        return if (request('delete', $path, pack('l>', -1), $NO_NODE, $NO_AUTH, $NOT_EMPTY))[0];
    }
}

END { kill 'TERM', $tls_process if $tls_process }
$SIG{ALRM} = sub { die "ZooKeeper does not answer\n" };
$SIG{PIPE} = sub { die "the connection to ZooKeeper or to sdtd was closed\n" };
die "backups need a `chroot` for Kafka, whose nodes are among the users' otherwise\n" if $action ne 'delete' && grep { $_ eq '/' } @skipped;
open_session();
request('sync', '/', '');
if ($action eq 'restore') {
    restore_nodes();
} elsif ($action eq 'delete') {
    delete_service_node(s{/+\z}{}r) for split /\n/, $ENV{SDTD_PATHS};
} elsif ($action eq 'dump') {
    visit_nodes('', \&dump_node);
    print pack 'N', 0;
    close STDOUT or die "the dump can't be written: $!\n";
} else {
    visit_nodes('', \&count_node);
}
exchange(pack 'N l>', 1, $opcode{close});
print STDERR "\@count $counts{$_} $_\n" for sort keys %counts;
