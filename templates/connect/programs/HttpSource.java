// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.*;
import java.time.Instant;
import java.util.*;
import java.util.concurrent.*;
import java.util.regex.Pattern;
import java.util.zip.GZIPInputStream;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/**
 * Polls an HTTP API that answers with JSON, and writes a message for each element (docs/guides/connectors.md).
 *
 * 1. A request that fails is tried again for ever, and its cause is the task's note.
 * 2. The offset is the time of the last answer, so a restart does not use up the API's quota.
 * 3. An answer counts as a success only once Kafka has acknowledged its messages.
 * 4. No text names the query of the address, or a header: either may be the API's key.
 */
public final class HttpSource extends SourceConnector {
    private static final Pattern DURATION = Pattern.compile("([1-9]\\d{0,5})(ms|s|m|h|d)");
    private static final Map<String, Long> UNITS_MS = Map.of("ms", 1L, "s", 1000L, "m", 60_000L, "h", 3_600_000L, "d", 86_400_000L);
    private static final ConfigDef SETTINGS = new ConfigDef()
        .define("url", Type.PASSWORD, ConfigDef.NO_DEFAULT_VALUE, (key, url) -> parseUrl(url), Importance.HIGH, "The API's address.")
        .define("topic", Type.STRING, Importance.HIGH, "The topic of the messages.")
        .define("key", Type.LIST, "", Importance.HIGH, "The fields of an element that make its key.")
        .define("items", Type.STRING, "", Importance.MEDIUM, "The field of the answer that has the list of elements.")
        .define("interval", Type.STRING, "1m", HttpSource::parseMs, Importance.HIGH, "The time between two requests.")
        .define("timeout", Type.STRING, "30s", HttpSource::parseMs, Importance.LOW, "How long an answer may take.")
        .define("changes_only", Type.BOOLEAN, false, Importance.MEDIUM, "Whether an element that was in the last answer is left out.");

    private Map<String, String> settings;

    static long parseMs(String key, Object text) {
        var found = DURATION.matcher(String.valueOf(text));
        if (!found.matches()) {
            throw new ConfigException("`" + key + "` must be a time with its unit, such as 30s or 5m");
        }
        return Long.parseLong(found.group(1)) * UNITS_MS.get(found.group(2));
    }

    static URL parseUrl(Object url) {
        try {
            var parsed = new URI(url == null ? "" : ((Password) url).value());
            if (parsed.getHost() != null && parsed.getScheme() != null && parsed.getScheme().matches("https?")) {
                return parsed.toURL();
            }
        } catch (URISyntaxException | MalformedURLException invalid) {
            // Its message would show the address.
        }
        throw new ConfigException("`url` must be an address that begins with http:// or https://, and has signs such as a space or | only as %20 or %7C, also in its variables");
    }

    /** The connector's only task. */
    public static final class Poller extends SourceTask {
        /** A parsed answer takes about ten times its size, and all tasks share the heap. */
        private static final long MOST_BYTES = Runtime.getRuntime().maxMemory() / 24;
        private static final long FIRST_RETRY_MS = 5000;
        /** Connect can only stop or move a task between two calls of poll(). */
        private static final long LONGEST_POLL_MS = 200;

        private AbstractConfig config;
        private URL url;
        private TaskNote note;
        private Map<String, Integer> partition;
        private long intervalMs, timeoutMs, retryMs = FIRST_RETRY_MS, dueMs;
        private FutureTask<ApiResponse> request;
        private ApiElements elements;
        private Deliveries deliveries;
        private volatile Thread pollingThread;

        @Override
        public void start(Map<String, String> settings) {
            config = new AbstractConfig(SETTINGS, settings, false);
            url = parseUrl(config.getPassword("url"));
            intervalMs = parseMs("interval", config.getString("interval"));
            timeoutMs = parseMs("timeout", config.getString("timeout"));
            note = new TaskNote(settings);
            deliveries = new Deliveries(note, config.getString("topic"));
            // The rest is for the message's own fields.
            long maxMessageBytes = Long.parseLong(settings.getOrDefault("producer.override.max.request.size", "1048576")) - 1024;
            elements = new ApiElements(config.getString("items"), config.getList("key"), config.getBoolean("changes_only"), maxMessageBytes);

            // Other settings have an offset of their own, so that they are tried at once.
            partition = Map.of("settings", settings.hashCode());
            var offset = context.offsetStorageReader().offset(partition);
            if (offset != null) {
                dueMs = Math.min(((Number) offset.get("time")).longValue(), System.currentTimeMillis()) + intervalMs;
                note.noteSuccess("");
            }
        }

        @Override
        public List<SourceRecord> poll() throws InterruptedException {
            pollingThread = Thread.currentThread();
            if (request == null) {
                long waitMs = dueMs - System.currentTimeMillis();
                if (waitMs > 0) {
                    Thread.sleep(Math.min(waitMs, LONGEST_POLL_MS));
                    return null;
                }
                dueMs = System.currentTimeMillis() + intervalMs;
                request = new FutureTask<>(this::fetchAnswer);
                var thread = new Thread(request, "http-source");
                thread.setDaemon(true);
                thread.start();
            }

            try {
                var records = createRecords(request.get(LONGEST_POLL_MS, TimeUnit.MILLISECONDS));
                request = null;
                retryMs = FIRST_RETRY_MS;
                return records;
            } catch (TimeoutException stillWaiting) {
                return null;
            } catch (ExecutionException | ApiElements.MissingItems error) {
                var cause = error instanceof ExecutionException ? error.getCause() : error;
                note.noteFailure(url.getHost() + (url.getPort() < 0 ? "" : ":" + url.getPort()) + " " + describeFailure(cause));
                request = null;
                dueMs = System.currentTimeMillis() + Math.min(retryMs, intervalMs);
                if (cause instanceof ApiResponse.Failure) {
                    dueMs = Math.max(dueMs, ((ApiResponse.Failure) cause).retryAtMs);
                }
                retryMs = Math.min(retryMs * 2, intervalMs);
                return null;
            }
        }

        /** Without metadata the message is lost. Connect says that from the task's own thread if a transform has dropped it. */
        @Override
        public void commitRecord(SourceRecord record, RecordMetadata metadata) {
            var loss = Thread.currentThread() == pollingThread && config.originals().containsKey("transforms")
                ? Deliveries.Outcome.DROPPED_BY_TRANSFORM : Deliveries.Outcome.REFUSED;
            deliveries.noteOutcome(record.timestamp(), metadata == null ? loss : Deliveries.Outcome.ACKNOWLEDGED);
        }

        private String describeFailure(Throwable error) {
            if (error instanceof ApiResponse.Failure || error instanceof ApiElements.MissingItems) {
                return error.getMessage();
            } else if (error instanceof SocketTimeoutException) {
                return "does not answer within " + config.getString("timeout");
            } else if (error instanceof UnknownHostException) {
                return "is not a name that the worker's host can resolve";
            }
            var message = Objects.toString(error.getMessage(), error.getClass().getSimpleName());
            return "can't be reached: " + message.replace(url.toString(), "its address");
        }

        private ApiResponse fetchAnswer() throws IOException, ApiResponse.Failure {
            long deadlineMs = System.currentTimeMillis() + timeoutMs;
            var connection = openConnection();
            var body = new ByteArrayOutputStream();
            try {
                checkStatus(connection);
                boolean isPacked = "gzip".equalsIgnoreCase(connection.getContentEncoding());
                var input = isPacked ? new GZIPInputStream(connection.getInputStream()) : connection.getInputStream();
                var buffer = new byte[16384];
                for (int length; (length = input.read(buffer)) >= 0; ) {
                    body.write(buffer, 0, length);
                    if (body.size() > MOST_BYTES) {
                        throw new ApiResponse.Failure("answers with more than " + MOST_BYTES / 1_000_000 + " MB: ask for less, or raise `heap:` of connect");
                    } else if (System.currentTimeMillis() > deadlineMs) {
                        throw new SocketTimeoutException();
                    }
                }
                // JSON Lines that end after a line are still valid.
                if (!isPacked && body.size() < connection.getContentLengthLong()) {
                    throw new ApiResponse.Failure("answers with JSON that is cut off");
                }
                return new ApiResponse(body.toByteArray(), connection.getContentType());
            } finally {
                connection.disconnect();
            }
        }

        private HttpURLConnection openConnection() throws IOException, ApiResponse.Failure {
            var connection = (HttpURLConnection) url.openConnection();
            connection.setConnectTimeout((int) Math.min(timeoutMs, Integer.MAX_VALUE));
            connection.setReadTimeout(connection.getConnectTimeout());
            // Another server must not get the headers.
            connection.setInstanceFollowRedirects(false);
            connection.setRequestProperty("Accept", "application/json, application/x-ndjson;q=0.9");
            connection.setRequestProperty("Accept-Encoding", "gzip");
            connection.setRequestProperty("User-Agent", "sdtd-http-source");
            if (url.getUserInfo() != null) {
                var login = URLDecoder.decode(url.getUserInfo().replace("+", "%2B"), UTF_8);
                connection.setRequestProperty("Authorization", "Basic " + Base64.getEncoder().encodeToString(login.getBytes(UTF_8)));
            }
            for (var header : config.originalsWithPrefix("header.").entrySet()) {
                try {
                    connection.setRequestProperty(header.getKey(), header.getValue().toString().strip());
                } catch (IllegalArgumentException invalid) {
                    throw new ApiResponse.Failure("is not asked, since `header." + header.getKey() + "` is not a valid header");
                }
            }
            return connection;
        }

        private void checkStatus(HttpURLConnection connection) throws IOException, ApiResponse.Failure {
            int status = connection.getResponseCode();
            var start = "answers with status " + status;
            long nowMs = System.currentTimeMillis();
            long retryAtMs = status < 400 ? 0 : ApiResponse.parseRetryAfter(connection.getHeaderField("Retry-After"), nowMs);
            if (retryAtMs > nowMs || status == 429) {
                var wait = retryAtMs > nowMs ? ", and is not asked again before " + Instant.ofEpochSecond(retryAtMs / 1000) + ", as it wants" : "";
                var failure = new ApiResponse.Failure(start + wait + (status == 429 ? ": it gets too many requests; raise `interval`" : ""));
                // An early retry would only use up more of the quota.
                failure.retryAtMs = retryAtMs > nowMs ? retryAtMs : nowMs + intervalMs;
                throw failure;
            } else if (status == 401 || status == 403) {
                throw new ApiResponse.Failure(start + ": its key is missing or wrong");
            } else if (status / 100 == 3) {
                var target = Objects.toString(connection.getHeaderField("Location"), "").replaceFirst("(?<!/)/(?!/).*|\\?.*", "");
                throw new ApiResponse.Failure(start + ": write the address that it redirects to as `url`" + (target.isEmpty() ? "" : ", at " + target));
            } else if (status / 100 != 2) {
                throw new ApiResponse.Failure(start);
            }
        }

        private List<SourceRecord> createRecords(ApiResponse response) throws ApiElements.MissingItems {
            var batch = elements.split(response.documents);
            if (batch.rejection != null) {
                note.noteRejection(batch.rejection);
            }

            var records = new ArrayList<SourceRecord>();
            long nowMs = System.currentTimeMillis();
            var separator = batch.remark.isEmpty() || response.remark.isEmpty() ? "" : "; ";
            deliveries.noteSent(nowMs, batch.elements.size(), batch.remark + separator + response.remark);
            for (var element : batch.elements) {
                records.add(new SourceRecord(partition, Map.of("time", nowMs), config.getString("topic"), null,
                    Schema.OPTIONAL_STRING_SCHEMA, element.key, Schema.STRING_SCHEMA, element.value, nowMs));
            }
            return records;
        }

        @Override
        public void stop() {
            if (note != null) {
                note.close();
            }
        }

        @Override
        public String version() {
            return "1";
        }
    }

    @Override
    public void start(Map<String, String> given) {
        settings = new HashMap<>(given);
        settings.put(TaskNote.TASK_NUMBER, "0");
    }

    @Override
    public List<Map<String, String>> taskConfigs(int mostTasks) {
        return List.of(settings);
    }

    @Override
    public Class<? extends Task> taskClass() {
        return Poller.class;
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
