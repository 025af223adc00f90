// Written by sdtd; it is overwritten by the next deploy.
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.slf4j.LoggerFactory;

/** What a task of a built-in connector says about itself. To Connect, a task that keeps trying is just running. */
final class TaskNote {
    /** The setting with which a connector tells each task its number. */
    static final String TASK_NUMBER = "task.number";
    /** For how long after a bad message a task counts as rejecting. */
    private static final long REJECTING_MS = 600_000;
    /** How long Kafka may take to acknowledge a message. A new leader of its partition is elected sooner. */
    private static final long MAX_UNACKNOWLEDGED_MS = 20_000;
    private static final Map<String, TaskNote> NOTES = new ConcurrentHashMap<>();

    private final String task;
    private String state = "unassigned";
    private String cause = "it has just started";
    private String rejection = "";
    private long rejectedAtMs, unacknowledgedSinceMs;

    TaskNote(Map<String, String> settings) {
        task = settings.get("name") + "/" + settings.get(TASK_NUMBER);
        NOTES.put(task, this);
    }

    /** Returns the state and the detail of a task that runs on this worker. */
    static Map<String, String> describe(String connector, int number) {
        var note = NOTES.get(connector + "/" + number);
        return note == null ? Map.of("state", "running") : note.describe();
    }

    private synchronized Map<String, String> describe() {
        // The task itself can't notice this: Connect blocks it while the producer's buffer is full.
        long waitedMs = unacknowledgedSinceMs == 0 ? 0 : System.currentTimeMillis() - unacknowledgedSinceMs;
        if (waitedMs > MAX_UNACKNOWLEDGED_MS) {
            return Map.of("state", "retrying", "detail", "Kafka has not acknowledged its messages for " + waitedMs / 1000 + " s: `sdtd topics list` shows whether the topic takes writes");
        }
        if (!state.equals("running")) {
            return Map.of("state", state, "detail", cause);
        }
        boolean isRecent = System.currentTimeMillis() - rejectedAtMs < REJECTING_MS;
        return Map.of("state", isRecent ? "rejecting" : state, "detail", rejection.isEmpty() || cause.isEmpty() ? rejection + cause : rejection + "; " + cause);
    }

    /** Notes that data flow, with a remark that may be empty. */
    synchronized void noteSuccess(String remark) {
        state = "running";
        cause = remark;
    }

    /** Notes why the task has to try again, and logs that unless it is the same as before. */
    synchronized void noteFailure(String why) {
        why = HostValues.SECRETS.mask(why);
        if (!why.equals(cause)) {
            LoggerFactory.getLogger(TaskNote.class).warn(why);
        }
        state = "retrying";
        cause = why;
    }

    /** Notes that a message was put aside. */
    synchronized void noteRejection(String text) {
        rejection = text;
        rejectedAtMs = System.currentTimeMillis();
    }

    /** Notes when the oldest message that Kafka has not acknowledged was sent, in milliseconds since 1970; 0 if there is none. */
    synchronized void noteUnacknowledgedSince(long timeMs) {
        unacknowledgedSinceMs = timeMs;
    }

    /** The task may stop after its successor has started. */
    void close() {
        NOTES.remove(task, this);
    }
}
