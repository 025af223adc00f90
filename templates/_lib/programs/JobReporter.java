// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.Arrays;
import java.util.concurrent.*;

/**
 * Runs an engine's main class, and in the same JVM serves the jobs' states to monitors (docs/design/jobs.md). A process of
 * its own would cost each host 100 MB. The engine is only polled while monitors send requests.
 *
 * <p>Arguments: AGENT_CLASS ADDRESS PORT MAIN_CLASS ARGUMENT…
 */
public final class JobReporter {
    private static final long REFRESH_AFTER_MS = 4_000;
    private static final long MAX_AGE_MS = 30_000;
    /** How long a request waits for a new report. The storage may block for minutes. */
    private static final long MAX_WAIT_MS = 2_000;

    private final String agentClass;
    private final ExecutorService worker = Executors.newSingleThreadExecutor(JobReporter::createDaemon);
    private Future<?> refresh = CompletableFuture.completedFuture(null);
    private JobAgent agent;
    private volatile String report = "";
    private volatile long reportedMs;

    private JobReporter(String agentClass) {
        this.agentClass = agentClass;
    }

    public static void main(String[] arguments) throws Throwable {
        var server = new ServerSocket(Integer.parseInt(arguments[2]), 16, InetAddress.getByName(arguments[1]));
        createDaemon(() -> new JobReporter(arguments[0]).serve(server)).start();
        try {
            Class.forName(arguments[3]).getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(arguments, 4, arguments.length));
        } catch (InvocationTargetException error) {
            throw error.getCause();
        }
    }

    /** Responds to each request with a line of JSON, or with an empty line while the states are unknown. */
    private void serve(ServerSocket server) {
        while (true) {
            try (var client = server.accept()) {
                client.setSoTimeout(1000);
                // Closing a connection with unread input would reset it.
                if (client.getInputStream().read(new byte[256]) > 0) {
                    client.getOutputStream().write((fetchReport() + "\n").getBytes(UTF_8));
                }
            } catch (IOException clientHasLeft) {
                continue;
            }
        }
    }

    private String fetchReport() {
        if (refresh.isDone() && System.currentTimeMillis() - reportedMs > REFRESH_AFTER_MS) {
            refresh = worker.submit(this::refreshReport);
        }
        try {
            refresh.get(MAX_WAIT_MS, TimeUnit.MILLISECONDS);
        } catch (ExecutionException | InterruptedException | TimeoutException unknown) {
            // The last report is served until it is too old. `sdtd jobs list` shows the cause.
        }
        return System.currentTimeMillis() - reportedMs < MAX_AGE_MS ? report : "";
    }

    private Void refreshReport() throws Exception {
        var jobs = JobAgent.listInventoryJobs();
        if (agent == null && !jobs.isEmpty()) {
            agent = (JobAgent) Class.forName(agentClass).getDeclaredConstructor().newInstance();
        }
        report = jobs.isEmpty() ? "[]" : agent.reportJobs(jobs);
        reportedMs = System.currentTimeMillis();
        return null;
    }

    private static Thread createDaemon(Runnable work) {
        var thread = new Thread(work, "sdtd-job-reporter");
        thread.setDaemon(true);
        return thread;
    }
}
