// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.URL;
import java.net.URLEncoder;
import java.util.*;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/**
 * Handles sdtd's requests about connectors (docs/design/connectors.md) through the REST port of this host's worker.
 *
 * 1. Settings are validated before the running connector is touched.
 * 2. The connector is stopped before it gets the new settings. So no state that is seen afterwards is from the old settings.
 * 3. If the connector fails with the new settings, the old settings are restored.
 */
public final class ConnectorAgent {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Properties SETTINGS = HostValues.readProperties("worker.properties");
    private static final String OWN_HOST = SETTINGS.getProperty("rest.advertised.host.name");
    /** How long each step may take, before --patience multiplies it. */
    private static final long STEP_MS = 90_000;
    /** How long a connector must run to count as working. Many plugins only fail at their first poll. */
    private static final long STABLE_MS = 3000;
    private static final String CORRECT_IT = "correct the connector in the inventory, and deploy again";
    private static final String TRY_AGAIN = "see `sdtd status` and `sdtd logs --only connect`, and deploy again";

    private static long stepMs = STEP_MS;

    /** An error with a cause and a next step for people. */
    private static final class Refusal extends Exception {
        final String help;

        Refusal(String cause, String help) {
            super(cause);
            this.help = help;
        }
    }

    public static void main(String[] arguments) throws Exception {
        if (SETTINGS.containsKey("sdtd.trust.file")) {
            var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(ConnectWorker.readAuthorities(SETTINGS));
            var tls = SSLContext.getInstance("TLS");
            tls.init(null, trust.getTrustManagers(), null);
            HttpsURLConnection.setDefaultSSLSocketFactory(tls.getSocketFactory());
        }
        // Without the greeting, sdtd turns to the next host.
        if (openRequest(OWN_HOST, "GET", "/health").getResponseCode() != 200) {
            System.out.println("the worker on " + OWN_HOST + " is not healthy");
            System.exit(1);
        }
        printResponse("Ok", null);

        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            var request = JSON.readTree(line);
            stepMs = STEP_MS * request.path("patience").asInt(1);
            try {
                if (request.path("do").asText().equals("put")) {
                    printResponse("Ok", putConnector(request.path("name").asText(), (ObjectNode) request.get("config")));
                } else {
                    removeOthers(request.path("names"));
                    printResponse("Ok", null);
                }
            } catch (Refusal refusal) {
                printResponse("Err", List.of(HostValues.SECRETS.mask(refusal.getMessage()), refusal.help));
            }
        }
    }

    private static void printResponse(String outcome, Object value) {
        var line = ("\n@sdtd " + JSON.valueToTree(Collections.singletonMap(outcome, value)) + "\n").getBytes(UTF_8);
        System.out.write(line, 0, line.length);
        System.out.flush();
    }

    private static void removeOthers(JsonNode kept) throws Exception {
        var names = new HashSet<String>();
        kept.forEach(name -> names.add(name.asText()));
        for (var connector : call("GET", "/sdtd/connectors", null)) {
            if (connector.path("config").isObject() && !names.contains(connector.path("name").asText())) {
                call("DELETE", "/connectors/" + encode(connector.path("name").asText()), null);
            }
        }
    }

    /** Returns the connector's remark, or null, once it works with these settings. */
    private static String putConnector(String name, ObjectNode config) throws Exception {
        config.put("name", name);
        var earlier = call("GET", "/connectors/" + name + "/config", null);
        validate(config, earlier.isMissingNode() ? CORRECT_IT : "it goes on with its earlier settings; " + CORRECT_IT);

        startWith(name, config, !earlier.isMissingNode());
        var outcome = waitForOutcome(name);
        var detail = outcome.path("detail").asText();
        switch (outcome.path("state").asText()) {
            case "running":
            case "rejecting":
                return detail.isEmpty() ? null : detail;
            case "retrying":
                throw new Refusal(detail, "it keeps trying, and `sdtd status` shows when it works; or " + CORRECT_IT);
            case "failed":
                if (earlier.isMissingNode() || earlier.equals(config)) {
                    throw new Refusal(detail, CORRECT_IT);
                }
                startWith(name, earlier, true);
                throw new Refusal(detail, "it has its earlier settings back; " + CORRECT_IT);
            default:
                throw new Refusal("its tasks have not started in time", TRY_AGAIN);
        }
    }

    private static void validate(JsonNode config, String help) throws Exception {
        var wanted = config.path("connector.class").asText();
        var classes = new TreeSet<String>();
        call("GET", "/connector-plugins", null).forEach(plugin -> classes.add(plugin.path("class").asText()));
        // Connect also accepts a class name without its package, and without `Connector`.
        if (classes.stream().noneMatch(name -> ("." + name).endsWith("." + wanted) || ("." + name).endsWith("." + wanted + "Connector"))) {
            throw new Refusal("the workers have no class `" + wanted + "`; they have " + String.join(", ", classes),
                help + "; `plugins:` of connect adds more classes");
        }

        var errors = new LinkedHashSet<String>();
        for (var setting : call("PUT", "/connector-plugins/" + encode(wanted) + "/config/validate", config).path("configs")) {
            var key = setting.at("/value/name").asText();
            setting.at("/value/errors").forEach(error -> errors.add(error.asText().contains(key) ? error.asText() : "`" + key + "`: " + error.asText()));
        }
        if (!errors.isEmpty()) {
            throw new Refusal(String.join("; ", errors), help);
        }
    }

    private static void startWith(String name, JsonNode config, boolean exists) throws Exception {
        var path = "/connectors/" + name;
        if (exists) {
            call("PUT", path + "/stop", null);
            waitForState(path, true);
        }
        call("PUT", path + "/config", config);
        if (exists) {
            call("PUT", path + "/resume", null);
            waitForState(path, false);
        }
    }

    /** Waits until a connector is stopped and has no tasks, or until it is no longer stopped. */
    private static void waitForState(String path, boolean isStopped) throws Exception {
        for (long endMs = System.currentTimeMillis() + stepMs; System.currentTimeMillis() < endMs; Thread.sleep(300)) {
            var status = call("GET", path + "/status", null);
            if (status.at("/connector/state").asText().equals("STOPPED") == isStopped && (!isStopped || status.path("tasks").isEmpty())) {
                return;
            }
        }
        throw new Refusal(isStopped ? "it does not stop" : "it does not start again", TRY_AGAIN);
    }

    /** Returns the worst state of the connector and its tasks, once that is a failure or has lasted. */
    private static JsonNode waitForOutcome(String name) throws Exception {
        long endMs = System.currentTimeMillis() + stepMs, sinceMs = 0;
        for (var earlier = ""; ; Thread.sleep(500)) {
            var worst = fetchWorstState(name);
            var state = worst.path("state").asText();
            long nowMs = System.currentTimeMillis();
            sinceMs = state.equals(earlier) ? sinceMs : nowMs;
            earlier = state;

            // The connector's target may be starting too, such as an app of the same deploy.
            long neededMs = state.equals("retrying") ? stepMs / 9 : STABLE_MS;
            if (state.equals("failed") || nowMs > endMs || !state.equals("unassigned") && nowMs - sinceMs >= neededMs) {
                return worst;
            }
        }
    }

    private static JsonNode fetchWorstState(String name) {
        var states = new ArrayList<JsonNode>();
        int expected = 1, found = 0;
        for (var host : (OWN_HOST + " " + Objects.toString(System.getenv("SDTD_PEERS"), "")).strip().split(" ")) {
            try {
                for (var connector : JSON.readTree(openRequest(host, "GET", "/sdtd/connectors").getInputStream())) {
                    if (connector.path("name").asText().equals(name)) {
                        states.add(connector);
                        connector.path("tasks").forEach(states::add);
                        expected = Math.max(expected, connector.path("task_count").asInt());
                        found += connector.path("tasks").size();
                    }
                }
            } catch (IOException unreachable) {
                System.out.println(host + " does not answer: " + unreachable);
            }
        }
        if (found < expected) {
            states.add(JSON.createObjectNode().put("state", "unassigned"));
        }

        var worstFirst = List.of("failed", "retrying", "unassigned", "paused", "rejecting", "running");
        return Collections.min(states, Comparator.<JsonNode>comparingInt(one -> worstFirst.indexOf(one.path("state").asText()))
            .thenComparing(one -> one.path("detail").asText().isEmpty()));
    }

    /** Returns the worker's response; a missing node for status 404. Retries while the workers rebalance. */
    private static JsonNode call(String method, String path, JsonNode body) throws Exception {
        var cause = "";
        for (long endMs = System.currentTimeMillis() + stepMs; System.currentTimeMillis() < endMs; Thread.sleep(1000)) {
            try {
                var request = openRequest(OWN_HOST, method, path);
                if (body != null) {
                    request.setDoOutput(true);
                    JSON.writeValue(request.getOutputStream(), body);
                }
                int status = request.getResponseCode();
                if (status < 300 || status == 404) {
                    return status == 404 ? JSON.missingNode() : JSON.readTree(request.getInputStream());
                }
                cause = request.getErrorStream() == null ? "status " + status : JSON.readTree(request.getErrorStream()).path("message").asText();
                // A plugin that throws while it validates gives status 500.
                if (status == 400 || status == 500 && path.endsWith("/validate")) {
                    throw new Refusal(cause.replaceFirst("(?s)\\s*You can also find.*", "").replace('\n', ' '), CORRECT_IT);
                }
            } catch (IOException error) {
                cause = error.toString();
            }
        }
        throw new Refusal("the worker on " + OWN_HOST + " fails: " + cause, TRY_AGAIN);
    }

    private static HttpURLConnection openRequest(String host, String method, String path) throws IOException {
        var start = SETTINGS.getProperty("rest.advertised.listener") + "://" + host + ":" + SETTINGS.getProperty("rest.advertised.port");
        var request = (HttpURLConnection) new URL(start + path).openConnection();
        request.setRequestMethod(method);
        request.setRequestProperty("Authorization", RestGuard.formatAuthorization(SETTINGS.getProperty("sdtd.password")));
        request.setRequestProperty("Accept", "application/json");
        request.setRequestProperty("Content-Type", "application/json");
        request.setConnectTimeout(2000);
        request.setReadTimeout(method.equals("GET") ? 15_000 : (int) stepMs);
        return request;
    }

    private static String encode(String name) {
        return URLEncoder.encode(name, UTF_8).replace("+", "%20");
    }
}
