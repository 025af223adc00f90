// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.net.HttpURLConnection;
import java.net.URL;
import java.nio.file.Files;
import java.util.*;
import java.util.concurrent.Executors;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.zip.ZipEntry;
import java.util.zip.ZipOutputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.shaded.com.fasterxml.jackson.databind.JsonNode;
import org.apache.hadoop.shaded.com.fasterxml.jackson.databind.ObjectMapper;

/**
 * Answers sdtd's requests about jobs (docs/design/jobs.md), and keeps their records and files in the engine's storage. A
 * subclass talks to the engine. sdtd decides what is done, and in which order.
 */
abstract class JobAgent {
    static final ObjectMapper JSON = new ObjectMapper();
    /** The folder with the compiled classes of the agent. */
    static final File CLASSES = new File(System.getProperty("sdtd.classes"));
    /** The most bytes of text in one answer; sdtd reads lines of up to 64 KiB. */
    static final int ANSWER_BYTES = 60_000;

    /** The engine's folder in HDFS or on the disk, as a URL. */
    static final String STORAGE = System.getenv("JOB_STORAGE");

    final JobStorage storage = new JobStorage();
    /** The folder that has a folder for each job. */
    final String root = STORAGE + "/jobs";
    private final Properties references = new Properties();
    private FSDataOutputStream upload;

    JobAgent() throws IOException {
        references.load(JobAgent.class.getResourceAsStream("/references.properties"));
    }

    /** Throws if it is certain that the run would not start. */
    abstract void checkRun(Run run) throws Exception;

    /** Submits the run to the engine. */
    abstract void submitRun(Run run) throws Exception;

    /** Returns the state of the run; throws if the engine does not answer. */
    abstract Status fetchStatus(Run run) throws Exception;

    /** Asks the run to save its state and end. */
    abstract void stopRun(Run run) throws Exception;

    /** Asks the run to end at once. */
    abstract void cancelRun(Run run) throws Exception;

    /** Writes a savepoint of the run, and returns its path. */
    abstract String writeSavepoint(Run run) throws Exception;

    /** Returns the end of the log of the run. */
    abstract String readLog(Run run) throws Exception;

    /** An error whose message is complete without a stack trace. */
    static final class Refusal extends RuntimeException {
        Refusal(String message) {
            super(message);
        }
    }

    /** The answer to the request `status`. */
    public static final class Status {
        public String state = "absent";
        public String detail = "";
        public List<String> error = List.of();
        public String restore_point;
    }

    /** One submission of a job. */
    final class Run {
        final String job, id, kind, folder;
        /** The saved state to start from, and the main class; each can be null. */
        final String from, mainClass;
        final int parallelism;
        final boolean ignoresExtraState;
        /** The job's file in the storage. */
        final Path file;
        /** Its further jars in the storage. */
        final List<Path> jars = new ArrayList<>();
        private final JsonNode definition;

        Run(String job, JsonNode run) {
            this.job = job;
            definition = run.path("definition");
            id = run.path("id").asText();
            from = run.path("from").textValue();
            ignoresExtraState = run.path("ignores_extra_state").asBoolean();
            kind = definition.path("kind").asText();
            mainClass = definition.path("class").textValue();
            parallelism = definition.path("parallelism").asInt();
            folder = root + "/" + job;
            file = new Path(folder + "/files/" + definition.path("sha256").asText() + "." + kind);
            definition.path("jars").forEach(sha256 -> jars.add(new Path(folder + "/files/" + sha256.asText() + ".jar")));
        }

        /** Returns the program's arguments, with references replaced. */
        List<String> resolveArguments() {
            var arguments = new ArrayList<String>();
            definition.path("args").forEach(argument -> arguments.add(replaceReferences(argument.asText())));
            return arguments;
        }

        /** Returns the job's settings, with references replaced. */
        Map<String, String> resolveConfig() {
            var config = new TreeMap<String, String>();
            definition.path("config").fields().forEachRemaining(entry -> config.put(entry.getKey(), replaceReferences(entry.getValue().asText())));
            return config;
        }

        /** Returns the text of a job that is a script, with references replaced if it is SQL. */
        String readScript() throws IOException {
            var text = storage.readText(file);
            return kind.equals("sql") ? replaceReferences(text) : text;
        }

        /** Replaces each reference, such as ${job.name}, by its value; throws for an unknown one. */
        private String replaceReferences(String text) {
            references.setProperty("job.name", job);
            return Pattern.compile("\\$\\{(\\w+\\.[\\w.]+)}").matcher(text).replaceAll(reference -> {
                var value = references.getProperty(reference.group(1));
                if (value == null) {
                    throw new Refusal(reference.group() + " is unknown; this cluster has " + String.join(", ", new TreeSet<>(references.stringPropertyNames())));
                }
                return Matcher.quoteReplacement(value);
            });
        }
    }

    /** Answers the requests on standard input, and ends the process with that input, even during a request. */
    void serveRequests() throws IOException {
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        var worker = Executors.newSingleThreadExecutor();
        printAnswer("Ok", null);
        for (String line; (line = input.readLine()) != null; ) {
            var request = JSON.readTree(line);
            worker.execute(() -> {
                try {
                    printAnswer("Ok", answerRequest(request));
                } catch (Refusal refusal) {
                    printAnswer("Err", summarizeError(refusal.getMessage()));
                } catch (Throwable error) {
                    printAnswer("Err", summarizeError(error.toString()));
                }
            });
        }
        ProcessHandle.current().descendants().forEach(ProcessHandle::destroyForcibly);
        Runtime.getRuntime().halt(0);
    }

    /** Prints an answer on a line of its own, in one piece, since other threads log to the same stream. */
    private static void printAnswer(String outcome, Object value) {
        var line = ("\n@sdtd " + JSON.valueToTree(Collections.singletonMap(outcome, value)) + "\n").getBytes(UTF_8);
        synchronized (System.err) {
            System.out.write(line, 0, line.length);
            System.out.flush();
        }
    }

    /** Does what a request asks for, and returns its result; null if it has none. */
    private Object answerRequest(JsonNode request) throws Exception {
        var run = new Run(request.path("job").asText(), request.path("run"));
        var record = new Path(run.folder, "record.json");
        switch (request.path("do").asText()) {
            case "list":
                return Arrays.stream(storage.findFiles(root + "/*/record.json")).map(file -> file.getPath().getParent().getName()).toArray();
            case "read":
                return JSON.readTree(String.valueOf(storage.readText(record)));
            case "write":
                storage.writeText(record, request.get("record").toString());
                return null;
            case "store":
                storePart(run, Base64.getDecoder().decode(request.get("part").asText()));
                return null;
            case "prune":
                for (var file : storage.findFiles(run.folder + "/files/*")) {
                    var name = file.getPath().getName();
                    if (!name.equals(run.file.getName()) && run.jars.stream().noneMatch(jar -> jar.getName().equals(name))) {
                        storage.files.delete(file.getPath(), false);
                    }
                }
                return null;
            case "check":
                if (run.from != null && !storage.files.exists(new Path(run.from))) {
                    throw new Refusal(run.from + " does not exist");
                }
                checkRun(run);
                return null;
            case "submit":
                try {
                    submitRun(run);
                } catch (IOException unknownOutcome) {
                    // An error would mean that the engine refused it. Without an answer, the next deploy finds out.
                    System.err.println(unknownOutcome);
                    System.exit(1);
                }
                return null;
            case "status":
                return fetchStatus(run);
            case "stop":
                stopRun(run);
                return null;
            case "cancel":
                cancelRun(run);
                return null;
            case "savepoint":
                return writeSavepoint(run);
            case "log":
                return takeLastLines(Arrays.asList(readLog(run).split("\n")), Integer.MAX_VALUE);
            default:
                throw new Refusal("this agent does not know the request " + request.get("do") + "; `sdtd deploy` updates it");
        }
    }

    /** Appends a part to the upload of a job's file. An empty part gives the file its name. */
    private void storePart(Run run, byte[] part) throws IOException {
        var partial = run.file.suffix("." + run.id);
        if (upload == null) {
            upload = storage.files.create(partial);
        }
        upload.write(part);
        if (part.length == 0) {
            upload.hsync();
            upload.close();
            upload = null;
            storage.replaceFile(partial, run.file);
        }
    }

    /** Returns the last messages of an error, without repetitions, stack frames and a parser's list of tokens. */
    static List<String> summarizeError(String trace) {
        var lines = new LinkedHashSet<String>();
        trace.lines().filter(line -> !line.matches("\\s*|\\s+(at |\\.\\.\\. \\d).*|Was expecting.*|\\s+[\"<].* \\.\\.\\.|\\s+<EOF> *")).forEach(lines::add);
        return takeLastLines(new ArrayList<>(lines), 20);
    }

    /** Returns up to `count` last lines, as far as they fit into an answer. Very long lines are cut. */
    private static List<String> takeLastLines(List<String> lines, int count) {
        var last = new LinkedList<String>();
        for (int index = lines.size() - 1, bytes = 0; index >= 0 && last.size() < count; index--) {
            var line = lines.get(index).replaceFirst("^(.{600}).+", "$1 ...");
            bytes += JSON.valueToTree(line).toString().getBytes(UTF_8).length + 1;
            if (bytes > ANSWER_BYTES) {
                break;
            }
            last.addFirst(line);
        }
        return last;
    }

    /** Returns a jar with the agent's classes and these further files. */
    static byte[] buildJar(Map<String, byte[]> files) throws IOException {
        var entries = new TreeMap<>(files);
        for (var file : CLASSES.listFiles()) {
            entries.put(file.getName(), Files.readAllBytes(file.toPath()));
        }
        var bytes = new ByteArrayOutputStream();
        try (var jar = new ZipOutputStream(bytes)) {
            for (var entry : entries.entrySet()) {
                jar.putNextEntry(new ZipEntry(entry.getKey()));
                jar.write(entry.getValue());
            }
        }
        return bytes.toByteArray();
    }

    /** Prepares an HTTP request, whose answer may take this many seconds. */
    static HttpURLConnection openRequest(String method, String url, int seconds) throws IOException {
        var connection = (HttpURLConnection) new URL(url).openConnection();
        connection.setRequestMethod(method);
        connection.setDoOutput(method.equals("POST"));
        connection.setInstanceFollowRedirects(false);
        connection.setConnectTimeout(2000);
        connection.setReadTimeout(seconds * 1000);
        return connection;
    }
}
