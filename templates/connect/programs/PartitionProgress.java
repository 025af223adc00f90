// Written by sdtd; it is overwritten by the next deploy.
import java.sql.SQLException;
import java.util.Set;

/**
 * Decides for one partition whether PostgresSink writes its next messages, or seeks to an earlier offset.
 *
 * 1. The database stores a position for each table. If that is behind the consumer, the table is new or was restored, and
 *    the task seeks to it. It never skips ahead.
 * 2. A log may be truncated in a power cut, and new messages then get offsets that the task has passed. So after a start or
 *    a pause, the task fetches the message of its newest row again. If that has changed, it doubles the distance until it
 *    finds an unchanged message, and writes everything from there.
 */
final class PartitionProgress implements Cloneable {
    /** Looks up the partition's rows in the table. */
    interface Table {
        /** Returns the rows with the highest offset up to `maxOffset`; null if there are none. */
        Rows findNewestRows(long maxOffset) throws SQLException;
    }

    /** The rows at one offset. There are several after a truncation, and their timestamps tell them apart. */
    static final class Rows {
        final long offset;
        final Set<Long> timestampsMs;

        Rows(long offset, Set<Long> timestampsMs) {
            this.offset = offset;
            this.timestampsMs = timestampsMs;
        }
    }

    /** The place and the time of a message. */
    static final class Message {
        final long offset, timestampMs;

        Message(long offset, long timestampMs) {
            this.offset = offset;
            this.timestampMs = timestampMs;
        }
    }

    /** Waits for the message of some rows, to learn whether the log before `position` is the one that was written. */
    private static final class Validation {
        final long position, distance;
        /** Null if no row is left to compare with: then the task starts from the beginning. */
        final Rows rows;

        Validation(long position, long distance, Rows rows) {
            this.position = position;
            this.distance = distance;
            this.rows = rows;
        }

        long offset() {
            return rows == null ? 0 : rows.offset;
        }

        /** A message at another offset shows retention or compaction, and the task goes on from there. */
        boolean accepts(Message first) {
            return rows == null || first.offset != rows.offset || rows.timestampsMs.contains(first.timestampMs);
        }
    }

    /** The offset at which the consumer continues, and the stored position as last seen or written; null if unknown. */
    private Long nextOffset, knownPosition;
    private boolean isValidated, isValidatedSincePause;
    private Validation validation;
    /** After a validation that found no loss: the offset before which messages are only repeated. */
    private long repeatedBefore;

    /** Returns a copy, which replaces this one once a batch is written: Connect delivers a failed batch again. */
    PartitionProgress copy() {
        try {
            return (PartitionProgress) clone();
        } catch (CloneNotSupportedException impossible) {
            throw new AssertionError(impossible);
        }
    }

    /**
     * Returns the offset to seek to, in which case the batch is dropped; null to write the batch.
     *
     * @param first the partition's first message in the batch; null if it has none
     * @param storedPosition the offset after the last message that the database has; 0 if it has none
     */
    Long findSeek(Message first, long storedPosition, Table table) throws SQLException {
        Long offset = first == null ? nextOffset : Long.valueOf(first.offset);
        if (offset == null) {
            return null;
        }
        // Offsets have gaps, so a position that this task knows is no sign of missing rows.
        if (storedPosition < offset && !Long.valueOf(storedPosition).equals(knownPosition)) {
            knownPosition = storedPosition;
            validation = null;
            return seek(storedPosition);
        }

        var next = validation == null ? beginValidation(first, offset, table) : continueValidation(first, table);
        isValidated = true;
        if (first != null) {
            isValidatedSincePause = true;
            validation = null;
        }
        if (next == null) {
            return null;
        }
        validation = next;
        return seek(next.offset());
    }

    private Validation beginValidation(Message first, long offset, Table table) throws SQLException {
        if (first == null ? isValidated : isValidatedSincePause) {
            return null;
        }
        var rows = table.findNewestRows(offset - 1);
        return rows == null ? null : new Validation(offset, 1, rows);
    }

    /** Returns the validation that goes further back; null while this one waits, or if it has found an unchanged message. */
    private Validation continueValidation(Message first, Table table) throws SQLException {
        if (first == null) {
            return null;
        }
        if (!validation.accepts(first)) {
            long distance = 2 * (validation.position - validation.offset());
            return new Validation(validation.position, distance, table.findNewestRows(validation.position - distance));
        }
        if (validation.distance == 1 && first.offset >= validation.offset()) {
            repeatedBefore = validation.position;
            nextOffset = validation.position;
        }
        return null;
    }

    private long seek(long offset) {
        nextOffset = offset;
        repeatedBefore = 0;
        return offset;
    }

    /** Whether a message was only fetched again for a validation. Writing it could repeat a dead letter. */
    boolean isRepeated(long offset) {
        return offset < repeatedBefore;
    }

    /** Records that the database has stored this position. */
    void noteWritten(long position) {
        nextOffset = position;
        knownPosition = position;
        repeatedBefore = 0;
    }

    /** Records the consumer's offset, which is the only way to learn it while no message comes. */
    void noteCommitted(long offset) {
        if (nextOffset == null) {
            nextOffset = offset;
        }
    }

    /** Records a pause between two batches in which all brokers may have restarted. */
    void notePause() {
        isValidatedSincePause = false;
        repeatedBefore = 0;
    }
}
