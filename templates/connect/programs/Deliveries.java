// Written by sdtd; it is overwritten by the next deploy.
import java.util.TreeMap;

/** Follows the messages of HttpSource until Kafka has acknowledged or refused them, and notes the outcome of each answer. */
final class Deliveries {
    /** What became of a message. */
    enum Outcome { ACKNOWLEDGED, REFUSED, DROPPED_BY_TRANSFORM }

    private static final class Answer {
        int messages, pending, refused, dropped;
        String remark;
    }

    private final TaskNote note;
    private final String topic;
    /** The answers with pending messages, by their time in milliseconds since 1970. */
    private final TreeMap<Long, Answer> answers = new TreeMap<>();

    Deliveries(TaskNote note, String topic) {
        this.note = note;
        this.topic = topic;
    }

    /** Notes that an answer's messages are handed to Connect. */
    synchronized void noteSent(long timeMs, int messages, String remark) {
        var answer = answers.computeIfAbsent(timeMs, added -> new Answer());
        answer.messages += messages;
        answer.pending += messages;
        answer.remark = remark;
        update(timeMs);
    }

    synchronized void noteOutcome(long timeMs, Outcome outcome) {
        var answer = answers.get(timeMs);
        if (answer != null) {
            answer.pending--;
            answer.refused += outcome == Outcome.REFUSED ? 1 : 0;
            answer.dropped += outcome == Outcome.DROPPED_BY_TRANSFORM ? 1 : 0;
            update(timeMs);
        }
    }

    private void update(long timeMs) {
        var answer = answers.get(timeMs);
        if (answer.pending == 0) {
            answers.remove(timeMs);
            report(answer);
        }
        note.noteUnacknowledgedSince(answers.isEmpty() ? 0 : answers.firstKey());
    }

    private void report(Answer answer) {
        var ofAll = " of " + answer.messages + " elements of an answer";
        if (answer.refused > 0) {
            var cause = "topic " + topic + " has refused " + answer.refused + ofAll
                + "; the usual cause is its `max.message.bytes`, and `sdtd logs --only connect` has Kafka's own words";
            if (answer.refused + answer.dropped == answer.messages) {
                note.noteFailure(cause);
                return;
            }
            note.noteRejection(cause);
        }
        note.noteSuccess(answer.dropped > 0 ? "`transforms` left out " + answer.dropped + ofAll + "; if one failed, the log says why" : answer.remark);
    }
}
