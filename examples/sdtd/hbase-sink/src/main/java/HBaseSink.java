import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.types.RowKind;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.TableExistsException;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.*;
import org.apache.hadoop.hbase.util.Bytes;

/**
 * Writes rows to a table of HBase, which it creates. The first column is the row's key, and the others become texts in the family `d`.
 *
 * <p>A checkpoint completes only when HBase has all rows before it. So after a failure, rows may be written again, but none is lost.
 */
public class HBaseSink implements Sink<RowData> {
    private static final byte[] FAMILY = Bytes.toBytes("d");
    private static final int MAX_PENDING_ROWS = 1000;

    private final String quorum;
    private final String table;
    private final RowType columns;

    HBaseSink(String quorum, String table, RowType columns) {
        this.quorum = quorum;
        this.table = table;
        this.columns = columns;
    }

    @Override
    public SinkWriter<RowData> createWriter(WriterInitContext context) throws IOException {
        var config = HBaseConfiguration.create();
        config.set("hbase.zookeeper.quorum", quorum);
        // A board that is off does not refuse connections; it is silent. Ask again after this time.
        config.setInt("hbase.rpc.timeout", 15_000);
        config.setInt("zookeeper.session.timeout", 12_000);
        return new Writer(ConnectionFactory.createConnection(config));
    }

    private class Writer implements SinkWriter<RowData> {
        private final Connection connection;
        /** The latest change of each row. Within one request, HBase would apply two changes of a row in any order. */
        private final Map<String, Mutation> pending = new HashMap<>();
        private boolean hasTable;

        Writer(Connection connection) {
            this.connection = connection;
        }

        @Override
        public void write(RowData row, Context context) throws IOException, InterruptedException {
            var key = String.valueOf(readField(row, 0));
            if (row.getRowKind() == RowKind.DELETE) {
                pending.put(key, new Delete(Bytes.toBytes(key)));
            } else {
                var put = new Put(Bytes.toBytes(key));
                for (int index = 1; index < columns.getFieldCount(); index++) {
                    put.addColumn(FAMILY, Bytes.toBytes(columns.getFieldNames().get(index)), Bytes.toBytes(String.valueOf(readField(row, index))));
                }
                pending.put(key, put);
            }
            if (pending.size() >= MAX_PENDING_ROWS) {
                flush(false);
            }
        }

        private Object readField(RowData row, int index) {
            return RowData.createFieldGetter(columns.getTypeAt(index), index).getFieldOrNull(row);
        }

        /** Flink calls this at each checkpoint. */
        @Override
        public void flush(boolean isEndOfInput) throws IOException, InterruptedException {
            if (!hasTable) {
                createTable();
                hasTable = true;
            }
            try (var client = connection.getTable(TableName.valueOf(table))) {
                client.batch(new ArrayList<>(pending.values()), new Object[pending.size()]);
            }
            pending.clear();
        }

        private void createTable() throws IOException {
            var name = TableName.valueOf(table);
            try (var admin = connection.getAdmin()) {
                if (!admin.tableExists(name)) {
                    admin.createTable(TableDescriptorBuilder.newBuilder(name).setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY)).build());
                }
            } catch (TableExistsException otherWriterWasFaster) {
                return;
            }
        }

        @Override
        public void close() throws IOException {
            connection.close();
        }
    }
}
