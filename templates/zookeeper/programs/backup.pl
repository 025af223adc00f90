#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Dumps, restores or counts the users' nodes:
#   backup.pl dump|count|stage|discard|restore ADDRESS:PORT SKIPPED-PATH…
# `backup.pl delete ADDRESS:PORT` deletes the nodes in $SDTD_PATHS instead.
# It leaves out ephemeral nodes, and everything at the skipped paths. With $KEY_FILE and $TRUST_FILE it uses TLS.
# The dump has the path, data and ACL of each node, parents first, and ends with an empty record.
# ZooKeeper's own client can't print binary data, and its package has no compiler. The protocol: zookeeper.jute in its sources.
use strict;
use warnings;
use IO::Socket::INET;
use IPC::Open2;

my %opcode = (create => 1, delete => 2, get_data => 4, set_data => 5, get_acl => 6, set_acl => 7, get_children => 8, sync => 9, close => -11);
my %error_name = (-101 => 'it does not exist', -102 => 'its ACL forbids it', -110 => 'it exists', -111 => 'it has children',
    -114 => 'its ACL is not valid here');
my ($NO_NODE, $NO_AUTH, $BAD_VERSION, $NODE_EXISTS, $NOT_EMPTY) = (-101, -102, -103, -110, -111);
# The server checks all else before the version. So a change of this one tells whether it is allowed, and changes nothing.
my $NO_VERSION = pack 'l>', -2;
# The node below which a restore is tried.
my $STAGED = '/sdtd-staged';
my $OPEN_ACL = pack 'N N (N/a*)2', 1, 31, 'world', 'anyone';
my $STAT_BYTES = 68;
my ($action, $address, @skipped) = @ARGV;
push @skipped, $STAGED;
my ($from_server, $to_server, $tls_process, %counts, %digests, @hasher);
# The node below which all paths are: empty, or the one of a trial.
our $root = '';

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
        # Perl's base has no TLS.
        grep { -x "$_/openssl" } split /:/, $ENV{PATH}
            or die "with `security`, this needs the program `openssl`: run `sudo apt-get install openssl` on this host\n";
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
    my (undef, undef, $error, $answer) = unpack 'N a8 l> a*', exchange(pack('N l> N/a*', 1, $opcode{$operation}, "$root$path" =~ s{(?<=.)/\z}{}r) . $arguments);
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

# Ends the digest of the top node that was counted last.
sub finish_digest {
    my ($top, $process, $from_hasher, $to_hasher) = splice @hasher or return;
    close $to_hasher;
    $digests{$top} = substr <$from_hasher> // die("sha256sum has failed\n"), 0, 16;
    waitpid $process, 0;
}

# Counts and hashes a node under the first name of its path, unless it only exists as the parent of a skipped one.
sub count_node {
    my ($path, $data) = @_;
    return if grep { index($_, "$path/") == 0 } @skipped;
    my $top = $path =~ s{^(/[^/]+).*}{$1}sr;
    if (!$counts{$top}++) {
        finish_digest();
        # Hosts may have no more of Perl than its base, which has no hash.
        my $process = open2(my $from_hasher, my $to_hasher, 'sha256sum');
        @hasher = ($top, $process, $from_hasher, $to_hasher);
    }
    print { $hasher[3] } pack '(N/a*)2', $path, $data;
}

sub dump_node {
    my ($path, $data) = @_;
    my ($is_gone, $acl) = request('get_acl', $path, '', $NO_NODE);
    return if $is_gone;
    # ZooKeeper shows `user:x` instead of a password's hash to those who are no administrators of the node.
    print STDERR "\@warning the passwords in the ACL of $path are hidden: its users can't log in after a restore\n"
        if $acl =~ /digest.{4}[^:\0]+:x\0/s;
    print pack 'N/a*', pack '(N/a*)3', $path, $data, substr $acl, 0, -$STAT_BYTES;
    count_node($path, $data);
}

# Loads the dump below another node, and dies of all that would fail in a restore.
sub stage_nodes {
    delete_tree($STAGED);
    request('create', $STAGED, pack('l>', -1) . $OPEN_ACL . pack('N', 0));
    while (length(my $record = read_record(\*STDIN, 'the dump'))) {
        my ($path, $data, $acl) = unpack '(N/a)3', $record;
        next if is_skipped($path);
        request('get_data', $path, "\0", $NO_NODE);
        if ($path =~ m{^/[^/]+\z}) {
            request('delete', $path, $NO_VERSION, $NO_NODE, $BAD_VERSION);
            visit_nodes($path, sub { request('delete', $_[0], $NO_VERSION, $NO_NODE, $BAD_VERSION) });
        }
        # Without its ACL, which could forbid deleting the trial.
        local $root = $STAGED;
        request('create', $path, $data . $OPEN_ACL . pack('N', 0));
        request('set_acl', $path, $acl . $NO_VERSION, $BAD_VERSION) if $acl ne $OPEN_ACL;
    }
    local $root = $STAGED;
    visit_nodes('', \&count_node);
    print STDERR "\@staged\n";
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
} elsif ($action eq 'stage') {
    stage_nodes();
} elsif ($action eq 'discard') {
    delete_tree($STAGED);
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
finish_digest();
print STDERR "\@count $counts{$_}:$digests{$_} $_\n" for sort keys %counts;
