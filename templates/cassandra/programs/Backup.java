// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.datastax.driver.core.BoundStatement;
import com.datastax.driver.core.Cluster;
import com.datastax.driver.core.ConsistencyLevel;
import com.datastax.driver.core.DataType;
import com.datastax.driver.core.Metadata;
import com.datastax.driver.core.PreparedStatement;
import com.datastax.driver.core.ProtocolVersion;
import com.datastax.driver.core.QueryOptions;
import com.datastax.driver.core.ResultSetFuture;
import com.datastax.driver.core.Row;
import com.datastax.driver.core.Session;
import com.datastax.driver.core.SocketOptions;
import com.datastax.driver.core.exceptions.DriverException;
import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Dumps, restores or counts the users' keyspaces through CQL: Backup dump|count|stage|discard|restore ADDRESS PORT SERVERS
 *
 * <p>The dump is a list of records, each after a letter: S is a statement of the schema, T a table, R a row of that table,
 * and E the end. Values are the bytes of the native protocol, so all types work. Each keeps the rest of its time to live.
 */
public class Backup {
    private static final List<String> OWN_KEYSPACES =
            List.of("system", "system_auth", "system_distributed", "system_schema", "system_traces", "sdtd_check");
    private static final Pattern REPLICA_COUNT = Pattern.compile("(?<=': ')\\d+(?=')");
    private static final int WRITES_AT_ONCE = 16;
    /** The beginning of the names of the keyspaces in which a restore is tried. */
    private static final String STAGED = "sdtd_staged_";
    private static final String DROP_KEYSPACE = "DROP KEYSPACE IF EXISTS ";

    /** A column: its name as CQL writes it, its kind such as `clustering` or `static`, and whether it is a counter. */
    private static final class Column {
        String name;
        String kind;
        boolean isCounter;

        boolean isKey() {
            return kind.equals("partition_key") || kind.equals("clustering");
        }

        boolean hasTtl() {
            return !isKey() && !isCounter;
        }
    }

    /** The value of a column in a row, which can be null, and its seconds to live; 0 is forever. */
    private static final class Cell {
        Column column;
        ByteBuffer value;
        int ttl;
    }

    private final Session session;
    private final ArrayDeque<ResultSetFuture> writes = new ArrayDeque<>();
    private final Map<String, PreparedStatement> prepared = new HashMap<>();

    private Backup(Session session) {
        this.session = session;
    }

    public static void main(String[] args) throws IOException {
        var options = new QueryOptions().setConsistencyLevel(ConsistencyLevel.QUORUM).setFetchSize(500).setMetadataEnabled(false);
        var builder = Cluster.builder().addContactPoint(args[1]).withPort(Integer.parseInt(args[2]))
                .withProtocolVersion(ProtocolVersion.V4).withoutMetrics().withQueryOptions(options)
                .withCredentials("admin", Files.readAllLines(Path.of(args[4])).get(0))
                .withMaxSchemaAgreementWaitSeconds(120)
                .withSocketOptions(new SocketOptions().setConnectTimeoutMillis(30_000).setReadTimeoutMillis(180_000));
        try {
            var backup = new Backup(builder.build().connect());
            switch (args[0]) {
                case "dump":
                    backup.dump(new DataOutputStream(new BufferedOutputStream(new FileOutputStream(FileDescriptor.out), 1 << 16)));
                    break;
                case "restore":
                    backup.load(Integer.parseInt(args[3]), false);
                    break;
                case "stage":
                    backup.stage(Integer.parseInt(args[3]));
                    break;
                case "discard":
                    backup.discard();
                    break;
                default:
                    backup.countRows();
            }
        } catch (DriverException | IOException error) {
            System.err.println(error);
            System.exit(2);
        } catch (RuntimeException | Error error) {
            error.printStackTrace();
            System.exit(2);
        }
        // The driver's threads would keep the program running.
        System.exit(0);
    }

    /** Returns the names of the users' keyspaces. */
    private List<String> listKeyspaces() {
        var names = queryNames("SELECT keyspace_name FROM system_schema.keyspaces");
        names.removeIf(name -> OWN_KEYSPACES.contains(name) || name.startsWith(STAGED));
        return names;
    }

    /** Returns the names of a keyspace's tables, without materialized views. */
    private List<String> listTables(String keyspace) {
        return queryNames("SELECT table_name FROM system_schema.tables WHERE keyspace_name = ?", keyspace);
    }

    /** Returns the first column of a statement's rows. */
    private List<String> queryNames(String statement, Object... values) {
        return session.execute(statement, values).all().stream().map(row -> row.getString(0)).collect(Collectors.toList());
    }

    /** Returns the columns of a table. */
    private List<Column> listColumns(String keyspace, String table) {
        var columns = new ArrayList<Column>();
        var statement = "SELECT column_name, kind, type FROM system_schema.columns WHERE keyspace_name = ? AND table_name = ?";
        for (Row row : session.execute(statement, keyspace, table)) {
            var column = new Column();
            column.name = Metadata.quote(row.getString(0));
            column.kind = row.getString(1);
            column.isCounter = row.getString(2).equals("counter");
            columns.add(column);
        }
        return columns;
    }

    /** Returns the name of a table as CQL writes it. */
    private static String quoteTable(String keyspace, String table) {
        return Metadata.quote(keyspace) + "." + Metadata.quote(table);
    }

    /** Reports the number of rows of each table. It reads their keys page by page: `count(*)` times out for large tables. */
    private void countRows() {
        for (var keyspace : listKeyspaces()) {
            for (var table : listTables(keyspace)) {
                var keys = listColumns(keyspace, table).stream().filter(Column::isKey).map(column -> column.name);
                var rows = session.execute("SELECT " + keys.collect(Collectors.joining(", ")) + " FROM " + quoteTable(keyspace, table));
                long count = 0;
                while (rows.one() != null) {
                    count++;
                }
                System.err.println("@count " + count + " " + keyspace + "." + table);
            }
        }
    }

    /** Writes the schema and the rows of each keyspace. */
    private void dump(DataOutputStream output) throws IOException {
        for (var keyspace : listKeyspaces()) {
            // Before the schema, so that this has all of them even if one is created meanwhile.
            var tables = listTables(keyspace);
            output.write('S');
            writeText(output, DROP_KEYSPACE + Metadata.quote(keyspace));
            for (Row row : session.execute("DESCRIBE KEYSPACE " + Metadata.quote(keyspace))) {
                output.write('S');
                writeText(output, row.getString("create_statement"));
            }
            for (var table : tables) {
                dumpTable(output, keyspace, table, keyspace);
            }
        }
        output.write('E');
        output.flush();
    }

    /** Writes the columns and the rows of a table, and reports them as those of a table in the keyspace `ownName`. */
    private void dumpTable(DataOutputStream output, String keyspace, String table, String ownName) throws IOException {
        var columns = listColumns(keyspace, table);
        var selectors = new ArrayList<String>();
        output.write('T');
        writeText(output, quoteTable(keyspace, table));
        output.writeInt(columns.size());
        for (var column : columns) {
            writeText(output, column.name);
            writeText(output, column.kind);
            output.writeBoolean(column.isCounter);
            selectors.add(column.hasTtl() ? column.name + ", ttl(" + column.name + ")" : column.name);
        }

        var sums = new TableSums();
        for (Row row : session.execute("SELECT " + String.join(", ", selectors) + " FROM " + quoteTable(keyspace, table))) {
            output.write('R');
            var cells = new ArrayList<Cell>();
            int index = 0;
            for (var column : columns) {
                var cell = new Cell();
                cell.column = column;
                cell.value = row.getBytesUnsafe(index++);
                writeValue(output, cell.value);
                if (column.hasTtl()) {
                    cell.ttl = readTtl(row, index++);
                    output.writeInt(cell.ttl);
                }
                cells.add(cell);
            }
            sums.addRow(cells);
        }
        sums.report(ownName + "." + table);
    }

    /** The number of rows of a table, and the sum of the hashes of those values that don't expire. */
    private static final class TableSums {
        private long count;
        private long expiring;
        private long digest;
        private List<ByteBuffer> lastPartition;

        void addRow(List<Cell> cells) {
            var keys = cellsOfKind(cells, "partition_key");
            var partition = keys.stream().map(cell -> cell.value).collect(Collectors.toList());
            if (!partition.equals(lastPartition)) {
                cellsOfKind(cells, "static").forEach(cell -> addValue(keys, cell));
            }
            lastPartition = partition;

            var clustering = cellsOfKind(cells, "clustering");
            var values = cellsOfKind(cells, "regular");
            keys.addAll(clustering);
            values.forEach(cell -> addValue(keys, cell));
            if (values.isEmpty() && (!clustering.isEmpty() || !hasClustering(cells))) {
                addValue(keys, keys.get(0));
            }
            count++;
            expiring += cells.stream().anyMatch(cell -> cell.ttl > 0) ? 1 : 0;
        }

        private void addValue(List<Cell> keys, Cell value) {
            if (value.ttl > 0) {
                return;
            }
            try {
                var hash = MessageDigest.getInstance("SHA-256");
                hash.update(value.column.name.getBytes(UTF_8));
                for (var cell : keys) {
                    hash.update(ByteBuffer.allocate(4).putInt(0, cell.value.remaining()));
                    hash.update(cell.value.duplicate());
                }
                hash.update(value.value.duplicate());
                digest += ByteBuffer.wrap(hash.digest()).getLong();
            } catch (NoSuchAlgorithmException error) {
                throw new IllegalStateException(error);
            }
        }

        void report(String name) {
            System.err.println("@count " + count + ":" + Long.toHexString(digest) + " " + name);
            if (expiring > 0) {
                System.err.println("@expiring " + expiring + " " + name);
            }
        }
    }

    private static boolean hasClustering(List<Cell> cells) {
        return cells.stream().anyMatch(cell -> cell.column.kind.equals("clustering"));
    }

    /** Returns the seconds that a value has to live, or 0 for forever. A collection gets those of its longest-lived element. */
    private static int readTtl(Row row, int index) {
        if (row.isNull(index) || row.getColumnDefinitions().getType(index).getName() == DataType.Name.INT) {
            return row.isNull(index) ? 0 : row.getInt(index);
        }
        var list = row.getBytesUnsafe(index);
        int longest = 0;
        for (int left = list.getInt(); left > 0; left--) {
            if (list.getInt() <= 0) {
                return 0;
            }
            longest = Math.max(longest, list.getInt());
        }
        return longest;
    }

    /** Loads the dump under other names, and reports what has arrived. */
    private void stage(int servers) throws IOException {
        discard();
        var nowhere = new DataOutputStream(OutputStream.nullOutputStream());
        for (var keyspace : load(servers, true).entrySet()) {
            for (var table : listTables(keyspace.getValue())) {
                dumpTable(nowhere, keyspace.getValue(), table, keyspace.getKey());
            }
        }
        System.err.println("@staged");
    }

    /** Drops the keyspaces of a trial. */
    private void discard() {
        for (var keyspace : queryNames("SELECT keyspace_name FROM system_schema.keyspaces")) {
            if (keyspace.startsWith(STAGED)) {
                session.execute(DROP_KEYSPACE + Metadata.quote(keyspace));
            }
        }
    }

    /** Returns a statement for a trial: in another keyspace, whose tables leave no snapshot when they are dropped. */
    private static String moveStatement(String statement, String keyspace, String staged) {
        var before = "(?<=\\b(?:KEYSPACE|TABLE|TYPE|ON|VIEW|FROM|FUNCTION|AGGREGATE) )";
        return statement.replaceAll(before + "\"?" + keyspace + "\"?(?=\\.| WITH )", staged)
                .replace("allow_auto_snapshot = true", "allow_auto_snapshot = false");
    }

    /**
     * Replaces the keyspaces of the dump on the standard input. None gets more replicas than there are servers.
     * In a trial it creates others instead, and returns their names by those in the dump.
     */
    private Map<String, String> load(int servers, boolean isTrial) throws IOException {
        var input = new DataInputStream(new BufferedInputStream(System.in, 1 << 16));
        var stagedNames = new LinkedHashMap<String, String>();
        String keyspace = null;
        String table = null;
        List<Column> columns = List.of();
        List<ByteBuffer> lastPartition = null;
        for (int letter = input.readByte(); letter != 'E'; letter = input.readByte()) {
            if (letter == 'S') {
                awaitWrites(0);
                var statement = readText(input);
                if (isTrial && statement.startsWith(DROP_KEYSPACE)) {
                    keyspace = statement.substring(DROP_KEYSPACE.length()).replace("\"", "");
                    stagedNames.put(keyspace, STAGED + stagedNames.size());
                    continue;
                }
                session.execute(limitReplicas(isTrial ? moveStatement(statement, keyspace, stagedNames.get(keyspace)) : statement, servers));
            } else if (letter == 'T') {
                table = readText(input);
                if (isTrial) {
                    table = stagedNames.get(keyspace) + table.substring(table.indexOf('.'));
                }
                columns = readColumns(input);
                lastPartition = null;
            } else {
                var cells = readCells(input, columns);
                var partition = cellsOfKind(cells, "partition_key").stream().map(cell -> cell.value).collect(Collectors.toList());
                restoreRow(table, cells, !partition.equals(lastPartition));
                lastPartition = partition;
            }
        }
        awaitWrites(0);
        return stagedNames;
    }

    /** Returns a statement that gives a keyspace at most one replica for each server; other statements stay as they are. */
    private static String limitReplicas(String statement, int servers) {
        if (!statement.startsWith("CREATE KEYSPACE ")) {
            return statement;
        }
        var limited = REPLICA_COUNT.matcher(statement).replaceAll(count -> "" + Math.min(Integer.parseInt(count.group()), servers));
        if (!limited.equals(statement)) {
            System.err.println("@warning the keyspace " + statement.split(" ")[2] + " gets fewer replicas than it had: " + servers);
        }
        return limited;
    }

    /** Writes a row. Each row of a partition repeats its static values, so only the first one writes them. */
    private void restoreRow(String table, List<Cell> cells, boolean isFirstOfPartition) {
        var keys = cellsOfKind(cells, "partition_key");
        if (isFirstOfPartition) {
            writeCells(table, keys, cellsOfKind(cells, "static"));
        }
        var clustering = cellsOfKind(cells, "clustering");
        // A partition with nothing but static values has a row without clustering values.
        if (clustering.isEmpty() && hasClustering(cells)) {
            return;
        }
        keys.addAll(clustering);
        var values = cellsOfKind(cells, "regular");
        if (values.isEmpty()) {
            sendWrite(formatInsert(table, keys), keys, null);
        }
        writeCells(table, keys, values);
    }

    /** Returns the cells of one kind of column that have a value. */
    private static List<Cell> cellsOfKind(List<Cell> cells, String kind) {
        return cells.stream().filter(cell -> cell.value != null && cell.column.kind.equals(kind)).collect(Collectors.toList());
    }

    /** Writes values under a key: with one statement for each time to live, or one for all counters. */
    private void writeCells(String table, List<Cell> keys, List<Cell> values) {
        for (var group : values.stream().collect(Collectors.groupingBy(cell -> cell.ttl)).values()) {
            var cells = new ArrayList<>(group);
            cells.addAll(keys);
            if (group.get(0).column.isCounter) {
                var sums = formatCells(group, "%1$s = %1$s + ?", ", ");
                sendWrite("UPDATE " + table + " SET " + sums + " WHERE " + formatCells(keys, "%s = ?", " AND "), cells, null);
            } else {
                sendWrite(formatInsert(table, cells) + " USING TTL ?", cells, group.get(0).ttl);
            }
        }
    }

    /** Returns the statement that inserts these cells. */
    private static String formatInsert(String table, List<Cell> cells) {
        return "INSERT INTO " + table + " (" + formatCells(cells, "%s", ", ") + ") VALUES (" + formatCells(cells, "?", ", ") + ")";
    }

    /** Joins a text for each cell, in which `%s` is the name of its column. */
    private static String formatCells(List<Cell> cells, String format, String separator) {
        return cells.stream().map(cell -> String.format(format, cell.column.name)).collect(Collectors.joining(separator));
    }

    /** Starts a write with the values of the cells, and then the time to live if there is one. */
    private void sendWrite(String statement, List<Cell> cells, Integer ttl) {
        if (prepared.size() > 1000) {
            prepared.clear();
        }
        BoundStatement bound = prepared.computeIfAbsent(statement, text -> session.prepare(text)).bind();
        for (int index = 0; index < cells.size(); index++) {
            bound.setBytesUnsafe(index, cells.get(index).value);
        }
        if (ttl != null) {
            bound.setInt(cells.size(), ttl);
        }
        // An insert may go to another server after an error. An addition to a counter could count twice.
        writes.add(session.executeAsync(bound.setIdempotent(statement.startsWith("INSERT"))));
        awaitWrites(WRITES_AT_ONCE);
    }

    /** Waits until at most so many writes are unanswered; throws the error of one that has failed. */
    private void awaitWrites(int most) {
        while (writes.size() > most) {
            writes.remove().getUninterruptibly();
        }
    }

    private static List<Column> readColumns(DataInputStream input) throws IOException {
        var columns = new ArrayList<Column>();
        for (int left = input.readInt(); left > 0; left--) {
            var column = new Column();
            column.name = readText(input);
            column.kind = readText(input);
            column.isCounter = input.readBoolean();
            columns.add(column);
        }
        return columns;
    }

    private static List<Cell> readCells(DataInputStream input, List<Column> columns) throws IOException {
        var cells = new ArrayList<Cell>();
        for (var column : columns) {
            var cell = new Cell();
            cell.column = column;
            cell.value = readValue(input);
            cell.ttl = column.hasTtl() ? input.readInt() : 0;
            cells.add(cell);
        }
        return cells;
    }

    private static void writeText(DataOutputStream output, String text) throws IOException {
        writeValue(output, UTF_8.encode(text));
    }

    private static String readText(DataInputStream input) throws IOException {
        return UTF_8.decode(readValue(input)).toString();
    }

    /** Writes bytes after their length, which is -1 for null. */
    private static void writeValue(DataOutputStream output, ByteBuffer value) throws IOException {
        output.writeInt(value == null ? -1 : value.remaining());
        if (value != null) {
            var bytes = new byte[value.remaining()];
            value.duplicate().get(bytes);
            output.write(bytes);
        }
    }

    /** Reads what `writeValue` wrote. */
    private static ByteBuffer readValue(DataInputStream input) throws IOException {
        int length = input.readInt();
        if (length < 0) {
            return null;
        }
        var bytes = new byte[length];
        input.readFully(bytes);
        return ByteBuffer.wrap(bytes);
    }
}
