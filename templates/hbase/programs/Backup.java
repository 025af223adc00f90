// Written by sdtd; it is overwritten by the next deploy.
import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.security.DigestOutputStream;
import java.security.MessageDigest;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.hadoop.hbase.Cell;
import org.apache.hadoop.hbase.CellUtil;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.HConstants;
import org.apache.hadoop.hbase.NamespaceDescriptor;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.Scan;
import org.apache.hadoop.hbase.client.TableDescriptor;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.filter.KeyOnlyFilter;

/**
 * Dumps, restores or counts the users' tables: Backup dump|count|stage|discard|restore
 *
 * <p>The dump is a list of records, each after a letter: T is a table with the first rows of its regions, C a cell of
 * that table, and E the end. Cells keep all their versions, with their timestamps.
 */
public class Backup {
    /** The namespace in which a restore is tried. */
    private static final String STAGED = "sdtd_staged";

    private final Connection connection;
    private final Admin admin;

    private Backup(Connection connection) throws IOException {
        this.connection = connection;
        this.admin = connection.getAdmin();
    }

    public static void main(String[] args) throws Exception {
        var output = new DataOutputStream(new BufferedOutputStream(new FileOutputStream(FileDescriptor.out), 1 << 16));
        // Nothing else may get into the dump.
        System.setOut(System.err);
        var settings = HBaseConfiguration.create();
        // What the servers have once accepted must not be too large for this client.
        settings.setInt("hbase.client.keyvalue.maxsize", 0);
        try (var connection = ConnectionFactory.createConnection(settings)) {
            var backup = new Backup(connection);
            switch (args[0]) {
                case "dump":
                    backup.dump(output);
                    break;
                case "stage":
                    backup.discard();
                    backup.load(true);
                    System.err.println("@staged");
                    break;
                case "discard":
                    backup.discard();
                    break;
                case "restore":
                    backup.load(false);
                    break;
                default:
                    backup.countCells();
            }
        } catch (IOException error) {
            System.err.println(error.toString().lines().findFirst().orElse(""));
            System.exit(2);
        }
        // The client's threads would keep the program running.
        System.exit(0);
    }

    private List<TableDescriptor> listTables() throws IOException {
        var tables = admin.listTableDescriptors().stream();
        return tables.filter(table -> !table.getTableName().getNamespaceAsString().equals(STAGED)).collect(Collectors.toList());
    }

    private static Scan scanAll() {
        return new Scan().readAllVersions().setAllowPartialResults(true).setCacheBlocks(false);
    }

    private void countCells() throws IOException {
        for (var descriptor : listTables()) {
            var name = descriptor.getTableName();
            // A table that is disabled can't be read, and must not pass for an empty one.
            long count = 1;
            if (admin.isTableEnabled(name)) {
                count = 0;
                try (var table = connection.getTable(name); var rows = table.getScanner(scanAll().setFilter(new KeyOnlyFilter()))) {
                    for (var row = rows.next(); row != null; row = rows.next()) {
                        count += row.size();
                    }
                }
            }
            System.err.println("@count " + count + " " + name);
        }
    }

    private void dump(DataOutputStream output) throws Exception {
        for (var descriptor : listTables()) {
            var name = descriptor.getTableName();
            if (!admin.isTableEnabled(name)) {
                System.err.println("@warning the table " + name + " is left out: it is disabled");
                continue;
            }

            output.write('T');
            writeBytes(output, TableDescriptorBuilder.toByteArray(descriptor));
            try (var regions = connection.getRegionLocator(name)) {
                var starts = regions.getStartKeys();
                output.writeInt(starts.length - 1);
                for (var start : Arrays.copyOfRange(starts, 1, starts.length)) {
                    writeBytes(output, start);
                }
            }
            dumpCells(output, descriptor, name);
        }
        output.write('E');
        output.flush();
    }

    /** Writes the cells of a table, and reports them as those of the table `ownName`. */
    private void dumpCells(DataOutputStream output, TableDescriptor descriptor, TableName ownName) throws Exception {
        var hash = MessageDigest.getInstance("SHA-256");
        var hashed = new DataOutputStream(new DigestOutputStream(output, hash));
        long count = 0;
        long expiring = 0;
        long digest = 0;
        try (var table = connection.getTable(descriptor.getTableName()); var rows = table.getScanner(scanAll())) {
            for (var row = rows.next(); row != null; row = rows.next()) {
                for (Cell cell : row.rawCells()) {
                    var family = CellUtil.cloneFamily(cell);
                    output.write('C');
                    writeBytes(hashed, CellUtil.cloneRow(cell));
                    writeBytes(hashed, family);
                    writeBytes(hashed, CellUtil.cloneQualifier(cell));
                    hashed.writeLong(cell.getTimestamp());
                    writeBytes(hashed, CellUtil.cloneValue(cell));

                    long cellDigest = ByteBuffer.wrap(hash.digest()).getLong();
                    count++;
                    if (descriptor.getColumnFamily(family).getTimeToLive() == HConstants.FOREVER) {
                        digest += cellDigest;
                    } else {
                        expiring++;
                    }
                }
            }
        }
        System.err.println("@count " + count + ":" + Long.toHexString(digest) + " " + ownName);
        if (expiring > 0) {
            System.err.println("@expiring " + expiring + " " + ownName);
        }
    }

    /** Replaces the tables of the dump on the standard input. A trial loads, reports and drops one after another. */
    private void load(boolean isTrial) throws Exception {
        var input = new DataInputStream(new BufferedInputStream(System.in, 1 << 16));
        int letter = input.readByte();
        for (int number = 0; letter == 'T'; number++) {
            var saved = TableDescriptorBuilder.parseFrom(readBytes(input));
            var starts = new ArrayList<byte[]>();
            for (int left = input.readInt(); left > 0; left--) {
                starts.add(readBytes(input));
            }

            var name = isTrial ? TableName.valueOf(STAGED, "table" + number) : saved.getTableName();
            var descriptor = TableDescriptorBuilder.copy(name, saved);
            createTable(saved.isReadOnly() ? TableDescriptorBuilder.newBuilder(descriptor).setReadOnly(false).build() : descriptor, starts);
            try (var writer = connection.getBufferedMutator(name)) {
                for (letter = input.readByte(); letter == 'C'; letter = input.readByte()) {
                    writer.mutate(new Put(readBytes(input)).addColumn(readBytes(input), readBytes(input), input.readLong(), readBytes(input)));
                }
            }

            if (isTrial) {
                dumpCells(new DataOutputStream(OutputStream.nullOutputStream()), descriptor, saved.getTableName());
                dropTable(name);
            } else if (saved.isReadOnly()) {
                admin.modifyTable(descriptor);
            }
        }
    }

    /** Creates a table with its namespace, in place of one of that name. */
    private void createTable(TableDescriptor descriptor, List<byte[]> starts) throws IOException {
        var namespace = descriptor.getTableName().getNamespaceAsString();
        if (!Arrays.asList(admin.listNamespaces()).contains(namespace)) {
            admin.createNamespace(NamespaceDescriptor.create(namespace).build());
        }
        if (admin.tableExists(descriptor.getTableName())) {
            dropTable(descriptor.getTableName());
        }
        admin.createTable(descriptor, starts.isEmpty() ? null : starts.toArray(new byte[0][]));
    }

    private void dropTable(TableName name) throws IOException {
        if (admin.isTableEnabled(name)) {
            admin.disableTable(name);
        }
        admin.deleteTable(name);
    }

    private void discard() throws IOException {
        if (Arrays.asList(admin.listNamespaces()).contains(STAGED)) {
            for (var name : admin.listTableNamesByNamespace(STAGED)) {
                dropTable(name);
            }
            admin.deleteNamespace(STAGED);
        }
    }

    private static void writeBytes(DataOutputStream output, byte[] bytes) throws IOException {
        output.writeInt(bytes.length);
        output.write(bytes);
    }

    private static byte[] readBytes(DataInputStream input) throws IOException {
        var bytes = new byte[input.readInt()];
        input.readFully(bytes);
        return bytes;
    }
}
