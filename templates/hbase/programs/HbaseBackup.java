// Written by sdtd; it is overwritten by the next deploy.
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.NamespaceDescriptor;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Scan;
import org.apache.hadoop.hbase.filter.KeyOnlyFilter;
import org.apache.hadoop.hbase.snapshot.HBaseSnapshotException;
import org.apache.hadoop.hbase.snapshot.SnapshotDescriptionUtils;
import org.apache.hadoop.hbase.util.CommonFSUtils;
import org.apache.hadoop.hbase.util.TableDescriptorChecker;

/**
 * The backup hook for the users' tables: HbaseBackup dump|count|stage|discard|restore
 *
 * <p>It works on HBase's snapshots, since a scan does not give a cell's own time to live. For each table, a dump has a directory
 * with the name of its {@link TableSnapshot}, and as its last file the marker {@code enabled} or {@code disabled}.
 */
public final class HbaseBackup {
    private static final String SNAPSHOT_PREFIX = "sdtd-backup-";
    /** An older snapshot is left over from a hook that was killed: none may run for so long. */
    private static final Duration MAX_SNAPSHOT_AGE = Duration.ofHours(48);
    private static final int MAX_SNAPSHOT_ATTEMPTS = 3;
    private static final String ENABLED = "enabled";
    private static final String DISABLED = "disabled";

    private final Configuration configuration;
    private final Admin admin;
    private final FileSystem files;
    private final Path root;
    private final Path scratch;
    private final Path unpacked;

    private HbaseBackup(Configuration configuration) throws IOException {
        this.configuration = configuration;
        admin = ConnectionFactory.createConnection(configuration).getAdmin();
        root = CommonFSUtils.getRootDir(configuration);
        files = root.getFileSystem(configuration);
        scratch = new Path(root, ".sdtd-scratch");
        unpacked = new Path(root, ".sdtd-unpacked");
    }

    public static void main(String[] arguments) {
        // Standard output carries the dump, so all other output goes to standard error.
        System.setOut(System.err);
        int exitCode = 2;
        try {
            new HbaseBackup(HBaseConfiguration.create()).run(arguments[0]);
            exitCode = 0;
        } catch (IOException | Refusal error) {
            System.err.println(DumpStream.summarize(error));
        } catch (Exception | Error error) {
            error.printStackTrace();
        }
        // The client's threads would keep the program running.
        System.exit(exitCode);
    }

    private void run(String action) throws Exception {
        switch (action) {
            case "dump":
                dump();
                break;
            case "count":
                countCells();
                break;
            case "discard":
                files.delete(unpacked, true);
                break;
            default:
                try {
                    load(action.equals("stage"));
                } finally {
                    files.delete(unpacked, true);
                }
        }
    }

    private void countCells() throws IOException {
        for (var name : admin.listTableNames()) {
            // A table that is disabled can't be read, and must not be reported as empty.
            long count = 1;
            if (admin.isTableEnabled(name)) {
                count = 0;
                var scan = new Scan().readAllVersions().setAllowPartialResults(true).setCacheBlocks(false).setFilter(new KeyOnlyFilter());
                try (var table = admin.getConnection().getTable(name); var rows = table.getScanner(scan)) {
                    for (var row : rows) {
                        count += row.size();
                    }
                }
            }
            System.err.println("@count " + count + " " + name);
        }
    }

    private void dump() throws IOException {
        deleteLeftovers();
        var prefix = SNAPSHOT_PREFIX + UUID.randomUUID() + "-";
        Runtime.getRuntime().addShutdownHook(new Thread(() -> deleteSnapshots(prefix)));

        var dump = new DumpStream(new FileOutputStream(FileDescriptor.out));
        var tables = admin.listTableNames();
        for (int number = 0; number < tables.length; number++) {
            var table = tables[number];
            try {
                var snapshot = takeSnapshot(table, prefix + number);
                var report = snapshot.summarize();
                snapshot.export(dump, snapshot.name + "/");
                dump.add(snapshot.name + "/" + (admin.isTableEnabled(table) ? ENABLED : DISABLED), new byte[0]);
                admin.deleteSnapshot(snapshot.name);
                System.err.println(report);
            } catch (Exception | OutOfMemoryError error) {
                System.err.println("@failed the table " + table + " can't be read: " + DumpStream.summarize(error));
            }
        }
        dump.finish();
    }

    /** A snapshot fails if a region of the table splits or moves meanwhile, so it is retried. */
    private TableSnapshot takeSnapshot(TableName table, String name) throws IOException, InterruptedException {
        for (int attempt = 1; ; attempt++) {
            try {
                admin.snapshot(name, table);
                return new TableSnapshot(configuration, root, name, scratch);
            } catch (HBaseSnapshotException error) {
                if (attempt == MAX_SNAPSHOT_ATTEMPTS) {
                    throw error;
                }
                Thread.sleep(5000);
            }
        }
    }

    private void deleteSnapshots(String prefix) {
        try {
            admin.deleteSnapshots(Pattern.compile(prefix + ".*"));
        } catch (IOException error) {
            System.err.println("@warning a snapshot stays until a backup two days later: " + DumpStream.summarize(error));
        }
    }

    /** Age is judged by the directory's time, since a snapshot that is being restored has the creation time of its backup. */
    private void deleteLeftovers() throws IOException {
        var snapshots = new Path(SnapshotDescriptionUtils.getSnapshotsDir(root), SNAPSHOT_PREFIX + "*");
        for (var pattern : List.of(snapshots, new Path(scratch, "*"))) {
            for (var directory : files.globStatus(pattern)) {
                if (directory.getModificationTime() < System.currentTimeMillis() - MAX_SNAPSHOT_AGE.toMillis()) {
                    files.delete(directory.getPath(), true);
                }
            }
        }
    }

    /** Unpacks the dump on the standard input. A trial reads its snapshots where they are; a restore clones them in place of the tables. */
    private void load(boolean isTrial) throws Exception {
        files.delete(unpacked, true);
        var markers = new ArrayList<Path>();
        DumpStream.unpack(DumpStream.openStandardInput(), name -> {
            var path = new Path(unpacked, name);
            if (path.getParent().getParent().equals(unpacked)) {
                markers.add(path);
            }
            return files.create(path);
        });

        var snapshots = new ArrayList<TableSnapshot>();
        for (var marker : markers) {
            var snapshot = new TableSnapshot(configuration, marker.getParent(), marker.getParent().getName(), scratch);
            // A region server aborts if it can't load a table's coprocessor.
            TableDescriptorChecker.sanityCheck(configuration, snapshot.getDescriptor());
            snapshots.add(snapshot);
        }

        for (int index = 0; index < snapshots.size(); index++) {
            if (isTrial) {
                System.err.println(snapshots.get(index).summarize());
            } else {
                replaceTable(snapshots.get(index), markers.get(index).getName().equals(ENABLED));
            }
        }
        if (isTrial) {
            System.err.println("@staged");
        }
    }

    private void replaceTable(TableSnapshot snapshot, boolean isEnabled) throws IOException {
        var table = snapshot.getDescriptor().getTableName();
        if (!Arrays.asList(admin.listNamespaces()).contains(table.getNamespaceAsString())) {
            admin.createNamespace(NamespaceDescriptor.create(table.getNamespaceAsString()).build());
        }
        // Delete the table before the snapshot's files are moved, since the table's own files go to the same archive.
        if (admin.tableExists(table)) {
            if (admin.isTableEnabled(table)) {
                admin.disableTable(table);
            }
            admin.deleteTable(table);
        }

        snapshot.moveTo(root);
        admin.cloneSnapshot(snapshot.name, table);
        admin.deleteSnapshot(snapshot.name);
        if (!isEnabled) {
            admin.disableTable(table);
        }
    }
}
