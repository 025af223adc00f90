// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.*;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.*;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.errors.RetriableException;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;
import org.postgresql.util.PSQLException;
import org.slf4j.LoggerFactory;

/**
 * Writes JSON messages to a table of PostgreSQL, each exactly once (docs/guides/connectors.md).
 *
 * 1. Rows are committed before put() returns, and Connect commits offsets only after that.
 * 2. A message's place is its row's key, so one that comes again adds no row. Its time is part of that key, since a
 *    topic that is created again begins at offset 0.
 * 3. A message that PostgreSQL refuses goes to the dead-letter topic. Any other error is tried again for ever.
 * 4. PartitionProgress finds out when the table lacks earlier messages, and the task then goes back.
 */
public final class PostgresSink extends SinkConnector {
    private static final String DEAD_LETTERS = "errors.deadletterqueue.topic.name";
    private static final Pattern URL = Pattern.compile("postgres(?:ql)?://(?:([^:@/]*)(?::([^@]*))?@)?([^/?]+/[^?]+)(?:\\?(.*))?");
    private static final List<String> OWN_COLUMNS = List.of("topic", "kafka_partition", "kafka_offset", "time", "key", "value");
    private static final ConfigDef SETTINGS = new ConfigDef()
        .define("database", Type.PASSWORD, Importance.HIGH, "The database, as postgresql://USER:PASSWORD@HOST:PORT/NAME or a URL for JDBC.")
        .define("table", Type.STRING, Importance.HIGH, "The table, which is created if it is missing.");

    private Map<String, String> settings;

    @Override
    public Config validate(Map<String, String> given) {
        var values = new ArrayList<>(SETTINGS.validate(given));
        given.forEach((key, value) -> {
            var problem = findProblem(key, Objects.toString(value, ""));
            if (problem != null) {
                values.removeIf(other -> other.name().equals(key));
                values.add(new ConfigValue(key, null, List.of(), new ArrayList<>(List.of("`" + key + "` " + problem))));
            }
        });
        return new Config(values);
    }

    static String findProblem(String key, String value) {
        if (key.equals("database") && !value.startsWith("jdbc:postgresql:") && !URL.matcher(value).matches()) {
            return "must have the form postgresql://USER:PASSWORD@HOST:PORT/NAME";
        } else if (key.equals("table") && !value.matches("([\\w-]{1,63}\\.)?[\\w-]{1,63}")) {
            return "must be a name of letters, digits, `_` and `-`, or SCHEMA.NAME";
        } else if (key.equals(DEAD_LETTERS) && value.isBlank()) {
            return "must name a topic: bad messages would be lost without one";
        } else if (key.startsWith("column.") && OWN_COLUMNS.contains(key.substring(7))) {
            return "is a column that the table has anyway; choose another name, as in `column.OTHER: TYPE from FIELD`";
        } else if (key.startsWith("column.") && value.matches(".*\\[\\d+].*")) {
            return "must name an element of a list with dots, as in `weather.0.code`";
        } else if (key.startsWith("column.") && !ColumnSetting.DEFINITION.matcher(value).matches()) {
            return "must be TYPE or `TYPE from FIELD`, with one of " + ColumnSetting.TYPES;
        }
        return null;
    }

    /** A task, which writes the partitions that it gets. */
    public static final class Writer extends SinkTask {
        private static final long RETRY_MS = 1000;
        /** How often a task without messages looks at its table. */
        private static final long IDLE_CHECK_MS = 10_000;

        /** A pause between two messages in which all brokers may have restarted. */
        private static final long MAX_UNCHECKED_PAUSE_MS = 5000;

        private final JsonConverter json = new JsonConverter();
        private Map<String, String> settings;
        private String table, positions;
        private TaskNote note;
        private Connection connection;
        private long rejected, checkedAtMs, receivedAtMs;
        private final Map<TopicPartition, PartitionProgress> progress = new HashMap<>();
        /** The columns, each with the number of rows of this task in which it is NULL. */
        private final Map<ColumnSetting, Long> nullCounts = new LinkedHashMap<>();
        private long rowCount;

        @Override
        public void start(Map<String, String> given) {
            settings = given;
            table = quoteName(settings.get("table")).replace(".", "\".\"");
            positions = table.replaceFirst("\"[^\"]+\"$", "sdtd_positions");
            new TreeMap<>(settings).forEach((key, value) -> {
                if (key.startsWith("column.")) {
                    nullCounts.put(new ColumnSetting(key.substring(7), value), 0L);
                }
            });
            note = new TaskNote(settings);
            json.configure(Map.of("schemas.enable", "false", "decimal.format", "numeric"), false);
            try {
                put(List.of());
            } catch (RetriableException noted) {
                // Connect calls put() again, also without messages.
            }
        }

        @Override
        public void put(Collection<SinkRecord> given) {
            if (given.isEmpty() && connection != null && System.currentTimeMillis() - checkedAtMs < IDLE_CHECK_MS) {
                return;
            }
            try {
                if (connection == null) {
                    connection = connect();
                    prepareTable();
                }
                writeBatch(given);
                if (!given.isEmpty()) {
                    receivedAtMs = System.currentTimeMillis();
                }
            } catch (SQLException error) {
                closeConnection();
                throw retryLater("table " + settings.get("table") + " can't be written: " + describeError(error));
            }
            checkedAtMs = System.currentTimeMillis();
            note.noteSuccess(describeNulls());
        }

        /** A mistyped field is no error for PostgreSQL, so this is the only sign of it. */
        private String describeNulls() {
            var remarks = new StringJoiner("; ");
            nullCounts.forEach((column, count) -> {
                if (count > 0) {
                    remarks.add("column " + column.name + " is NULL in " + count + " of the last " + rowCount + " rows, whose messages have no value at `" + column.field + "`");
                }
            });
            return remarks.toString();
        }

        private void writeBatch(Collection<SinkRecord> given) throws SQLException {
            if (System.currentTimeMillis() - receivedAtMs > MAX_UNCHECKED_PAUSE_MS) {
                progress.values().forEach(PartitionProgress::notePause);
            }
            var firstMessages = new HashMap<TopicPartition, PartitionProgress.Message>();
            for (var record : given) {
                firstMessages.putIfAbsent(partitionOf(record), new PartitionProgress.Message(record.originalKafkaOffset(), timestampOf(record)));
                progress.computeIfAbsent(partitionOf(record), partition -> new PartitionProgress());
            }

            var storedPositions = readPositions();
            var drafts = new HashMap<TopicPartition, PartitionProgress>();
            var seeks = new HashMap<TopicPartition, Long>();
            for (var partition : progress.keySet()) {
                var draft = progress.get(partition).copy();
                drafts.put(partition, draft);
                var offset = draft.findSeek(firstMessages.get(partition), storedPositions.getOrDefault(partition, 0L), maxOffset -> findNewestRows(partition, maxOffset));
                if (offset != null) {
                    seeks.put(partition, offset);
                }
            }

            var records = new ArrayList<>(given);
            records.removeIf(record -> seeks.containsKey(partitionOf(record)) || drafts.get(partitionOf(record)).isRepeated(record.originalKafkaOffset()));
            var refused = new IdentityHashMap<SinkRecord, String>();
            insertOrRefuse(records, refused);
            sendDeadLetters(records, refused);

            var reached = new HashMap<TopicPartition, Long>();
            records.forEach(record -> reached.put(partitionOf(record), record.originalKafkaOffset() + 1));
            writePositions(reached);

            // Only now: after an error, Connect would go back and still deliver these records first.
            context.offset(seeks);
            reached.forEach((partition, position) -> drafts.get(partition).noteWritten(position));
            progress.putAll(drafts);
        }

        private static TopicPartition partitionOf(SinkRecord record) {
            return new TopicPartition(record.originalTopic(), record.originalKafkaPartition());
        }

        private static long timestampOf(SinkRecord record) {
            return Objects.requireNonNullElse(record.timestamp(), 0L);
        }

        private PartitionProgress.Rows findNewestRows(TopicPartition partition, long maxOffset) throws SQLException {
            var ofPartition = " from " + table + " where topic = " + quoteText(partition.topic()) + " and kafka_partition = " + partition.partition();
            try (var statement = connection.createStatement()) {
                var rows = statement.executeQuery("select kafka_offset, round(extract(epoch from time) * 1000)" + ofPartition
                    + " and kafka_offset = (select max(kafka_offset)" + ofPartition + " and kafka_offset <= " + maxOffset + ")");
                long offset = -1;
                var timestampsMs = new HashSet<Long>();
                while (rows.next()) {
                    offset = rows.getLong(1);
                    timestampsMs.add(rows.getLong(2));
                }
                return timestampsMs.isEmpty() ? null : new PartitionProgress.Rows(offset, timestampsMs);
            }
        }

        private Map<TopicPartition, Long> readPositions() throws SQLException {
            var stored = new HashMap<TopicPartition, Long>();
            try (var statement = connection.createStatement()) {
                // This also fails if the table was dropped.
                var rows = statement.executeQuery("select topic, kafka_partition, next_offset from " + positions
                    + " where table_name = " + quoteText(table) + " and not exists (select from " + table + " where false)");
                while (rows.next()) {
                    stored.put(new TopicPartition(rows.getString(1), rows.getInt(2)), rows.getLong(3));
                }
            }
            return stored;
        }

        private void writePositions(Map<TopicPartition, Long> reached) throws SQLException {
            if (reached.isEmpty()) {
                return;
            }
            var rows = new StringJoiner(", ");
            reached.forEach((partition, offset) ->
                rows.add("(" + quoteText(table) + ", " + quoteText(partition.topic()) + ", " + partition.partition() + ", " + offset + ")"));
            try (var statement = connection.createStatement()) {
                statement.execute("insert into " + positions + " values " + rows
                    + " on conflict (table_name, topic, kafka_partition) do update set next_offset = excluded.next_offset");
            }
        }

        @Override
        public Map<TopicPartition, OffsetAndMetadata> preCommit(Map<TopicPartition, OffsetAndMetadata> offsets) {
            offsets.forEach((partition, next) -> progress.computeIfAbsent(partition, added -> new PartitionProgress()).noteCommitted(next.offset()));
            return offsets;
        }

        @Override
        public void close(Collection<TopicPartition> partitions) {
            progress.keySet().removeAll(partitions);
        }

        private RetriableException retryLater(String cause) {
            note.noteFailure(cause);
            context.timeout(RETRY_MS);
            var retry = new RetriableException(HostValues.SECRETS.mask(cause));
            // Connect logs it each second.
            retry.setStackTrace(new StackTraceElement[0]);
            return retry;
        }

        private Connection connect() throws SQLException {
            var options = new Properties();
            // A statement's own time limit could end its wait for a standby, and let it count as committed.
            options.putAll(Map.of("targetServerType", "primary", "connectTimeout", "3", "loginTimeout", "20", "socketTimeout", "30",
                "options", "-c lock_timeout=10s", "ApplicationName", "connector " + settings.get("name"), "logServerErrorDetail", "false"));

            var url = settings.get("database");
            var parts = URL.matcher(url);
            if (parts.matches()) {
                options.put("user", decode(parts.group(1)));
                options.put("password", decode(parts.group(2)));
                // The driver ignores the options that only libpq knows.
                url = "jdbc:postgresql://" + parts.group(3) + "?" + Objects.toString(parts.group(4), "");
            }
            var opened = new org.postgresql.Driver().connect(url, options);
            if (opened == null) {
                throw new SQLException("`database` is not a valid URL");
            }
            return opened;
        }

        private void prepareTable() throws SQLException {
            try (var statement = connection.createStatement()) {
                // `if not exists` would need the right to create them, even if they do exist.
                var schema = table.contains(".") ? table.substring(0, table.indexOf('.')) : null;
                if (schema != null && isMissing("to_regnamespace", schema)) {
                    statement.execute("create schema if not exists " + schema);
                }
                if (isMissing("to_regclass", positions)) {
                    statement.execute("create table if not exists " + positions + " (table_name text, topic text, kafka_partition integer,"
                        + " next_offset bigint, primary key (table_name, topic, kafka_partition))");
                }
                // Both statements are one transaction.
                if (isMissing("to_regclass", table)) {
                    statement.execute("create table " + table + " (topic text, kafka_partition integer, kafka_offset bigint,"
                        + " time timestamptz, key text, value jsonb, primary key (topic, kafka_partition, kafka_offset, time));"
                        + " delete from " + positions + " where table_name = " + quoteText(table));
                }
            }
            for (var column : nullCounts.keySet()) {
                prepareColumn(column);
            }
        }

        private boolean isMissing(String lookUp, String name) throws SQLException {
            try (var statement = connection.createStatement()) {
                var found = statement.executeQuery("select " + lookUp + "(" + quoteText(name) + ") is null");
                return found.next() && found.getBoolean(1);
            }
        }

        /** Adds a column that PostgreSQL computes from the JSON. Its comment is the setting that it was made from. */
        private void prepareColumn(ColumnSetting column) throws SQLException {
            var name = column.name;
            var definition = column.definition;
            var function = positions.replaceFirst("positions$", "to_" + column.type);
            try (var statement = connection.createStatement()) {
                var found = statement.executeQuery("select col_description(attrelid, attnum) from pg_attribute where attrelid = "
                    + quoteText(table) + "::regclass and attname = " + quoteText(name));
                if (found.next()) {
                    if (!definition.equals(found.getString(1))) {
                        throw new ConnectException("the table has a column " + name + " that is not `" + definition + "`. To have it computed anew, first run"
                            + " `alter table " + table + " drop column " + quoteName(name) + "`");
                    }
                    return;
                }

                if (column.needsFunction() && isMissing("to_regprocedure", function + "(jsonb)")) {
                    statement.execute(column.formatFunction(function));
                }
                // This rewrites the table, which can take long.
                connection.setNetworkTimeout(Runnable::run, 0);
                statement.execute("alter table " + table + " add column " + quoteName(name) + " " + column.type + " generated always as ("
                    + column.formatExpression(function) + ") stored; comment on column " + table + "." + quoteName(name) + " is " + quoteText(definition));
                connection.setNetworkTimeout(Runnable::run, 30_000);
            } catch (SQLException error) {
                // Waiting would not help, and a task that fails gets its earlier settings back.
                if (Objects.toString(error.getSQLState(), "").startsWith("22")) {
                    throw new ConnectException("column " + name + " can't be `" + definition + "`, since rows of the table have other values there: "
                        + describeError(error));
                }
                throw error;
            }
        }

        /** Inserts the records, and halves them until those that PostgreSQL refuses are found. */
        private void insertOrRefuse(List<SinkRecord> records, Map<SinkRecord, String> refused) throws SQLException {
            try {
                if (!records.isEmpty()) {
                    insert(records);
                }
            } catch (SQLException error) {
                // The classes for invalid data, broken constraints, and values that are too large or too deep.
                if (!Objects.toString(error.getSQLState(), "").matches("(22|23|54)...")) {
                    throw error;
                }
                if (records.size() == 1) {
                    refused.put(records.get(0), describeError(error));
                    return;
                }
                insertOrRefuse(records.subList(0, records.size() / 2), refused);
                insertOrRefuse(records.subList(records.size() / 2, records.size()), refused);
            }
        }

        private void insert(List<SinkRecord> records) throws SQLException {
            // `do nothing` would not wait for a standby, and the first attempt may have ended during that wait.
            var sql = "with written as (insert into " + table + " (topic, kafka_partition, kafka_offset, time, key, value)"
                + " select topic, number, place, timestamptz 'epoch' + ms * interval '1 millisecond', key, convert_from(value, 'UTF8')::jsonb"
                + " from unnest(?, ?, ?, ?, ?, ?) as message (topic, number, place, ms, key, value)"
                + " on conflict (topic, kafka_partition, kafka_offset, time) do update set key = excluded.key returning *)"
                + " select count(*)" + nullCounts.keySet().stream().map(column -> ", count(" + quoteName(column.name) + ")").collect(Collectors.joining())
                + " from written";
            try (var statement = connection.prepareStatement(sql)) {
                statement.setArray(1, connection.createArrayOf("text", records.stream().map(SinkRecord::originalTopic).toArray(String[]::new)));
                statement.setArray(2, connection.createArrayOf("int4", records.stream().map(SinkRecord::originalKafkaPartition).toArray(Integer[]::new)));
                statement.setArray(3, connection.createArrayOf("int8", records.stream().map(SinkRecord::originalKafkaOffset).toArray(Long[]::new)));
                statement.setArray(4, connection.createArrayOf("int8", records.stream().map(Writer::timestampOf).toArray(Long[]::new)));
                statement.setArray(5, connection.createArrayOf("text", records.stream().map(Writer::readKey).toArray(String[]::new)));
                statement.setArray(6, connection.createArrayOf("bytea", records.stream().map(this::readValue).toArray(byte[][]::new)));
                var counts = statement.executeQuery();
                counts.next();
                rowCount += counts.getLong(1);
                int index = 2;
                for (var column : nullCounts.entrySet()) {
                    column.setValue(column.getValue() + counts.getLong(1) - counts.getLong(index++));
                }
            }
        }

        /** A key that is no text is stored as PostgreSQL prints bytes: \x and hexadecimal digits. */
        static String readKey(SinkRecord record) {
            if (!(record.key() instanceof byte[])) {
                return Objects.toString(record.key(), null);
            }
            var bytes = (byte[]) record.key();
            try {
                var text = UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
                if (text.indexOf(0) < 0) {
                    return text;
                }
            } catch (CharacterCodingException binary) {
                // It gets the other form.
            }
            var digits = new StringBuilder("\\x");
            for (byte one : bytes) {
                digits.append(String.format("%02x", one));
            }
            return digits.toString();
        }

        /** A value has a structure only if the user has chosen another converter, as transforms need. */
        private byte[] readValue(SinkRecord record) {
            var value = record.value();
            if (value == null || value instanceof byte[]) {
                return (byte[]) value;
            }
            return value instanceof String ? ((String) value).getBytes(UTF_8) : json.fromConnectData(record.topic(), record.valueSchema(), value);
        }

        /** Returns once the dead-letter topic has all refused records, in their order. */
        private void sendDeadLetters(Collection<SinkRecord> records, Map<SinkRecord, String> refused) {
            var topic = settings.get(DEAD_LETTERS);
            var writes = new ArrayList<Future<Void>>();
            var last = "";
            for (var record : records) {
                if (refused.containsKey(record)) {
                    var cause = new DataException(refused.get(record));
                    cause.setStackTrace(new StackTraceElement[0]);
                    if (context.errantRecordReporter() == null) {
                        throw cause;
                    }
                    writes.add(context.errantRecordReporter().report(record, cause));
                    last = record.originalTopic() + " (partition " + record.originalKafkaPartition() + ", offset " + record.originalKafkaOffset() + "): " + cause.getMessage();
                }
            }

            try {
                for (var write : writes) {
                    write.get();
                }
            } catch (ExecutionException | InterruptedException error) {
                throw retryLater("a bad message can't be written to topic " + topic + ": " + error.getMessage());
            }
            if (!writes.isEmpty()) {
                rejected += writes.size();
                note.noteRejection(rejected + (rejected == 1 ? " bad message has" : " bad messages have") + " gone to topic " + topic + ". The last one came from " + last);
                LoggerFactory.getLogger(PostgresSink.class).warn("{} bad messages went to topic {}", writes.size(), topic);
            }
        }

        /** Returns the server's message without the data that it quotes, since those who see a state may not read messages. */
        static String describeError(SQLException error) {
            var server = error instanceof PSQLException ? ((PSQLException) error).getServerErrorMessage() : null;
            var message = server == null ? error.getMessage() : server.getMessage();
            if (Objects.toString(error.getSQLState(), "").startsWith("22")) {
                message = message.replaceFirst("(?s):? \".*\"", "");
            }
            return message.replaceAll("\\s+", " ");
        }

        private void closeConnection() {
            var closing = connection;
            connection = null;
            try {
                if (closing != null) {
                    closing.close();
                }
            } catch (SQLException error) {
                LoggerFactory.getLogger(PostgresSink.class).debug("a connection did not close", error);
            }
        }

        @Override
        public void stop() {
            closeConnection();
            if (note != null) {
                note.close();
            }
        }

        @Override
        public String version() {
            return "1";
        }
    }

    private static String decode(String part) {
        return URLDecoder.decode(Objects.toString(part, "").replace("+", "%2B"), UTF_8);
    }

    private static String quoteName(String name) {
        return '"' + name.replace("\"", "\"\"") + '"';
    }

    static String quoteText(String text) {
        return "E'" + text.replace("\\", "\\\\").replace("'", "''") + "'";
    }

    @Override
    public void start(Map<String, String> given) {
        settings = given;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int count) {
        var tasks = new ArrayList<Map<String, String>>();
        for (int number = 0; number < count; number++) {
            tasks.add(new HashMap<>(settings));
            tasks.get(number).put(TaskNote.TASK_NUMBER, String.valueOf(number));
        }
        return tasks;
    }

    @Override
    public Class<? extends Task> taskClass() {
        return Writer.class;
    }

    @Override
    public void stop() {
    }

    @Override
    public ConfigDef config() {
        return SETTINGS;
    }

    @Override
    public String version() {
        return "1";
    }
}
