// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.hadoop.fs.Path;
import org.apache.spark.deploy.PythonRunner;
import org.apache.spark.scheduler.*;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.StreamingQueryListener.*;

/**
 * The driver of a job, which a worker supervises: runs the user's jar, SQL or Python, and reports its state.
 *
 * The folder of the run has three files. `state` has the state and then the last error. `owner` names the
 * latest driver, and `stopped` exists once sdtd has stopped the run. A driver that is cut off from its master is
 * replaced but goes on running, so each driver ends as soon as it is not the owner, or the run is stopped.
 */
public class SparkJobDriver extends SparkListener {
    /** How long a job without streaming queries must have completed tasks to count as running. */
    private static final long BATCH_RUNNING_AFTER_MS = 30_000;
    private static final String LOST_DRIVER = "its driver was killed, moved to another worker, or ran out of memory";
    private static final String FOLDER = System.getProperty("spark.sdtd.folder");
    /** The name of the working folder, `driver-TIME-NUMBER`: a later driver has a greater one. */
    private static final String DRIVER_ID = Paths.get("").toAbsolutePath().getFileName().toString();
    private static final String KIND = System.getProperty("spark.sdtd.kind");

    /** Whether each streaming query has completed a batch, or has found that there is no input. */
    private static final Map<UUID, Boolean> queries = new ConcurrentHashMap<>();
    private static final ByteArrayOutputStream recentOutput = new ByteArrayOutputStream();
    private static volatile boolean hasExecutor;
    private static volatile long firstTaskMs = Long.MAX_VALUE;
    private static JobStorage storage;

    public static void main(String[] arguments) throws IOException {
        storage = new JobStorage();
        var earlierState = storage.readText(new Path(FOLDER, "state"));
        if (earlierState != null && earlierState.matches("(?s)finished|failed.*") || isSuperseded()) {
            System.exit(0);
        }
        storage.writeText(new Path(FOLDER, "owner"), DRIVER_ID);
        if (earlierState == null) {
            writeState("starting");
        } else if (KIND.equals("sql")) {
            exitWithError(LOST_DRIVER);
        } else if (!earlierState.startsWith("restarting")) {
            writeState("restarting\n" + LOST_DRIVER);
        }
        // The masters may have changed since the submission.
        var defaults = new Properties();
        defaults.load(SparkJobDriver.class.getResourceAsStream("/spark-defaults.conf"));
        System.setProperty("spark.master", defaults.getProperty("spark.master"));
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().descendants().forEach(ProcessHandle::destroy)));
        redirectOutput();
        new Thread(SparkJobDriver::watchRun).start();
        try {
            runProgram(arguments);
            if (SparkSession.getDefaultSession().exists(session -> session.streams().active().length > 0)) {
                throw new IllegalStateException("the program ended while a streaming query was active: end it with awaitTermination()");
            }
            exitWithState("finished", 0);
        } catch (Throwable error) {
            exitWithError(describeError(error instanceof InvocationTargetException ? error.getCause() : error));
        }
    }

    /** Runs the user's program to its end. */
    private static void runProgram(String[] arguments) throws Exception {
        if (KIND.equals("jar")) {
            var mainClass = Class.forName(System.getProperty("spark.sdtd.class"), true, Thread.currentThread().getContextClassLoader());
            mainClass.getMethod("main", String[].class).invoke(null, (Object) arguments);
            return;
        }
        var script = SparkJobDriver.class.getResourceAsStream("/script").readAllBytes();
        if (KIND.equals("sql")) {
            var session = SparkSession.builder().getOrCreate();
            for (var statement : SqlScript.splitStatements(new String(script, UTF_8), SqlScript.ESCAPED_STRING)) {
                var result = session.sql(statement);
                if (result.columns().length > 0) {
                    result.show();
                }
            }
            return;
        }
        var command = new ArrayList<>(List.of(Files.write(Paths.get("job.py"), script).toString(), ""));
        command.addAll(List.of(arguments));
        PythonRunner.main(command.toArray(String[]::new));
    }

    /** Sends standard output to standard error, so that the job has one log, and keeps its end for Python's errors. */
    private static void redirectOutput() {
        System.setOut(new PrintStream(System.err, true) {
            @Override
            public synchronized void write(byte[] bytes, int offset, int length) {
                super.write(bytes, offset, length);
                recentOutput.write(bytes, offset, length);
                if (recentOutput.size() > 1 << 17) {
                    var all = recentOutput.toByteArray();
                    recentOutput.reset();
                    recentOutput.write(all, all.length / 2, all.length - all.length / 2);
                }
            }
        });
    }

    /** Returns the traceback of a Python program, or else logs and returns the stack trace of the error. */
    private static String describeError(Throwable error) {
        if (error.getClass().getSimpleName().equals("SparkUserAppException")) {
            pauseBriefly();
            var output = recentOutput.toString(UTF_8);
            return error.getMessage() + "\n" + output.substring(Math.max(0, output.lastIndexOf("Traceback (most recent")));
        }
        var trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        System.err.print(trace);
        return trace.toString();
    }

    /** Reports the run as running once it is, and ends the driver when it is superseded. It never returns. */
    private static void watchRun() {
        for (boolean isReported = false; ; pauseBriefly()) {
            try {
                if (isSuperseded()) {
                    System.exit(0);
                }
                boolean hasProgress = queries.isEmpty() ? firstTaskMs < System.currentTimeMillis() - BATCH_RUNNING_AFTER_MS : !queries.containsValue(false);
                if (!isReported && hasExecutor && hasProgress) {
                    refuseUnnamedQueries();
                    writeState("running");
                    isReported = true;
                }
            } catch (IOException unreachable) {
                System.err.println("the storage does not answer: " + unreachable);
            }
        }
    }

    /** Ends the driver if a query has no name: Spark gives it a random checkpoint folder, and another after a restart. */
    private static void refuseUnnamedQueries() throws IOException {
        var folders = storage.findFiles(System.getProperty("spark.sql.streaming.checkpointLocation") + "/????????-????-????-????-????????????");
        for (var folder : folders) {
            var metadata = String.valueOf(storage.readText(new Path(folder.getPath(), "metadata")));
            if (queries.keySet().stream().anyMatch(id -> metadata.contains(id.toString()))) {
                exitWithError("a streaming query has no name, so a restart would lose its checkpoint: add .queryName(\"...\")");
            }
        }
    }

    /** Whether the run was stopped, or a later driver has taken it over. */
    private static boolean isSuperseded() throws IOException {
        return storage.files.exists(new Path(FOLDER, "stopped")) || DRIVER_ID.compareTo(Objects.toString(storage.readText(new Path(FOLDER, "owner")), "")) < 0;
    }

    /** Replaces the state of the run, unless this driver is superseded. */
    private static synchronized void writeState(String state) throws IOException {
        if (!isSuperseded()) {
            storage.writeText(new Path(FOLDER, "state"), state);
        }
    }

    /** Ends the driver so that it starts again; a SQL file fails instead, since it would repeat its earlier statements. */
    private static void exitWithError(String error) {
        if (KIND.equals("sql")) {
            exitWithState("failed\n" + error, 0);
        }
        exitWithState("restarting\n" + error, 1);
    }

    /** Writes the last state and ends the process. The worker starts it again unless the exit code is 0. */
    private static synchronized void exitWithState(String state, int exitCode) {
        try {
            // This throws if a signal is ending the process: then the program did not end by itself.
            Runtime.getRuntime().addShutdownHook(new Thread());
            writeState(state);
        } catch (IOException unreachable) {
            System.err.println("the storage does not answer: " + unreachable);
        } finally {
            System.exit(exitCode);
        }
    }

    /** Waits for two seconds. */
    private static void pauseBriefly() {
        java.util.concurrent.locks.LockSupport.parkNanos(2_000_000_000L);
    }

    @Override
    public void onExecutorAdded(SparkListenerExecutorAdded event) {
        hasExecutor = true;
    }

    @Override
    public void onTaskEnd(SparkListenerTaskEnd event) {
        if (event.taskInfo().successful()) {
            firstTaskMs = Math.min(firstTaskMs, System.currentTimeMillis());
        }
    }

    @Override
    public void onOtherEvent(SparkListenerEvent event) {
        if (event instanceof QueryStartedEvent) {
            queries.put(((QueryStartedEvent) event).id(), false);
        } else if (event instanceof QueryProgressEvent) {
            queries.put(((QueryProgressEvent) event).progress().id(), true);
        } else if (event instanceof QueryIdleEvent) {
            queries.put(((QueryIdleEvent) event).id(), true);
        } else if (event instanceof QueryTerminatedEvent && ((QueryTerminatedEvent) event).exception().isDefined()) {
            // The program may be waiting for another query, and would never notice.
            new Thread(() -> exitWithError(((QueryTerminatedEvent) event).exception().get())).start();
        }
    }
}
