// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.nio.file.Files;
import java.util.*;
import java.util.jar.Manifest;
import java.util.zip.ZipInputStream;
import org.apache.commons.io.FileUtils;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.shaded.com.fasterxml.jackson.databind.JsonNode;
import org.apache.spark.SparkConf;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.network.util.JavaUtils;
import org.eclipse.jdt.core.compiler.batch.BatchCompiler;

/**
 * Runs each job as a supervised driver on a worker. A driver gets a new ID when it moves to another worker, and the
 * master shows nothing else of it but its main class. So each run has a subclass of SparkJobDriver, named after its ID.
 */
public final class SparkAgent extends JobAgent {
    private static final String TOOLS = System.getenv("SPARK_CONF_DIR");
    /** The heap of the test job's executor, in MiB; Spark refuses much less. */
    private static final int TEST_HEAP_MB = 480;

    private final Properties defaults = new Properties();

    SparkAgent() throws IOException {
        defaults.load(SparkAgent.class.getResourceAsStream("/spark-defaults.conf"));
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length == 0) {
            new SparkAgent().serveRequests();
        }
        try {
            System.out.println(new SparkAgent().runTestJob());
        } catch (Exception error) {
            summarizeError(error.toString()).forEach(System.out::println);
            System.exit(1);
        }
    }

    @Override
    void checkRun(Run run) throws Exception {
        run.resolveArguments();
        var config = buildConfig(run);
        if (run.kind.equals("sql")) {
            run.readScript();
        } else if (run.kind.equals("py")) {
            checkPythonSyntax(run.readScript());
        }
        long driverMb = JavaUtils.byteStringAsMb(config.getProperty("spark.driver.memory"));
        long executorMb = JavaUtils.byteStringAsMb(config.getProperty("spark.executor.memory"));
        var offers = new ArrayList<Long>(List.of(0L, 0L));
        listWorkers().forEach(worker -> offers.add(worker.path("memory").asLong()));
        offers.sort(Comparator.reverseOrder());
        boolean fitsOnTwo = offers.get(0) >= Math.max(driverMb, executorMb) && offers.get(1) >= Math.min(driverMb, executorMb);
        if (!fitsOnTwo && offers.get(0) < driverMb + executorMb) {
            throw new Refusal("its driver needs " + driverMb + " MiB and an executor " + executorMb + " MiB, but the workers offer "
                + offers.subList(0, offers.size() - 2) + " MiB: add a worker, or raise `heap:` of spark");
        }
    }

    /** Throws with Python's message if the script does not compile. */
    private static void checkPythonSyntax(String script) throws Exception {
        var work = Files.createTempDirectory("check");
        try {
            Files.writeString(work.resolve("job.py"), script);
            runProcess(new ProcessBuilder("python3", "-m", "py_compile", "job.py").directory(work.toFile()));
        } finally {
            FileUtils.deleteQuietly(work.toFile());
        }
    }

    @Override
    void submitRun(Run run) throws Exception {
        var work = Files.createTempDirectory("submit");
        try {
            var name = nameDriverClass(run);
            var source = Files.writeString(work.resolve(name + ".java"), "public class " + name + " extends SparkJobDriver { }");
            var log = new PrintWriter(System.err, true);
            // The compiled superclass comes first: the class path also has its source, in the configuration folder.
            var classPath = CLASSES + File.pathSeparator + System.getProperty("java.class.path");
            BatchCompiler.compile(new String[] {"-11", "-proc:none", "-nowarn", "-cp", classPath, "-d", work.toString(), source.toString()}, log, log, null);
            var script = run.kind.equals("jar") ? "" : run.readScript();
            var jar = storage.files.makeQualified(locateRunFile(run, "driver.jar"));
            storage.writeBytes(jar, buildJar(Map.of(name + ".class", Files.readAllBytes(work.resolve(name + ".class")), "script", script.getBytes(UTF_8))));
            var config = work.resolve("job.conf");
            try (var output = Files.newOutputStream(config)) {
                buildConfig(run).store(output, null);
            }
            var submit = prepareClient("SparkSubmit", "--deploy-mode", "cluster", "--supervise", "--properties-file", config.toString(), "--class", name, jar.toString());
            submit.command().addAll(run.resolveArguments());
            runProcess(submit);
        } finally {
            FileUtils.deleteQuietly(work.toFile());
        }
    }

    /** Returns all settings of a run; throws if its jar lacks the main class. */
    private Properties buildConfig(Run run) throws IOException {
        var config = (Properties) defaults.clone();
        config.put("spark.cores.max", String.valueOf(run.parallelism));
        config.putIfAbsent("spark.sql.warehouse.dir", STORAGE + "/warehouse");
        config.putAll(run.resolveConfig());
        config.put("spark.app.name", run.job);
        config.put("spark.sql.streaming.checkpointLocation", storage.files.makeQualified(new Path(locateCheckpoints(run))).toString());
        config.merge("spark.extraListeners", "SparkJobDriver", (given, added) -> given + "," + added);
        config.put("spark.sdtd.folder", locateRunFile(run, "state").getParent().toString());
        config.put("spark.sdtd.kind", run.kind);
        if (run.kind.equals("jar")) {
            config.put("spark.sdtd.class", findMainClass(run));
            config.merge("spark.jars", storage.files.makeQualified(run.file).toString(), (given, added) -> given + "," + added);
        }
        for (var jar : run.jars) {
            config.merge("spark.jars", storage.files.makeQualified(jar).toString(), (given, added) -> given + "," + added);
        }
        return config;
    }

    /** Returns the main class of a run, by default that of its jar's manifest; throws if the jar lacks it. */
    private String findMainClass(Run run) throws IOException {
        var mainClass = run.mainClass;
        var entries = new HashSet<String>();
        try (var jar = new ZipInputStream(new BufferedInputStream(storage.files.open(run.file)))) {
            for (var entry = jar.getNextEntry(); entry != null; entry = jar.getNextEntry()) {
                entries.add(entry.getName());
                if (mainClass == null && entry.getName().equals("META-INF/MANIFEST.MF")) {
                    mainClass = new Manifest(jar).getMainAttributes().getValue("Main-Class");
                }
            }
        }
        if (mainClass == null) {
            throw new Refusal("the jar's manifest has no Main-Class: add `class:` to the job");
        }
        if (!entries.contains(mainClass.replace('.', '/') + ".class")) {
            throw new Refusal("the jar has no class " + mainClass);
        }
        return mainClass;
    }

    @Override
    Status fetchStatus(Run run) throws IOException {
        var cluster = fetchCluster();
        var reported = Objects.toString(storage.readText(locateRunFile(run, "state")), "").split("\n", 2);
        var active = findDrivers(cluster.path("activedrivers"), run);
        var ended = findDrivers(cluster.path("completeddrivers"), run);
        // A driver that was superseded ends without an error too.
        var owner = Objects.toString(storage.readText(locateRunFile(run, "owner")), "");
        ended.removeIf(driver -> driver.path("id").asText().compareTo(owner) < 0);
        var status = new Status();
        status.error = summarizeError(reported.length > 1 ? reported[1] : "");
        if (!active.isEmpty()) {
            var worker = findWorker(cluster, active.get(0));
            status.state = Map.of("", "starting", "finished", "running", "failed", "restarting").getOrDefault(reported[0], reported[0]);
            status.detail = "driver on " + worker.path("host").asText();
            if (worker.isMissingNode() || isWaitingForExecutor(cluster, run)) {
                status.state = status.state.replace("running", "restarting");
                status.detail = "waiting for a worker with a free core and enough memory";
            }
        } else if (reported[0].matches("finished|failed")) {
            status.state = reported[0];
        } else if (storage.files.exists(locateRunFile(run, "stopped"))) {
            status.state = "stopped";
        } else if (!ended.isEmpty()) {
            var state = ended.get(ended.size() - 1).path("state").asText();
            status.state = Map.of("FINISHED", "finished", "KILLED", "stopped").getOrDefault(state, "failed");
            status.detail = "the master reports its driver as " + state;
        } else if (!reported[0].isEmpty()) {
            status.state = "failed";
            status.detail = "the master no longer knows its driver";
        }
        status.restore_point = storage.files.exists(new Path(locateCheckpoints(run))) ? locateCheckpoints(run) : null;
        return status;
    }

    /** Whether the master has an application with the job's name that has no cores. */
    private static boolean isWaitingForExecutor(JsonNode cluster, Run run) {
        return filterItems(cluster.path("activeapps"), "name", run.job).stream().anyMatch(application -> application.path("cores").asInt() == 0);
    }

    /** Cancels the run: its checkpoint folder is always up to date, and the next run repeats an unfinished batch. */
    @Override
    void stopRun(Run run) throws Exception {
        cancelRun(run);
    }

    /** Marks the run as stopped, which ends a working driver. The master removes one that waits or hangs. */
    @Override
    void cancelRun(Run run) throws Exception {
        storage.writeText(locateRunFile(run, "stopped"), "");
        Thread.sleep(5000);
        for (var driver : findDrivers(fetchCluster().path("activedrivers"), run)) {
            // It fails if the driver has just ended, so only the next status counts.
            prepareClient("Client", "kill", defaults.getProperty("spark.master"), driver.path("id").asText())
                .redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.INHERIT).start().waitFor();
        }
        var status = fetchStatus(run);
        if (status.state.equals("stopped") && !status.error.isEmpty()) {
            discardFailedFirstBatches(run);
        }
    }

    /** Deletes each query's first batch that the run has planned, if it is incomplete: it may not fit another version. */
    private void discardFailedFirstBatches(Run run) throws IOException {
        long submitted = storage.files.getFileStatus(locateRunFile(run, "driver.jar")).getModificationTime();
        for (var query : storage.findFiles(locateCheckpoints(run) + "/*")) {
            var planned = Arrays.stream(storage.findFiles(query.getPath() + "/offsets/[0-9]*"))
                .filter(batch -> batch.getModificationTime() > submitted).map(batch -> batch.getPath()).toArray(Path[]::new);
            if (planned.length == 1 && !storage.files.exists(new Path(query.getPath(), "commits/" + planned[0].getName()))) {
                storage.files.delete(planned[0], false);
            }
        }
    }

    @Override
    String writeSavepoint(Run run) {
        throw new Refusal("Spark has no savepoints. A streaming query goes on from its checkpoint folder, which is always up to date:\n" + locateCheckpoints(run));
    }

    /** Returns the end of the output of the run's latest driver, from its worker; else the run's last error. */
    @Override
    String readLog(Run run) throws IOException {
        var cluster = fetchCluster();
        var drivers = findDrivers(cluster.path("completeddrivers"), run);
        drivers.addAll(findDrivers(cluster.path("activedrivers"), run));
        Collections.reverse(drivers);
        for (var driver : drivers) {
            var worker = findWorker(cluster, driver);
            if (worker.path("state").asText().equals("ALIVE")) {
                var url = worker.path("webuiaddress").asText() + "/log/?logType=stderr&driverId=" + driver.path("id").asText();
                var log = new String(openRequest("GET", url, 15).getInputStream().readAllBytes(), UTF_8);
                return log.replaceAll("(?m)^(==== Bytes |Launch Command: |={40}).*\n+", "");
            }
        }
        return "no worker has the log of its driver; its last state was: " + storage.readText(locateRunFile(run, "state"));
    }

    /** Counts numbers on an executor unless jobs leave no room, and returns the result for people; throws if it fails. */
    private String runTestJob() {
        var workers = listWorkers();
        if (workers.stream().noneMatch(worker -> worker.path("coresfree").asInt() > 0 && worker.path("memoryfree").asInt() >= TEST_HEAP_MB)) {
            if (workers.stream().allMatch(worker -> worker.path("coresused").asInt() == 0)) {
                throw new Refusal("no worker has room for an executor: `heap:` of spark must be at least 768M");
            }
            return "skipped: jobs use all workers";
        }
        var config = new SparkConf().setMaster(defaults.getProperty("spark.master")).setAppName("sdtd-verify")
            .set("spark.cores.max", "1").set("spark.executor.memory", TEST_HEAP_MB + "m").set("spark.ui.enabled", "false");
        try (var context = new JavaSparkContext(config)) {
            return "an executor counted " + context.parallelize(Collections.nCopies(1000, 1), 2).count() + " numbers";
        }
    }

    /** Returns the leading master's list of workers, drivers and applications; throws if no master leads. */
    private JsonNode fetchCluster() {
        for (var address : System.getenv("MASTER_PAGES").split(" ")) {
            try {
                var cluster = JSON.readTree(openRequest("GET", "http://" + address + "/json/", 10).getInputStream());
                if (cluster.path("status").asText().equals("ALIVE")) {
                    return cluster;
                }
            } catch (IOException unreachable) {
                continue;
            }
        }
        throw new Refusal("no master is the leader");
    }

    /** Returns the workers that are alive. */
    private List<JsonNode> listWorkers() {
        return filterItems(fetchCluster().path("workers"), "state", "ALIVE");
    }

    /** Returns the drivers of a list that belong to a run. */
    private static List<JsonNode> findDrivers(JsonNode drivers, Run run) {
        return filterItems(drivers, "mainclass", nameDriverClass(run));
    }

    /** Returns the worker of a driver; a missing node if it has none. */
    private static JsonNode findWorker(JsonNode cluster, JsonNode driver) {
        return filterItems(cluster.path("workers"), "id", driver.path("worker").asText()).stream().findAny().orElse(JSON.missingNode());
    }

    /** Returns the items of a list whose field has this value. */
    private static List<JsonNode> filterItems(JsonNode list, String field, String value) {
        var items = new ArrayList<JsonNode>();
        list.forEach(items::add);
        items.removeIf(item -> !item.path(field).asText().equals(value));
        return items;
    }

    /** Returns the name of the main class by which the master's lists show the drivers of a run. */
    private static String nameDriverClass(Run run) {
        return run.job.replace('-', '_') + "_" + run.id;
    }

    /** Returns the path of a file in the folder of a run. */
    private static Path locateRunFile(Run run, String name) {
        return new Path(run.folder + "/runs/" + run.id, name);
    }

    /** Returns the checkpoint folder of a run: the one that it continues, or a new one. */
    private static String locateCheckpoints(Run run) {
        return run.from != null ? run.from : run.folder + "/state/" + run.id;
    }

    /** Prepares a process for a client of Spark, without the variables of this host, which a driver would inherit. */
    private static ProcessBuilder prepareClient(String className, String... arguments) {
        var client = new ProcessBuilder(System.getProperty("java.home") + "/bin/java", "@" + TOOLS + "/jvm.options", "-Xmx128m",
            "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), "org.apache.spark.deploy." + className);
        client.command().addAll(List.of(arguments));
        client.environment().clear();
        client.environment().put("LC_ALL", "C.UTF-8");
        return client;
    }

    /** Runs a process to its end; throws with its output if it fails. */
    private static void runProcess(ProcessBuilder builder) throws Exception {
        var process = builder.redirectErrorStream(true).start();
        process.getOutputStream().close();
        var output = new String(process.getInputStream().readAllBytes(), UTF_8);
        if (process.waitFor() != 0) {
            throw new Refusal(output);
        }
    }
}
