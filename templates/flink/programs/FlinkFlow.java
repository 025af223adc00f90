// Written by sdtd; it is overwritten by the next deploy.
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** The records and the lag of a job, from the metrics of its operators. Each is null if no operator reports it. */
final class FlinkFlow {
    /** Operator metrics are used, since a task's metrics would miss the records between chained operators. */
    private static final Pattern READ = Pattern.compile("Source_[^.]*\\.numRecordsOut");
    private static final Pattern READ_RATE = Pattern.compile("Source_[^.]*\\.numRecordsOutPerSecond");
    private static final Pattern WRITTEN = Pattern.compile("(Sink_[^.]*(?<!Committer)|[^.]*(_Writer|StreamingFileWriter))\\.numRecordsIn");
    private static final Pattern PENDING = Pattern.compile("Source_[^.]*\\.pendingRecords");

    final Long recordsIn, recordsOut, lag;
    /** Whether the job's sources have read nothing within the last minute. */
    final boolean isIdle;

    /** @param metrics the sum of each metric over all subtasks, by its name in Flink's API */
    FlinkFlow(Map<String, Double> metrics) {
        recordsIn = sum(metrics, READ);
        recordsOut = sum(metrics, WRITTEN);
        lag = sum(metrics, PENDING);
        isIdle = Long.valueOf(0).equals(sum(metrics, READ_RATE));
    }

    static boolean isUsed(String metric) {
        return Stream.of(READ, READ_RATE, WRITTEN, PENDING).anyMatch(pattern -> pattern.matcher(metric).matches());
    }

    /** Rounds up, so that a low rate is not reported as zero. */
    private static Long sum(Map<String, Double> metrics, Pattern names) {
        var matching = metrics.entrySet().stream().filter(metric -> names.matcher(metric.getKey()).matches());
        return matching.map(Map.Entry::getValue).reduce(Double::sum).map(sum -> (long) Math.ceil(sum)).orElse(null);
    }
}
