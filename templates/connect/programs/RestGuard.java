// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.net.InetAddress;
import java.security.MessageDigest;
import java.util.*;
import org.apache.kafka.connect.errors.NotFoundException;
import org.apache.kafka.connect.health.AbstractState;
import org.apache.kafka.connect.health.ConnectClusterState;
import org.apache.kafka.connect.rest.ConnectRestExtension;
import org.apache.kafka.connect.rest.ConnectRestExtensionContext;

/**
 * Makes the REST port ask for the password, and answers /sdtd/connectors (docs/design/connectors.md).
 *
 * 1. Anyone may ask for /health.
 * 2. The worker's own host may ask for the version and for /sdtd/connectors, since probes have no password.
 * 3. Workers sign the two requests that they send on their own, and Connect checks that (KIP-507).
 *
 * A subclass for each API of the REST server passes the requests on.
 */
public abstract class RestGuard implements ConnectRestExtension {
    private static final int MAX_TRACE_LENGTH = 800;

    private Properties settings;
    private ConnectClusterState cluster;

    /** A response of the guard itself. */
    static final class Reply {
        final int status;
        final Map<String, String> headers;
        final byte[] body;

        Reply(int status, Map<String, String> headers, byte[] body) {
            this.status = status;
            this.headers = headers;
            this.body = body;
        }
    }

    /** Returns the value of the header Authorization that opens the port. */
    static String formatAuthorization(String password) {
        return "Basic " + Base64.getEncoder().encodeToString(("admin:" + password).getBytes(UTF_8));
    }

    /** Whether a request such as `GET /health` may pass. `authorization` is its header, and may be null. */
    static boolean isAllowed(String request, String authorization, boolean isFromOwnHost, String password) {
        return MessageDigest.isEqual(Objects.toString(authorization, "").getBytes(UTF_8), formatAuthorization(password).getBytes(UTF_8))
            || request.matches("GET /health|POST /connectors/[^/;]+/tasks|PUT /connectors/[^/;]+/fence")
            || isFromOwnHost && request.matches("GET /(sdtd/connectors)?");
    }

    /** Whether both ends of a connection, given as IP addresses, are on the same host. */
    static boolean isSameHost(String remoteAddress, String localAddress) throws IOException {
        var peer = InetAddress.getByName(remoteAddress);
        return peer.isLoopbackAddress() || peer.equals(InetAddress.getByName(localAddress));
    }

    /** Returns the guard's own response to a request; null if Connect is to handle it. */
    final Reply intercept(String request, String authorization, boolean isFromOwnHost) throws IOException {
        if (!isAllowed(request, authorization, isFromOwnHost, settings.getProperty("sdtd.password"))) {
            return new Reply(401, Map.of("Content-Type", "text/plain", "WWW-Authenticate", "Basic realm=\"Kafka Connect\""),
                "Log in as admin; `sdtd secret connect password` prints the password.\n".getBytes(UTF_8));
        }
        if (!request.equals("GET /sdtd/connectors")) {
            return null;
        }
        var reports = new ArrayList<Object>();
        cluster.connectors().forEach(name -> reports.add(reportConnector(name)));
        return new Reply(200, Map.of("Content-Type", "application/json"), new ObjectMapper().writeValueAsBytes(reports));
    }

    private Map<String, Object> reportConnector(String name) {
        var tasks = new ArrayList<Object>();
        var report = new HashMap<String, Object>(Map.of("name", name, "state", "unassigned", "task_count", 0, "tasks", tasks));
        try {
            var config = new TreeMap<>(cluster.connectorConfig(name));
            config.remove("name");
            report.put("config", config.containsKey("sdtd.managed") ? config : null);

            var health = cluster.connectorHealth(name);
            report.putAll(describeState(health.connectorState()));
            report.put("task_count", health.tasksState().size());
            health.tasksState().forEach((number, task) -> {
                if (task.workerId().startsWith(settings.getProperty("rest.advertised.host.name") + ":")) {
                    tasks.add(task.state().equals("RUNNING") ? TaskNote.describe(name, number) : describeState(task));
                }
            });
        } catch (NotFoundException newConnector) {
            report.put("detail", "it has just been created");
        }
        return report;
    }

    private static Map<String, String> describeState(AbstractState state) {
        switch (state.state()) {
            case "RUNNING":
                return Map.of("state", "running");
            case "PAUSED":
                return Map.of("state", "paused");
            case "FAILED":
                return Map.of("state", "failed", "detail", summarizeTrace(Objects.toString(state.traceMessage(), ""), HostValues.SECRETS));
            // An interrupted change leaves this state, and the next deploy must end it.
            case "STOPPED":
                return Map.of("state", "failed", "detail", "it is stopped");
            default:
                return Map.of("state", "unassigned");
        }
    }

    /** Returns the messages of an error and of its causes, without their classes. */
    static String summarizeTrace(String trace, SecretMask secrets) {
        var messages = new LinkedHashSet<String>();
        for (var error : trace.split("\nCaused by: ")) {
            var message = error.split("\n\tat ", 2)[0];
            messages.add(message.replaceAll("([a-z]\\w*\\.)+[\\w$]+: ", "").replaceAll("\\s+", " ").trim());
        }
        var text = secrets.mask(String.join(": ", messages));
        return text.length() > MAX_TRACE_LENGTH ? text.substring(0, MAX_TRACE_LENGTH) + " ..." : text;
    }

    @Override
    public void register(ConnectRestExtensionContext context) {
        settings = HostValues.readProperties("worker.properties");
        cluster = context.clusterState();
        context.configurable().register(this);
    }

    @Override
    public void configure(Map<String, ?> unused) {
    }

    @Override
    public void close() {
    }

    @Override
    public String version() {
        return "1";
    }
}
