#!/usr/bin/perl
# Written by sdtd; it is overwritten by the next deploy. Dumps, counts or replaces the files in HDFS:
#   backup.pl dump|count|stage|swap|discard SKIPPED-PATH…
# It uses WebHDFS: that of the active NameNode for names, and that of this host's DataNode for contents. Hadoop's own
# shell can't put many files into one stream, and its package has no compiler.
# The dump has a line for each folder and file, parents first, and the line `END`. A file's content follows its line:
#   DIRECTORY|FILE PATH OWNER GROUP PERMISSION MODIFIED BYTES
# Names are percent-encoded everywhere in this program.
use strict;
use warnings;
use IO::Socket::INET;
use IPC::Open2;

# A snapshot of this age is left over from a backup whose host has died.
my $SNAPSHOT_LIFETIME = 48 * 3600;
my ($action, @skipped) = @ARGV;
# A restore loads its files into the first of these, and puts those that they replace into the second.
my ($WORK, $STAGED, $REPLACED) = qw(/sdtd-staged /sdtd-staged/new /sdtd-staged/old);
push @skipped, $WORK;
my @namenodes = split ' ', $ENV{NAMENODES};
my $user = getpwuid $<;
my ($snapshot, $has_allowed_snapshots, %counts, %digests, @hasher);

sub encode_name {
    return shift =~ s/([^A-Za-z0-9._~-])/sprintf '%%%02X', ord $1/ger;
}

# Passes so many bytes from one stream to others.
sub copy_bytes {
    my ($from, $length, $path, @outputs) = @_;
    while ($length > 0) {
        my $count = read $from, my ($chunk), $length < 65536 ? $length : 65536;
        $count or die "the content of $path ends too early\n";
        print {$_} $chunk or die "the content of $path can't be written: $!\n" for @outputs;
        $length -= $count;
    }
}

# Sends a request with so many bytes of the standard input. Returns the status, the body's length, and the connection.
sub send_request {
    my ($server, $method, $path, $query, $length) = @_;
    my $connection = IO::Socket::INET->new(PeerAddr => $server, Timeout => 10) or return 0;
    print {$connection} "$method /webhdfs/v1", $path || '/', "?op=$query&user.name=$user HTTP/1.0\r\nContent-Length: $length\r\n\r\n";
    copy_bytes(\*STDIN, $length, $path, $connection);
    alarm 600;
    local $/ = "\r\n\r\n";
    my $head = <$connection> // '';
    $head = <$connection> // '' if $head =~ m{^HTTP/\S+ 100};
    alarm 0;
    my ($status) = $head =~ m{^HTTP/\S+ (\d+)} or return 0;
    return ($status, $head =~ /^Content-Length: *(\d+)/mi ? $1 : undef, $connection);
}

sub read_body {
    my ($connection) = @_;
    local $/;
    return $connection ? <$connection> // '' : 'there is no answer';
}

sub describe_failure {
    my ($query, $path, $body) = @_;
    return sprintf "%s %s failed: %s\n", $query =~ s/&.*//r, $path || '/', $body =~ /"message":"((?:[^"\\]|\\"){1,400})/ ? $1 : substr $body, 0, 400;
}

# Returns the active NameNode's answer to a request; undefined if the path does not exist. Waits for a failover.
sub ask_namenode {
    my ($method, $path, $query) = @_;
    my $deadline = time + 90;
    while (1) {
        my ($status, undef, $connection) = send_request($namenodes[0], $method, $path, $query, 0);
        my $body = read_body($connection);
        return $body if $status == 200;
        return if $status == 404 && $body =~ /FileNotFoundException/;
        my $is_temporary = !$status || $body =~ /"exception":"(?:Standby|Retriable|SafeMode)Exception"/;
        die describe_failure($query, $path, $body) if !$is_temporary || time > $deadline;
        push @namenodes, shift @namenodes;
        sleep 1;
    }
}

# Returns the length and the connection of the DataNode's answer to a request; nothing if the file does not exist.
sub ask_datanode {
    my ($method, $path, $query, $length) = @_;
    my ($status, @answer) = send_request($ENV{DATANODE}, $method, $path, "$query&namenoderpcaddress=$ENV{NAME_SERVICE}", $length);
    return @answer if $status == 200 || $status == 201;
    return if $status == 404 && $method eq 'GET';
    die describe_failure($query, $path, read_body($answer[1]));
}

# Returns the entries of a folder, each with WebHDFS's keys such as `type` and `length`.
sub list_folder {
    my ($path) = @_;
    my %control = (b => "\b", f => "\f", n => "\n", r => "\r", t => "\t");
    my $listing = ask_namenode('GET', $path, 'LISTSTATUS');
    die "$path is missing in the snapshot\n" if !defined $listing && $path =~ m{^/\.snapshot/};
    return if !defined $listing;
    die "the list of the files in $path/ is cut off\n" if $listing !~ /\]\s*\}\s*\}\s*\z/;
    my (@entries, %entry);
    while ($listing =~ /"(\w+)":(?:"((?:[^"\\]|\\.)*)"|(\d+|true))|(\})/g) {
        my ($key, $text, $is_end) = ($1, $2 // $3, $4);
        if ($is_end) {
            next unless defined $entry{pathSuffix};
            push @entries, { %entry };
            %entry = ();
        } else {
            $text =~ s/\\u00([0-7][[:xdigit:]])|\\(.)/defined $1 ? chr hex $1 : $control{$2} \/\/ $2/ge;
            $entry{$key} = encode_name($text);
        }
    }
    return @entries;
}

# Calls a function with the path and the entry of everything below a folder, parents first. `$root` is a snapshot, or empty.
sub visit_entries {
    my ($root, $folder, $visit) = @_;
    for my $entry (list_folder("$root$folder")) {
        my $path = "$folder/$entry->{pathSuffix}";
        next if grep { $_ eq $path } @skipped;
        $visit->($path, $entry);
        visit_entries($root, $path, $visit) if $entry->{type} eq 'DIRECTORY';
    }
}

# Counts a file and its bytes under the first name of its path.
sub count_file {
    my ($path, $length) = @_;
    my ($top) = $path =~ m{^(/[^/]+)};
    $counts{"$top files"}++;
    $counts{"$top bytes"} += $length;
}

# Creates a snapshot of all files, and returns its path; an empty text if HDFS refuses that.
sub create_snapshot {
    for my $name (map { $_->{pathSuffix} } list_folder('/.snapshot')) {
        my ($created) = $name =~ /^sdtd-backup-(\d+)-/ or next;
        $has_allowed_snapshots = 1;
        ask_namenode('DELETE', '', "DELETESNAPSHOT&snapshotname=$name") if time - $created > $SNAPSHOT_LIFETIME;
    }
    my $name = 'sdtd-backup-' . time . "-$$";
    my $create = "CREATESNAPSHOT&snapshotname=$name";
    # The first try works if the user allows snapshots of the root. That must not end with this backup.
    my $answer = eval { ask_namenode('PUT', '', $create) } // eval {
        $has_allowed_snapshots = defined ask_namenode('PUT', '', 'ALLOWSNAPSHOT');
        ask_namenode('PUT', '', $create);
    };
    if (!$answer) {
        print STDERR "\@warning files that change during the backup can be missing, since there is no snapshot: $@";
        return '';
    }
    $snapshot = $name;
    return "/.snapshot/$name";
}

END {
    local $?;
    eval { ask_namenode('DELETE', '', "DELETESNAPSHOT&snapshotname=$snapshot"); 1 } or print STDERR "\@warning $@" if $snapshot;
    # This is refused while another backup has a snapshot. That one does it then.
    eval { ask_namenode('PUT', '', 'DISALLOWSNAPSHOT') } if $has_allowed_snapshots;
}

# Ends the digest of the top folder that was read last.
sub finish_digest {
    my ($top, $process, $from_hasher, $to_hasher) = splice @hasher or return;
    close $to_hasher;
    $counts{"$top files"} //= 0;
    $digests{"$top files"} = ':' . substr <$from_hasher> // die("sha256sum has failed\n"), 0, 16;
    waitpid $process, 0;
}

# Returns the stream that hashes all below the first name of a path. Hosts may have no more of Perl than its base, which has no hash.
sub hasher_for {
    my ($top) = shift =~ m{^(/[^/]+)};
    if (!@hasher || $hasher[0] ne $top) {
        finish_digest();
        my $process = open2(my $from_hasher, my $to_hasher, 'sha256sum');
        @hasher = ($top, $process, $from_hasher, $to_hasher);
    }
    return $hasher[3];
}

sub has_skipped_path {
    my ($path) = @_;
    return grep { index($_, "$path/") == 0 } @skipped;
}

# Counts and hashes a file or folder, and writes it to the streams of the dump.
sub dump_entry {
    my ($root, $path, $entry, @outputs) = @_;
    my ($length, $connection) = (0);
    if ($entry->{type} eq 'FILE') {
        # The DataNode's length counts: the NameNode does not know that of a file which is still open.
        ($length, $connection) = ask_datanode('GET', "$root$path", 'OPEN&offset=0', 0);
        die "$path is missing in the snapshot\n" if !$connection && $root;
        return if !$connection;
        count_file($path, $length);
    }
    print STDERR "\@warning the ACL of $path is left out\n" if $entry->{aclBit};

    print {$_} join(' ', $entry->{type}, $path, @$entry{qw(owner group permission modificationTime)}, $length), "\n" for @outputs;
    # A folder in which services work is not replaced itself.
    return if has_skipped_path($path);
    my $hasher = hasher_for($path);
    print {$hasher} join(' ', $entry->{type}, $path, @$entry{qw(owner group permission)}, $length), "\n";
    copy_bytes($connection, $length, $path, $hasher, @outputs);
}

sub has_path {
    return defined ask_namenode('GET', shift, 'GETFILESTATUS');
}

sub move_path {
    my ($from, $to) = @_;
    ask_namenode('PUT', $to =~ s{/[^/]+\z}{}r, 'MKDIRS');
    (ask_namenode('PUT', $from, "RENAME&destination=$to") // '') =~ /true/ or die "$from can't be renamed to $to\n";
}

# Returns the paths that are renamed as a whole: those in a folder, but the ones inside those in which services work.
sub list_movable {
    my ($root, $folder) = @_;
    my @paths = map { "$folder/$_->{pathSuffix}" } grep { length $_->{pathSuffix} } list_folder("$root$folder");
    my %is_skipped = map { $_ => 1 } @skipped;
    return map { has_skipped_path($_) ? list_movable($root, $_) : $_ } grep { !$is_skipped{$_} } @paths;
}

# Loads the dump beside the live files, and reads it back. Files get this cluster's number of replicas.
sub stage_entries {
    discard_staged();
    ask_namenode('PUT', $WORK, 'MKDIRS&permission=700');
    ask_namenode('PUT', $STAGED, 'MKDIRS');
    my @folder_times;
    while ((my $line = <STDIN> // die "the dump ends too early\n") ne "END\n") {
        my ($type, $name, $owner, $group, $permission, $modified, $length) = split ' ', $line;
        my $path = "$STAGED$name";
        if ($type eq 'FILE') {
            ask_datanode('PUT', $path, "CREATE&overwrite=true&permission=$permission", $length);
            ask_namenode('PUT', $path, "SETTIMES&modificationtime=$modified");
        } else {
            ask_namenode('PUT', $path, 'MKDIRS');
            ask_namenode('PUT', $path, "SETPERMISSION&permission=$permission");
            push @folder_times, [$path, "SETTIMES&modificationtime=$modified"];
        }
        ask_namenode('PUT', $path, "SETOWNER&owner=$owner&group=$group");
    }
    ask_namenode('PUT', @$_) for @folder_times;
    visit_entries($STAGED, '', sub { dump_entry($STAGED, @_) });
    print STDERR "\@staged\n";
}

# Replaces each top folder of the dump by renaming. If one can't be, those before it are renamed back.
sub swap_entries {
    has_path($STAGED) or die "nothing is staged\n";
    my @tops = map { "/$_->{pathSuffix}" } list_folder($STAGED);
    my @moves;
    for my $top (@tops) {
        my @live = has_skipped_path($top) ? list_movable('', $top) : grep { has_path($_) } $top;
        push @moves, map { [$_, "$REPLACED$_"] } @live;
        push @moves, map { ["$STAGED$_", $_] } has_skipped_path($top) ? list_movable($STAGED, $top) : $top;
    }

    my @done;
    for my $move (@moves) {
        if (!eval { move_path(@$move); 1 }) {
            my $error = $@;
            move_path(reverse @$_) for @done;
            die $error;
        }
        unshift @done, $move;
    }
    ask_namenode('DELETE', $STAGED, 'DELETE&recursive=true');
}

# Deletes what was staged or put aside. What a swap that was cut off has only put aside comes back first.
sub discard_staged {
    if (has_path($STAGED)) {
        move_path("$REPLACED$_", $_) for grep { !has_path($_) } list_movable($REPLACED, '');
    }
    ask_namenode('DELETE', $WORK, 'DELETE&recursive=true');
}

# Signals end it by `die`, so that its snapshot is deleted.
$SIG{$_} = sub { die "it was ended by the signal $_[0]\n" } for qw(HUP TERM);
$SIG{ALRM} = sub { die "HDFS does not answer\n" };
$SIG{PIPE} = 'IGNORE';
if ($action eq 'stage') {
    stage_entries();
} elsif ($action eq 'swap') {
    swap_entries();
} elsif ($action eq 'discard') {
    discard_staged();
} elsif ($action eq 'dump') {
    my $root = create_snapshot();
    visit_entries($root, '', sub { dump_entry($root, @_, \*STDOUT) });
    print "END\n";
    STDOUT->flush or die "the dump can't be written: $!\n";
} else {
    visit_entries('', '', sub { count_file($_[0], $_[1]{length}) if $_[1]{type} eq 'FILE' });
}
finish_digest();
print STDERR "\@count $counts{$_}", $digests{$_} // '', " $_\n" for sort keys %counts;
