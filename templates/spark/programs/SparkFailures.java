// Written by sdtd; it is overwritten by the next deploy.
import java.util.List;
import java.util.regex.Pattern;

/** The failures of a job since it last ran for a while: how often its driver has restarted, and the first and the latest cause. */
final class SparkFailures {
    static final String LOST_DRIVER = "its driver was killed, moved to another worker, or ran out of memory";
    private static final long FIRST_DELAY_MS = 5_000;
    private static final long MAX_DELAY_MS = 120_000;

    /** What to add to the inventory, by a pattern for the error that occurs without it. The first match counts. */
    private static final List<List<String>> HINTS = List.of(
        List.of("ClassNotFoundException: org\\.postgresql|No suitable driver", "for PostgreSQL, give the job `jars: [postgresql]`"),
        List.of("(?i)(find the data source|ClassNotFoundException):? \\S*cassandra", "give the job `jars: [cassandra]`"),
        List.of("ClassNotFoundException|DATA_SOURCE_NOT_FOUND", "a program can't fetch jars with `spark.jars.packages` here: write their coordinates "
            + "into a file jars.roots, run `sdtd lock-requirements jars.roots`, and give the job `jars: [jars.lock]`"),
        List.of("ModuleNotFoundError|PACKAGE_NOT_INSTALLED", "give the job `python:` with a lock file that has this package, or `from:` with the folder of its modules"),
        List.of("Read-only file system|Mkdirs failed|Permission denied", "a job can write to relative paths, and below /tmp"));

    private int restarts;
    private String first = "", latest = "";

    /** Reads the text of toString(); null stands for no failures. */
    static SparkFailures parse(String text) {
        var failures = new SparkFailures();
        var parts = String.valueOf(text).split("\0", -1);
        if (parts.length == 3 && parts[0].matches("\\d+")) {
            failures.restarts = Integer.parseInt(parts[0]);
            failures.first = parts[1];
            failures.latest = parts[2];
        }
        return failures;
    }

    @Override
    public synchronized String toString() {
        return restarts + "\0" + first + "\0" + latest;
    }

    synchronized void add(String cause) {
        latest = cause.replace('\0', ' ');
        first = first.isEmpty() ? latest : first;
    }

    synchronized void countRestart() {
        restarts++;
    }

    /** Returns whether there was anything to forget. */
    synchronized boolean forget() {
        boolean hasFailed = restarts > 0;
        restarts = 0;
        first = latest = "";
        return hasFailed;
    }

    /** A driver that is killed reports nothing. */
    synchronized String firstCause() {
        return first.isEmpty() ? LOST_DRIVER : first;
    }

    /** Returns how long a driver waits before it starts the program. The first two restarts are immediate, as after a failover. */
    synchronized long delayMs() {
        return restarts < 3 ? 0 : Math.min(MAX_DELAY_MS, FIRST_DELAY_MS << Math.min(restarts - 3, 10));
    }

    /** Returns how long the program must run to count as running: one that keeps failing must not look healthy in between. */
    synchronized long probationMs() {
        return restarts < 3 || first.isEmpty() ? 0 : 60_000;
    }

    /** Returns a few words for the job's detail, with a final separator; none before the first restart. */
    synchronized String describe() {
        var latestLine = findRootCause(latest);
        var change = latestLine.equals(findRootCause(first)) ? "" : " (lately: " + latestLine.replaceFirst("^(.{100}).+", "$1 ...") + ")";
        return restarts == 0 ? "" : "restart " + restarts + change + "; ";
    }

    /** Appends a line with the cause and the next step to an error that the inventory can cure. */
    static String addHint(String error) {
        for (var hint : HINTS) {
            var cause = error.lines().filter(Pattern.compile(hint.get(0)).asPredicate()).findFirst();
            if (cause.isPresent()) {
                return error + "\n" + cause.get().strip().replaceFirst("^(.{200}).+", "$1 ...") + ": " + hint.get(1);
            }
        }
        return error;
    }

    /** Returns the error of a streaming program that has ended without one, from the end of its output. */
    static String describeEndedStream(String output) {
        var errors = output.lines().filter(line -> !line.matches("\\s+at .*") && Pattern.compile("(?i)error|exception|\\[[A-Z_.]{8,}]").matcher(line).find());
        return output + "\nthe program has ended, but its stream has not finished: " + errors.reduce((earlier, later) -> later)
            .map(line -> "it has caught " + line.strip()).orElse("end it with awaitTermination(), or use trigger(availableNow=True)");
    }

    private static String findRootCause(String error) {
        var lines = JobAgent.summarizeError(error);
        return lines.isEmpty() ? "" : lines.get(lines.size() - 1);
    }
}
