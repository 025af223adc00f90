// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.net.HttpURLConnection;
import java.nio.file.Files;
import java.nio.file.StandardOpenOption;
import java.time.Instant;
import java.util.*;
import java.util.zip.*;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.shaded.com.fasterxml.jackson.databind.JsonNode;
import org.apache.hadoop.shaded.com.fasterxml.jackson.databind.node.ObjectNode;

/**
 * Runs jobs through Flink's REST API. The ID of a run is Flink's job ID. JobManagers forget jobs that have ended, so
 * their results and their last checkpoints are read from the storage.
 */
public final class FlinkAgent extends JobAgent {
    /** The states of runs that have ended, by Flink's names for job states and job results. */
    private static final Map<String, String> END_STATES = Map.of("FINISHED", "finished", "SUCCEEDED", "finished", "FAILED", "failed", "CANCELED", "stopped");

    /** The URL of the JobManager that answered last; a standby forwards requests to the leader. */
    private String jobManager;

    FlinkAgent() throws IOException {
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length == 0) {
            new FlinkAgent().serveRequests();
        } else if (arguments[0].equals("resume")) {
            new FlinkAgent().resumeJobs();
            return;
        }
        try {
            System.out.println(new FlinkAgent().runTestJob());
        } catch (Exception error) {
            summarizeError(error.toString()).forEach(System.out::println);
            System.exit(1);
        }
    }

    /** Submits each run again that a JobManager without ZooKeeper has forgotten, from its last checkpoint. */
    private void resumeJobs() throws Exception {
        var records = storage.findFiles(root + "/*/record.json");
        for (int attempt = 0; records.length > 0 && jobManager == null; attempt++) {
            try {
                findJobManager();
            } catch (Refusal starting) {
                if (attempt == 300) {
                    throw starting;
                }
                Thread.sleep(1000);
            }
        }

        for (var file : records) {
            var record = JSON.readTree(storage.readText(file.getPath()));
            var job = file.getPath().getParent().getName();
            var status = fetchStatus(new Run(job, record.path("run")));
            // A savepoint among its checkpoints is from a stop. The next deploy decides about a run on trial.
            boolean wasStopped = status.restore_point != null && status.restore_point.contains("/savepoint-");
            if (record.path("phase").asText().equals("accepted") && status.state.equals("absent") && !wasStopped) {
                var run = (ObjectNode) record.path("run");
                try {
                    submitRun(new Run(job, status.restore_point == null ? run : run.put("from", status.restore_point)));
                } catch (Refusal | IOException error) {
                    System.err.println("ERROR: job " + job + " was not submitted again: " + error.getMessage());
                }
            }
        }
    }

    @Override
    void checkRun(Run run) throws Exception {
        int slots = fetchJson("/overview").path("slots-total").asInt();
        if (slots < run.parallelism) {
            throw new Refusal("its parallelism is " + run.parallelism + ", but the TaskManagers have " + slots + " slots in all");
        }
        callJar(openJar(run), "plan", buildRequest(run));
    }

    @Override
    void submitRun(Run run) throws Exception {
        var request = buildRequest(run);
        request.put("jobId", run.id);
        request.put("savepointPath", run.from);
        request.put("allowNonRestoredState", run.ignoresExtraState);
        try {
            callJar(openJar(run), "run", request);
        } catch (Refusal refusal) {
            if (!refusal.getMessage().contains("DuplicateJobSubmissionException")) {
                throw refusal;
            }
        }
    }

    @Override
    Status fetchStatus(Run run) throws IOException {
        var job = fetchJson("/jobs/" + run.id);
        var state = job.path("state").asText();
        if (!job.isMissingNode() && !END_STATES.containsKey(state)) {
            return fetchActiveStatus(run, job);
        }
        var status = new Status();
        var result = readResult(run);
        status.state = END_STATES.getOrDefault(result.path("application-status").asText(state), "absent");
        var error = result.at("/failure-cause/stack-trace").asText();
        if (!job.isMissingNode() && !status.state.equals("finished")) {
            error = fetchFailures(run).path(0).path("stacktrace").asText(error);
        }
        status.error = summarizeError(error);
        status.restore_point = findRestorePoint(run);
        if (status.state.equals("finished") && status.restore_point != null && status.restore_point.contains("/savepoint-")) {
            status.state = "stopped";
        }
        return status;
    }

    /** Returns the status of a job that has not ended. Flink calls it RUNNING before its tasks are, and between crashes. */
    private Status fetchActiveStatus(Run run, JsonNode job) throws IOException {
        var status = new Status();
        var checkpoints = fetchJson("/jobs/" + run.id + "/checkpoints");
        var failure = fetchFailures(run).path(0);
        int completed = checkpoints.at("/counts/completed").asInt();
        boolean hasTasks = job.path("state").asText().equals("RUNNING") && job.at("/status-counts/RUNNING").asInt() > 0;
        // Batch jobs write no checkpoints.
        boolean hasProgress = checkpoints.isMissingNode() || checkpoints.at("/latest/completed/trigger_timestamp").asLong() > failure.path("timestamp").asLong();
        if (hasTasks && hasProgress) {
            status.state = "running";
            status.detail = completed + (completed == 1 ? " checkpoint" : " checkpoints");
        } else {
            status.state = failure.isMissingNode() ? "starting" : "restarting";
            status.error = summarizeError(failure.path("stacktrace").asText());
            status.detail = hasTasks ? "waiting for a checkpoint" : "waiting for its tasks; free slots: " + fetchJson("/overview").path("slots-available");
        }
        return status;
    }

    /** Returns the recent failures of a run, the latest first. */
    private JsonNode fetchFailures(Run run) throws IOException {
        return fetchJson("/jobs/" + run.id + "/exceptions").at("/exceptionHistory/entries");
    }

    /** Returns the result that Flink stored when the run ended; a missing node if there is none. */
    private JsonNode readResult(Run run) throws IOException {
        var files = storage.findFiles(STORAGE + "/results/" + run.id + "*.json");
        return files.length == 0 ? readArchivedResult(run) : JSON.readTree(storage.readText(files[0].getPath())).path("result");
    }

    /** Returns the same from the archive, which has the last answers of the API about a job. */
    private JsonNode readArchivedResult(Run run) throws IOException {
        var result = JSON.createObjectNode();
        // Later versions of Flink sort them by cluster and application.
        var files = new ArrayList<>(List.of(storage.findFiles(STORAGE + "/archive/" + run.id)));
        files.addAll(List.of(storage.findFiles(STORAGE + "/archive/*/applications/*/jobs/" + run.id)));
        for (var file : files) {
            for (var answer : JSON.readTree(storage.readText(file.getPath())).path("archive")) {
                var body = JSON.readTree(answer.path("json").asText());
                if (answer.path("path").asText().equals("/jobs/" + run.id)) {
                    result.put("application-status", body.path("state").asText());
                } else if (answer.path("path").asText().equals("/jobs/" + run.id + "/exceptions")) {
                    result.putObject("failure-cause").put("stack-trace", body.at("/exceptionHistory/entries/0/stacktrace").asText());
                }
            }
        }
        return result;
    }

    /** Returns the latest complete checkpoint or final savepoint of a run; null if it has none. */
    private String findRestorePoint(Run run) throws IOException {
        var folder = run.folder + "/state/" + run.id;
        var latest = Arrays.stream(storage.findFiles(folder + "/*/_metadata")).max(Comparator.comparingLong(FileStatus::getModificationTime));
        return latest.map(file -> folder + "/" + file.getPath().getParent().getName()).orElse(null);
    }

    @Override
    void stopRun(Run run) throws Exception {
        if (fetchJson("/jobs/" + run.id).path("job-type").asText().equals("BATCH")) {
            cancelRun(run);
        } else {
            waitForSavepoint(run, postJson("/jobs/" + run.id + "/stop", Map.of("drain", false, "targetDirectory", run.folder + "/state/" + run.id)));
        }
    }

    @Override
    void cancelRun(Run run) throws IOException {
        // The usual request is a PATCH, which HttpURLConnection can't send.
        fetchJson("/jobs/" + run.id + "/yarn-cancel");
    }

    /** Writes the savepoint outside of `state`: it commits no output, so it is no restore point (FLIP-193). */
    @Override
    String writeSavepoint(Run run) throws Exception {
        return waitForSavepoint(run, postJson("/jobs/" + run.id + "/savepoints", Map.of("target-directory", run.folder + "/savepoints")));
    }

    /** Waits until a requested savepoint is complete, and returns its path; throws if it fails. */
    private String waitForSavepoint(Run run, JsonNode trigger) throws Exception {
        JsonNode progress;
        do {
            Thread.sleep(300);
            progress = fetchJson("/jobs/" + run.id + "/savepoints/" + trigger.path("request-id").asText());
        } while (progress.at("/status/id").asText().equals("IN_PROGRESS"));
        if (!progress.at("/operation/location").isTextual()) {
            throw new Refusal(progress.at("/operation/failure-cause/stack-trace").asText("the leading JobManager changed during the savepoint"));
        }
        return progress.at("/operation/location").asText();
    }

    /** Returns the lines of all JobManagers that name the run, and its failures, in the order of time. */
    @Override
    String readLog(Run run) throws IOException {
        var lines = new TreeSet<String>();
        for (var address : listJobManagers()) {
            try (var log = new BufferedReader(new InputStreamReader(openRequest("GET", "http://" + address + "/jobmanager/log", 15).getInputStream(), UTF_8))) {
                log.lines().filter(line -> line.startsWith("[") && line.contains(run.id) && !line.contains("Triggering checkpoint")).forEach(lines::add);
            } catch (IOException | UncheckedIOException unreachable) {
                lines.add("the log of " + address + " is missing: " + unreachable.getMessage());
            }
        }
        var failure = fetchFailures(run).path(0);
        var trace = failure.isMissingNode() ? readResult(run).at("/failure-cause/stack-trace").asText()
            : "Last failure, at " + Instant.ofEpochMilli(failure.path("timestamp").asLong()) + ":\n" + failure.path("stacktrace").asText();
        return String.join("\n", lines) + "\n" + trace;
    }

    /** Runs a small SQL job unless all slots are in use, and returns the result for people; throws if it fails. */
    private String runTestJob() throws Exception {
        var overview = fetchJson("/overview");
        if (overview.path("slots-available").asInt() == 0 && overview.path("jobs-running").asInt() > 0) {
            return "skipped: jobs use all slots";
        }
        var jar = buildSqlJar("SET 'pipeline.name' = 'sdtd-verify'; SET 'restart-strategy.type' = 'none';"
            + "CREATE TABLE sink (n INT) WITH ('connector' = 'blackhole'); INSERT INTO sink VALUES (1)");
        var path = "/jobs/" + callJar(jar, "run", Map.of("entryClass", "FlinkSqlJob", "parallelism", 1)).path("jobid").asText() + "/execution-result";
        while (fetchJson(path).at("/status/id").asText().equals("IN_PROGRESS")) {
            Thread.sleep(300);
        }
        var result = fetchJson(path).path("job-execution-result");
        if (!result.path("application-status").asText().equals("SUCCEEDED")) {
            throw new Refusal(result.at("/failure-cause/stack-trace").asText("the test job did not finish"));
        }
        return "a SQL job ran for " + result.path("net-runtime") + " ms";
    }

    /** Returns the part of a request that is the same for planning a run and for submitting it. */
    private Map<String, Object> buildRequest(Run run) {
        var config = run.resolveConfig();
        config.put("pipeline.name", run.job);
        config.put("execution.checkpointing.dir", run.folder + "/state");
        var request = new HashMap<String, Object>(Map.of("flinkConfiguration", config, "parallelism", run.parallelism, "programArgsList", run.resolveArguments()));
        request.put("entryClass", run.kind.equals("sql") ? "FlinkSqlJob" : run.mainClass);
        return request;
    }

    /** Opens the user's jar, or builds one around the user's SQL. */
    private InputStream openJar(Run run) throws IOException {
        var jar = run.kind.equals("sql") ? buildSqlJar(run.readScript()) : storage.files.open(run.file);
        return run.jars.isEmpty() ? jar : addLibraries(jar, run);
    }

    /** Returns a copy of a jar with the run's further jars in its folder `lib`, where Flink looks for them. */
    private InputStream addLibraries(InputStream jar, Run run) throws IOException {
        var copy = Files.createTempFile("job", ".jar");
        try (var from = new ZipInputStream(new BufferedInputStream(jar)); var to = new ZipOutputStream(new BufferedOutputStream(Files.newOutputStream(copy)))) {
            for (var entry = from.getNextEntry(); entry != null; entry = from.getNextEntry()) {
                to.putNextEntry(new ZipEntry(entry.getName()));
                from.transferTo(to);
            }
            to.setLevel(Deflater.NO_COMPRESSION);
            for (var library : new LinkedHashSet<>(run.jars)) {
                to.putNextEntry(new ZipEntry("lib/" + library.getName()));
                try (var bytes = storage.files.open(library)) {
                    bytes.transferTo(to);
                }
            }
        }
        return Files.newInputStream(copy, StandardOpenOption.DELETE_ON_CLOSE);
    }

    /** Returns a jar whose class FlinkSqlJob runs this script. */
    private static InputStream buildSqlJar(String script) throws IOException {
        return new ByteArrayInputStream(buildJar(Map.of("job.sql", script.getBytes(UTF_8))));
    }

    /** Uploads a jar, lets the JobManager `plan` or `run` it, deletes it again, and returns the answer. */
    private JsonNode callJar(InputStream jar, String action, Map<String, Object> request) throws IOException {
        var boundary = UUID.randomUUID().toString();
        var upload = openRequest("POST", findJobManager() + "/jars/upload", 120);
        upload.setRequestProperty("Content-Type", "multipart/form-data; boundary=" + boundary);
        upload.setChunkedStreamingMode(1 << 16);
        try (jar; var body = upload.getOutputStream()) {
            body.write(("--" + boundary + "\r\nContent-Disposition: form-data; name=\"jarfile\"; filename=\"job.jar\"\r\n\r\n").getBytes(UTF_8));
            jar.transferTo(body);
            body.write(("\r\n--" + boundary + "--\r\n").getBytes(UTF_8));
        }
        var path = "/jars/" + new File(readResponse(upload).path("filename").asText()).getName();
        try {
            return postJson(path + "/" + action, request);
        } finally {
            openRequest("DELETE", findJobManager() + path, 15).getResponseCode();
        }
    }

    /** Returns the document at a path of the API; a missing node if there is none. */
    private JsonNode fetchJson(String path) throws IOException {
        return readResponse(openRequest("GET", findJobManager() + path, 30));
    }

    /** Sends a document to a path of the API, and returns the answer. */
    private JsonNode postJson(String path, Object body) throws IOException {
        var request = openRequest("POST", findJobManager() + path, 600);
        request.setRequestProperty("Content-Type", "application/json");
        JSON.writeValue(request.getOutputStream(), body);
        return readResponse(request);
    }

    /** Returns the answer to a request, or a missing node for status 404; throws with Flink's text for other errors. */
    private JsonNode readResponse(HttpURLConnection request) throws IOException {
        try {
            if (request.getResponseCode() < 300) {
                return JSON.readTree(request.getInputStream());
            }
        } catch (IOException unreachable) {
            jobManager = null;
            throw unreachable;
        }
        if (request.getResponseCode() == 404) {
            return JSON.missingNode();
        }
        var errors = JSON.readTree(request.getErrorStream()).path("errors");
        throw new Refusal(errors.path(errors.size() - 1).asText().replaceAll("<?(End of e|E)xception on server side[:>]", ""));
    }

    /** Returns the URL of a JobManager that reaches the leader; throws if there is none. */
    private String findJobManager() {
        for (var address : listJobManagers()) {
            try {
                if (jobManager == null && openRequest("GET", "http://" + address + "/overview", 10).getResponseCode() == 200) {
                    jobManager = "http://" + address;
                }
            } catch (IOException unreachable) {
                continue;
            }
        }
        return Optional.ofNullable(jobManager).orElseThrow(() -> new Refusal("no JobManager is the leader"));
    }

    /** Returns the address and REST port of each JobManager. */
    private static String[] listJobManagers() {
        return System.getenv("SDTD_MEMBERS_JOBMANAGER").split(" ");
    }
}
