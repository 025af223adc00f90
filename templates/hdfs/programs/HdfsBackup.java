// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.toList;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.EOFException;
import java.io.FileDescriptor;
import java.io.FileNotFoundException;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.PrintStream;
import java.security.MessageDigest;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.hdfs.DistributedFileSystem;
import org.apache.hadoop.hdfs.HdfsConfiguration;
import org.apache.hadoop.hdfs.client.HdfsDataInputStream;
import org.apache.hadoop.io.IOUtils;

/**
 * The backup hook for the files in HDFS: HdfsBackup dump|count|stage|swap|discard EXCLUDED-PATH…
 *
 * <p>A dump has a {@link DumpedEntry} for each directory and file, parents first, and then the line END. A file's content
 * follows its line, and then a line that says whether it could be read. Hadoop's own shell can't put many files into one stream.
 */
public final class HdfsBackup {
    private static final Path ROOT = new Path("/");
    private static final String SNAPSHOTS = "/.snapshot";
    private static final String SNAPSHOT_PREFIX = "sdtd-backup-";
    /** An older snapshot is left over from a backup whose host has died. */
    private static final Duration MAX_SNAPSHOT_AGE = Duration.ofHours(48);
    private static final Duration SAFE_MODE_TIMEOUT = Duration.ofSeconds(90);
    private static final int BUFFER_BYTES = 1 << 16;
    private static final String COMPLETE = "COMPLETE";
    /** The content before this line is padded with zeros, and is not restored. */
    private static final String UNREADABLE = "UNREADABLE";

    private interface EntryVisitor {
        void visit(String path, FileStatus status) throws Exception;
    }

    private final DistributedFileSystem files;
    private final BackupScope scope;
    private final Map<String, Long> counts = new TreeMap<>();
    private final Digests digests = new Digests();
    private final byte[] buffer = new byte[BUFFER_BYTES];

    private HdfsBackup(DistributedFileSystem files, BackupScope scope) {
        this.files = files;
        this.scope = scope;
    }

    public static void main(String[] arguments) throws Exception {
        System.setErr(new PrintStream(new FileOutputStream(FileDescriptor.err), true, UTF_8));
        var configuration = new HdfsConfiguration();
        // The shutdown hook that deletes the snapshot still needs the client.
        configuration.setBoolean("fs.automatic.close", false);
        try {
            var scope = new BackupScope(List.of(arguments).subList(1, arguments.length), StagedFiles.WORK);
            new HdfsBackup((DistributedFileSystem) FileSystem.get(configuration), scope).run(arguments[0]);
        } catch (IOException | Refusal error) {
            System.err.println(DumpStream.summarize(error));
            System.exit(2);
        }
    }

    private void run(String action) throws Exception {
        if (!action.equals("count")) {
            waitUntilWritable();
        }
        var staged = new StagedFiles(files, scope, listSnapshottable());
        switch (action) {
            case "dump":
                dump();
                break;
            case "stage":
                staged.reset();
                stage(new BufferedInputStream(System.in, BUFFER_BYTES));
                break;
            case "swap":
                staged.swap();
                break;
            case "discard":
                staged.discard();
                break;
            default:
                visitEntries("", "", (path, status) -> {
                    if (status.isFile()) {
                        countFile(path, status.getLen());
                    }
                });
        }
        counts.forEach((name, count) -> System.err.println(digests.formatCount(name, count)));
    }

    /** A NameNode is in safe mode for some time after its start. If it stays so, the first write reports that. */
    private void waitUntilWritable() throws IOException, InterruptedException {
        var deadline = Instant.now().plus(SAFE_MODE_TIMEOUT);
        while (files.isInSafeMode() && Instant.now().isBefore(deadline)) {
            Thread.sleep(1000);
        }
    }

    private void dump() throws Exception {
        var root = createSnapshot();
        try (var output = new BufferedOutputStream(new FileOutputStream(FileDescriptor.out), BUFFER_BYTES)) {
            visitEntries(root, "", (path, status) -> dumpEntry(root, path, status, output));
            output.write("END\n".getBytes(UTF_8));
        }
    }

    /** Writes a file or directory to a dump, and counts and hashes it. */
    private void dumpEntry(String root, String path, FileStatus status, OutputStream dump) throws Exception {
        var entry = new DumpedEntry();
        entry.isFile = status.isFile();
        entry.path = path;
        entry.owner = status.getOwner();
        entry.group = status.getGroup();
        entry.permission = status.getPermission().toShort();
        entry.modified = status.getModificationTime();
        entry.blockSize = status.getBlockSize();
        if (status.hasAcl()) {
            System.err.println("@warning the ACL of " + DumpedEntry.display(path) + " is left out");
        }
        if (!entry.isFile) {
            dump.write(entry.format().getBytes(UTF_8));
            // A restore does not replace a directory in which services work, so its attributes may differ afterwards.
            if (!scope.isAncestorOfExcluded(path)) {
                openDigest(path).write(entry.formatForDigest().getBytes(UTF_8));
            }
            return;
        }

        HdfsDataInputStream content = null;
        IOException failure = null;
        try {
            content = (HdfsDataInputStream) unlessDeleted(root, () -> files.open(status.getPath()));
            if (content == null) {
                return;
            }
            // The NameNode does not know the length of a file that is still open.
            entry.length = content.getVisibleLength();
            // The client would retry a corrupt or missing block for many seconds. It refuses to list the blocks of an empty file.
            if (entry.length > 0 && content.getAllBlocks().stream().anyMatch(block -> block.isCorrupt() || block.getLocations().length == 0)) {
                throw new IOException("a block is missing or corrupt");
            }
        } catch (IOException error) {
            failure = error;
        }

        dump.write(entry.format().getBytes(UTF_8));
        var hash = MessageDigest.getInstance("SHA-256");
        for (long left = entry.length; left > 0; ) {
            int count = (int) Math.min(left, buffer.length);
            try {
                if (failure == null) {
                    content.readFully(buffer, 0, count);
                }
            } catch (IOException error) {
                failure = error;
                Arrays.fill(buffer, (byte) 0);
            }
            dump.write(buffer, 0, count);
            hash.update(buffer, 0, count);
            left -= count;
        }
        IOUtils.closeStream(content);

        dump.write(((failure == null ? COMPLETE : UNREADABLE) + "\n").getBytes(UTF_8));
        if (failure != null) {
            System.err.println("@failed the file " + DumpedEntry.display(path) + " can't be read: " + DumpStream.summarize(failure));
            return;
        }
        countFile(path, entry.length);
        openDigest(path).write(entry.formatForDigest().getBytes(UTF_8));
        openDigest(path).write(hash.digest());
    }

    /** Returns null if the path of a request has been deleted since it was listed, which only live files may be. */
    private static <T> T unlessDeleted(String root, Callable<T> request) throws Exception {
        try {
            return request.call();
        } catch (FileNotFoundException deleted) {
            if (!root.isEmpty()) {
                throw deleted;
            }
            return null;
        }
    }

    /** Loads a dump beside the live files, and reads it back. Files get this cluster's replication factor. */
    private void stage(InputStream dump) throws Exception {
        var directories = new ArrayList<DumpedEntry>();
        for (String line; !(line = readLine(dump)).equals("END"); ) {
            var entry = DumpedEntry.parse(line);
            var path = new Path(StagedFiles.STAGED + entry.path);
            if (entry.isFile) {
                try (var output = files.create(path, true, BUFFER_BYTES, files.getDefaultReplication(path), entry.blockSize)) {
                    IOUtils.copyBytes(dump, output, entry.length, false);
                }
                if (!readLine(dump).equals(COMPLETE)) {
                    files.delete(path, false);
                    continue;
                }
                files.setTimes(path, entry.modified, -1);
            } else {
                files.mkdirs(path);
                directories.add(entry);
            }
            files.setPermission(path, new FsPermission(entry.permission));
            files.setOwner(path, entry.owner, entry.group);
        }
        // Directories come last, since each new child changes the modification time of its parent.
        for (var entry : directories) {
            files.setTimes(new Path(StagedFiles.STAGED + entry.path), entry.modified, -1);
        }

        visitEntries(StagedFiles.STAGED, "", (path, status) -> dumpEntry(StagedFiles.STAGED, path, status, OutputStream.nullOutputStream()));
        System.err.println("@staged");
    }

    /** Visits everything below {@code root + directory}, parents first, with its path relative to {@code root}. */
    private void visitEntries(String root, String directory, EntryVisitor visitor) throws Exception {
        var children = unlessDeleted(root, () -> files.listStatus(new Path(root + directory + "/")));
        if (children == null) {
            return;
        }
        for (var status : children) {
            var path = directory + "/" + status.getPath().getName();
            if (!scope.excludes(path)) {
                visitor.visit(path, status);
                if (status.isDirectory()) {
                    visitEntries(root, path, visitor);
                }
            }
        }
    }

    /** Creates a snapshot of all files that lasts as long as this process, and returns its path; empty if HDFS refuses. */
    private String createSnapshot() {
        var name = SNAPSHOT_PREFIX + Instant.now().getEpochSecond() + "-" + ProcessHandle.current().pid();
        try {
            // If the user has allowed snapshots of the root, that must outlast this backup.
            boolean isAllowedByUser = isRootSnapshottable() && !deleteStaleSnapshots();
            Runtime.getRuntime().addShutdownHook(new Thread(() -> releaseSnapshot(name, !isAllowedByUser)));
            files.allowSnapshot(ROOT);
            files.createSnapshot(ROOT, name);
            return SNAPSHOTS + "/" + name;
        } catch (IOException refused) {
            System.err.println("@warning files that change during the backup can be missing, since there is no snapshot: " + DumpStream.summarize(refused));
            return "";
        }
    }

    /** The root's own status can't tell: the NameNode always marks the root as snapshottable, and only sets its quota to 0. */
    private boolean isRootSnapshottable() throws IOException {
        return listSnapshottable().stream().anyMatch(Path::isRoot);
    }

    private List<Path> listSnapshottable() throws IOException {
        var directories = files.getSnapshottableDirListing();
        return directories == null ? List.of() : Arrays.stream(directories).map(directory -> directory.getFullPath()).collect(toList());
    }

    /** Deletes the snapshots of backups that have died, and returns whether any other backup had left a snapshot. */
    private boolean deleteStaleSnapshots() throws IOException {
        boolean isFound = false;
        for (var snapshot : files.listStatus(new Path(SNAPSHOTS))) {
            var name = snapshot.getPath().getName();
            if (name.matches(SNAPSHOT_PREFIX + "\\d+-\\d+")) {
                isFound = true;
                var created = Instant.ofEpochSecond(Long.parseLong(name.substring(SNAPSHOT_PREFIX.length(), name.lastIndexOf('-'))));
                if (created.plus(MAX_SNAPSHOT_AGE).isBefore(Instant.now())) {
                    files.deleteSnapshot(ROOT, name);
                }
            }
        }
        return isFound;
    }

    private void releaseSnapshot(String name, boolean disallowsSnapshots) {
        try {
            if (!isRootSnapshottable()) {
                return;
            }
            if (files.exists(new Path(SNAPSHOTS, name))) {
                files.deleteSnapshot(ROOT, name);
            }
            // While another backup has a snapshot, that backup will disallow snapshots when it ends.
            if (disallowsSnapshots && files.listStatus(new Path(SNAPSHOTS)).length == 0) {
                files.disallowSnapshot(ROOT);
            }
        } catch (IOException error) {
            System.err.println("@warning the snapshot " + name + " may be left: " + DumpStream.summarize(error));
        }
    }

    private void countFile(String path, long length) {
        counts.merge(nameCount(path, "files"), 1L, Long::sum);
        counts.merge(nameCount(path, "bytes"), length, Long::sum);
    }

    private OutputStream openDigest(String path) throws Exception {
        counts.putIfAbsent(nameCount(path, "files"), 0L);
        return digests.streamOf(nameCount(path, "files"));
    }

    private static String nameCount(String path, String unit) {
        return DumpedEntry.display(BackupScope.topLevelOf(path)) + " " + unit;
    }

    private static String readLine(InputStream dump) throws IOException {
        var line = new StringBuilder();
        for (int next; (next = dump.read()) != '\n'; line.append((char) next)) {
            if (next < 0) {
                throw new EOFException("the dump ends too early");
            }
        }
        return line.toString();
    }
}
