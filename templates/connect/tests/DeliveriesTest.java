import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.junit.jupiter.api.Test;

class DeliveriesTest {
    private final Deliveries deliveries = new Deliveries(new TaskNote(Map.of("name", "poll", TaskNote.TASK_NUMBER, "0")), "small");
    private final long nowMs = System.currentTimeMillis();

    private static String state() {
        return TaskNote.describe("poll", 0).get("state");
    }

    @Test
    void aTaskRunsOnlyOnceAllMessagesOfAResponseAreAcknowledged() {
        deliveries.noteSent(nowMs, 2, "");
        deliveries.noteOutcome(nowMs, Deliveries.Outcome.ACKNOWLEDGED);
        assertEquals("unassigned", state());
        deliveries.noteOutcome(nowMs, Deliveries.Outcome.ACKNOWLEDGED);
        assertEquals("running", state());
    }

    @Test
    void anOldUnacknowledgedMessageIsNotHiddenByNewerResponses() {
        deliveries.noteSent(nowMs - 60_000, 1, "");
        deliveries.noteSent(nowMs, 1, "");
        deliveries.noteOutcome(nowMs, Deliveries.Outcome.ACKNOWLEDGED);
        assertEquals("retrying", state());
        deliveries.noteOutcome(nowMs - 60_000, Deliveries.Outcome.ACKNOWLEDGED);
        assertEquals("running", state());
    }

    @Test
    void aRefusedMessageIsARejection() {
        deliveries.noteSent(nowMs, 2, "");
        deliveries.noteOutcome(nowMs, Deliveries.Outcome.REFUSED);
        deliveries.noteOutcome(nowMs, Deliveries.Outcome.ACKNOWLEDGED);
        assertEquals("rejecting", state());
    }
}
