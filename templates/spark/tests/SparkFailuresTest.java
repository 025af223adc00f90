import static org.junit.jupiter.api.Assertions.*;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class SparkFailuresTest {
    @Test
    void crashLoopKeepsItsFirstCauseAndBacksOff() {
        var failures = SparkFailures.parse(null);
        var delays = new ArrayList<Long>();
        for (int restart = 1; restart <= 9; restart++) {
            failures.add("trace\ncause " + restart);
            failures = SparkFailures.parse(failures.toString());
            failures.countRestart();
            delays.add(failures.delayMs() / 1000);
        }
        assertEquals(List.of(0L, 0L, 5L, 10L, 20L, 40L, 80L, 120L, 120L), delays);
        assertEquals("trace\ncause 1", failures.firstCause());
        assertEquals("restart 9 (lately: cause 9); ", failures.describe());

        assertTrue(failures.forget());
        assertEquals(0, failures.delayMs());
    }

    @Test
    void damagedFileCountsAsNoFailure() {
        assertEquals(SparkFailures.LOST_DRIVER, SparkFailures.parse("\0\0").firstCause());
    }

    @Test
    void missingDriverErrorGetsAnInventoryHint() {
        var hinted = SparkFailures.addHint("Traceback\n: java.lang.ClassNotFoundException: org.postgresql.Driver\n\tat x");
        assertTrue(hinted.endsWith("org.postgresql.Driver: for PostgreSQL, give the job `jars: [postgresql]`"), hinted);
        assertEquals("KeyError: 'a'", SparkFailures.addHint("KeyError: 'a'"));
    }
}
