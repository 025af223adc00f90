// Written by sdtd; it is overwritten by the next deploy.
import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.nio.file.Paths;
import java.util.*;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.PythonRunner;
import org.apache.spark.deploy.SparkHadoopUtil;
import org.apache.spark.sql.SparkSession;

/**
 * The driver of a job, which a worker supervises: runs the user's jar, SQL or Python, and reports its state.
 *
 * <p>It does so by files in the folder of the run. `state` has the state and then the error, `progress` the figures, `failures`
 * the present loop of restarts, and `log` the last output. The modification time of `progress` is the driver's heartbeat.
 * `owner` names the latest driver, and `stopped` exists once sdtd has stopped the run. A driver that is cut off from its master
 * is replaced but goes on running, so each driver ends as soon as it is not the owner, or the run is stopped.
 */
public class SparkJobDriver {
    private static final long POLL_INTERVAL_MS = 500;
    private static final long REPORT_INTERVAL_MS = 5_000;
    private static final long HEARTBEAT_INTERVAL_MS = 30_000;
    /** How long a stop waits for the batches that have begun. */
    private static final long DRAIN_WITHIN_MS = 10_000;
    /** How long a program must have run for its earlier failures to be forgotten. */
    private static final long STABLE_AFTER_MS = 300_000;
    /** The free disk space that the host's other services need. */
    private static final long MIN_FREE_BYTES = 200L << 20;
    /** The folder that the worker has made, `driver-TIME-NUMBER`: a later driver has a greater name. */
    private static final File DRIVER_FOLDER = new File(System.getenv("SDTD_DRIVER_FOLDER"));

    static JobStorage storage;
    static SparkCheckpoints checkpoints;
    private static JobRun run;
    private static SparkDriverOutput output;
    private static SparkFailures failures;
    private static volatile long programStartMs = Long.MAX_VALUE;
    /** Why sdtd has refused a query or a write. The program may catch that error. */
    private static volatile String refusal;

    public static void main(String[] arguments) throws IOException {
        var description = JobAgent.JSON.readTree(SparkJobDriver.class.getResourceAsStream("/run.json"));
        run = new JobRun(description.path("job").asText(), description.path("run"));
        storage = new JobStorage();
        output = new SparkDriverOutput(new File(DRIVER_FOLDER, "stderr"), run.values.listSecretValues());
        claimRun();

        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().descendants().forEach(ProcessHandle::destroy)));
        new Thread(SparkJobDriver::watchRun).start();
        new Thread(SparkJobDriver::reportProgress).start();
        pause(failures.delayMs());
        try {
            prepareEnvironment();
            runProgram(description.path("class").textValue());
            if (SparkProgress.isStreamUnfinished()) {
                exitWithError(SparkFailures.describeEndedStream(output.awaitRecentText()));
            }
            exitWithState("finished", 0);
        } catch (Throwable error) {
            exitWithError(describeError(error instanceof InvocationTargetException ? error.getCause() : error));
        }
    }

    /** Makes this driver the owner of the run, or ends it if the run is over. */
    private static void claimRun() throws IOException {
        var earlierState = storage.readText(run.locateRunFile("state"));
        var owner = Objects.toString(storage.readText(run.locateRunFile("owner")), "");
        boolean hasEnded = earlierState != null && earlierState.matches("(?s)finished|failed.*") || storage.files.exists(run.locateRunFile("stopped"));
        if (hasEnded || DRIVER_FOLDER.getName().compareTo(owner) < 0) {
            System.exit(0);
        }
        storage.writeText(run.locateRunFile("owner"), DRIVER_FOLDER.getName());

        failures = SparkFailures.parse(storage.readText(run.locateRunFile("failures")));
        if (earlierState == null) {
            writeRunFile("state", "starting");
        } else if (run.kind.equals("sql")) {
            exitWithError(SparkFailures.LOST_DRIVER);
        } else {
            failures.countRestart();
            writeRunFile("failures", failures.toString());
            writeRunFile("state", "restarting\n" + failures.firstCause());
        }
    }

    /** Applies the settings that the master must not store, and fills the working folder. */
    private static void prepareEnvironment() throws IOException {
        run.requireEnvironment();
        requireFreeSpace();
        run.config.keySet().stream().filter(key -> JobValues.hasPlaceholder(run.config.get(key)))
            .forEach(key -> System.setProperty(key, run.values.resolve(run.config.get(key))));
        var secrets = run.values.listSecretValues().stream().map(Pattern::quote).collect(Collectors.joining("|"));
        if (!secrets.isEmpty()) {
            // These hide settings and parts of query plans on Spark's pages and in its event log. Each matches the first.
            System.setProperty("spark.redaction.regex", "(?i)secret|password|token|access[.]?key|" + secrets);
            System.setProperty("spark.redaction.string.regex", secrets + "|(?!)secret");
        }

        // The masters may have changed since the submission, and a worker takes the password off the command line.
        var defaults = new Properties();
        defaults.load(SparkJobDriver.class.getResourceAsStream("/spark-defaults.conf"));
        defaults.stringPropertyNames().stream().filter(key -> key.equals("spark.master") || key.startsWith("spark.authenticate"))
            .forEach(key -> System.setProperty(key, defaults.getProperty(key)));

        // The program gets this instance too, so its relative paths are the job's own.
        var hadoopConfig = SparkHadoopUtil.get().newConfiguration(new SparkConf());
        // Backups of HDFS leave the jobs' folders out, but must have their results.
        var sharedFolder = storage.files.makeQualified(new Path(run.folder, storage.isLocal() ? "work" : "../../work/" + run.job));
        FileSystem.get(hadoopConfig).setWorkingDirectory(sharedFolder);
        checkpoints = new SparkCheckpoints(storage, run);
        SparkWorkingFolder.update(storage, run, Paths.get("").toAbsolutePath(), sharedFolder);
    }

    /** Runs the user's program to its end. */
    private static void runProgram(String mainClass) throws Exception {
        programStartMs = System.currentTimeMillis();
        var arguments = run.resolveArguments();
        if (run.kind.equals("jar")) {
            var program = Class.forName(mainClass, true, Thread.currentThread().getContextClassLoader());
            program.getMethod("main", String[].class).invoke(null, (Object) arguments.toArray(String[]::new));
        } else if (run.kind.equals("sql")) {
            var session = SparkSession.builder().getOrCreate();
            for (var statement : SqlScript.splitStatements(run.readScript(storage), SqlScript.ESCAPED_STRING)) {
                var result = session.sql(statement);
                if (result.columns().length > 0) {
                    result.show();
                }
            }
        } else {
            SparkProgress.mentionsStream = Pattern.compile("(?m)^[^#\n]*\\.\\s*(read|write)Stream\\b").matcher(run.readScript(storage)).find();
            arguments.addAll(0, List.of(new File(SparkWorkingFolder.nameProgram(run)).getAbsolutePath(), ""));
            PythonRunner.main(arguments.toArray(String[]::new));
        }
    }

    /** Returns the traceback of a Python program, or else logs and returns the stack trace of the error. */
    private static String describeError(Throwable error) {
        if (error instanceof Refusal) {
            System.err.println(error.getMessage());
            return error.getMessage();
        }
        if (error.getClass().getSimpleName().equals("SparkUserAppException")) {
            var text = output.awaitRecentText();
            return error.getMessage() + "\n" + text.substring(Math.max(0, text.lastIndexOf("Traceback (most recent")));
        }
        var trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        System.err.print(trace);
        return trace.toString();
    }

    /** Ends the driver when it is superseded or its disk is full, and limits its log. It never returns. */
    private static void watchRun() {
        for (; ; pause(POLL_INTERVAL_MS)) {
            try {
                output.rollIfLarge();
                if (!isOwner()) {
                    System.exit(0);
                }
                if (storage.files.exists(run.locateRunFile("stopped"))) {
                    SparkProgress.awaitBatches(DRAIN_WITHIN_MS);
                    storage.writeText(run.locateRunFile("log"), output.recentText());
                    System.exit(0);
                }
                if (programStartMs != Long.MAX_VALUE) {
                    requireFreeSpace();
                }
            } catch (Refusal diskIsFull) {
                exitWithError(diskIsFull.getMessage());
            } catch (IOException unreachable) {
                System.err.println("the storage does not answer: " + unreachable);
            }
        }
    }

    /** Reports the run as running once it is, and its figures whenever they change. It never returns. */
    private static void reportProgress() {
        boolean isRunning = false;
        long measuredMs = 0, writtenMs = 0;
        for (String written = ""; ; pause(POLL_INTERVAL_MS)) {
            long now = System.currentTimeMillis(), uptimeMs = now - programStartMs;
            boolean hasComeUp = !isRunning && uptimeMs > failures.probationMs() && SparkProgress.isRunning(uptimeMs);
            try {
                if (hasComeUp || now - measuredMs > REPORT_INTERVAL_MS) {
                    measuredMs = now;
                    var progress = SparkProgress.measure().toString();
                    if (!progress.equals(written)) {
                        writeRunFile("progress", progress);
                        written = progress;
                        writtenMs = now;
                    } else if (now - writtenMs > HEARTBEAT_INTERVAL_MS) {
                        // A new file would be synced on each DataNode.
                        storage.files.setTimes(run.locateRunFile("progress"), now, -1);
                        writtenMs = now;
                    }
                }
                if (hasComeUp) {
                    writeRunFile("state", "running");
                    isRunning = true;
                }
                if (isRunning && uptimeMs > STABLE_AFTER_MS && failures.forget()) {
                    writeRunFile("failures", failures.toString());
                }
            } catch (IOException unreachable) {
                // watchRun logs this error.
            }
        }
    }

    private static void requireFreeSpace() {
        var folder = new File("").getAbsoluteFile();
        if (folder.getUsableSpace() < MIN_FREE_BYTES) {
            throw new Refusal("the disk of " + folder + " has less than " + (MIN_FREE_BYTES >> 20) + " MiB left, so the job must not write more: free some space");
        }
    }

    /** The folder of a run is deleted some versions later, and its owner with it. */
    private static boolean isOwner() throws IOException {
        return DRIVER_FOLDER.getName().equals(storage.readText(run.locateRunFile("owner")));
    }

    /** Replaces a file of the run, unless this driver is superseded. */
    private static synchronized void writeRunFile(String name, String text) throws IOException {
        if (isOwner() && !storage.files.exists(run.locateRunFile("stopped"))) {
            storage.writeText(run.locateRunFile(name), text);
        }
    }

    /** Returns the exception to throw into the user's program when sdtd rejects a query or a write. */
    static RuntimeException refuse(String reason) {
        refusal = reason;
        return new IllegalStateException(reason);
    }

    /** Ends the driver so that it starts again; a SQL file fails instead, since it would repeat its earlier statements. */
    static synchronized void exitWithError(String error) {
        var cause = output.mask(refusal == null ? SparkFailures.addHint(JobAgent.explainMissingTopic(error, SparkProgress.listTopics())) : error + "\n" + refusal);
        if (run.kind.equals("sql")) {
            exitWithState("failed\n" + cause, 0);
        }
        failures.add(cause);
        exitWithState("restarting\n" + failures.firstCause(), 1);
    }

    /** Writes the last state and ends the process. The worker starts it again unless the exit code is 0. */
    private static synchronized void exitWithState(String state, int exitCode) {
        try {
            // This throws if a signal is ending the process: then the program did not end by itself.
            Runtime.getRuntime().addShutdownHook(new Thread());
            writeRunFile("log", output.awaitRecentText());
            writeRunFile("progress", SparkProgress.countRecords().toString());
            writeRunFile("failures", failures.toString());
            writeRunFile("state", state);
        } catch (IOException unreachable) {
            System.err.println("the storage does not answer: " + unreachable);
        } finally {
            System.exit(exitCode);
        }
    }

    static void pause(long milliseconds) {
        long deadline = System.nanoTime() + milliseconds * 1_000_000;
        while (System.nanoTime() < deadline) {
            LockSupport.parkNanos(deadline - System.nanoTime());
        }
    }
}
