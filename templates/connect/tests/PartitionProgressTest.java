import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import org.junit.jupiter.api.Test;

class PartitionProgressTest {
    /** A partition, a consumer as Connect runs it, and a table. Each message has a timestamp of its own. */
    private static final class Pipeline {
        final List<Long> log = new ArrayList<>();
        final TreeMap<Long, Set<Long>> rows = new TreeMap<>();
        PartitionProgress progress = new PartitionProgress();
        long clock, consumerOffset, committedOffset, storedPosition, writeCount;

        void append(int count) {
            for (int n = 0; n < count; n++) {
                log.add(++clock);
            }
        }

        /** Delivers a batch, as PostgresSink.writeBatch handles it. */
        void poll(int maxMessages) throws SQLException {
            if (consumerOffset > log.size()) {
                consumerOffset = 0;
            }
            long start = consumerOffset, end = Math.min(log.size(), start + maxMessages);
            var first = start == end ? null : new PartitionProgress.Message(start, log.get((int) start));
            var seek = progress.findSeek(first, storedPosition, maxOffset -> {
                var newest = rows.floorEntry(maxOffset);
                return newest == null ? null : new PartitionProgress.Rows(newest.getKey(), Set.copyOf(newest.getValue()));
            });
            consumerOffset = seek == null ? end : seek;
            for (long offset = start; seek == null && offset < end; offset++) {
                if (!progress.isRepeated(offset)) {
                    rows.computeIfAbsent(offset, added -> new HashSet<>()).add(log.get((int) offset));
                    writeCount++;
                    storedPosition = offset + 1;
                    progress.noteWritten(storedPosition);
                }
            }
        }

        void commit() {
            committedOffset = consumerOffset;
            progress.noteCommitted(consumerOffset);
        }

        void restartTask() {
            progress = new PartitionProgress();
            consumerOffset = committedOffset;
            progress.noteCommitted(consumerOffset);
        }

        void truncateLog(int length) {
            log.subList(length, log.size()).clear();
            progress.notePause();
        }

        void catchUp() throws SQLException {
            for (int polls = 0; polls < 40; polls++) {
                poll(1000);
            }
            commit();
        }

        void assertEveryMessageHasARow(String context) {
            for (int offset = 0; offset < log.size(); offset++) {
                assertTrue(rows.getOrDefault((long) offset, Set.of()).contains(log.get(offset)), context + ": offset " + offset + " has no row");
            }
        }
    }

    private static Pipeline pipelineWith(int messages) throws SQLException {
        var pipeline = new Pipeline();
        pipeline.append(messages);
        pipeline.catchUp();
        return pipeline;
    }

    @Test
    void restartsAndPausesWriteNothingTwice() throws SQLException {
        var pipeline = pipelineWith(100);
        pipeline.restartTask();
        pipeline.catchUp();
        pipeline.progress.notePause();
        pipeline.append(10);
        pipeline.catchUp();
        assertEquals(110, pipeline.writeCount);
    }

    @Test
    void aDroppedTableIsFilledAgainWithoutNewMessages() throws SQLException {
        var pipeline = pipelineWith(100);
        pipeline.rows.clear();
        pipeline.storedPosition = 0;
        pipeline.catchUp();
        pipeline.assertEveryMessageHasARow("dropped");
    }

    @Test
    void aTruncationRepeatsAtMostTwiceTheLostMessages() throws SQLException {
        var pipeline = pipelineWith(1000);
        pipeline.truncateLog(990);
        pipeline.append(50);
        pipeline.catchUp();
        pipeline.assertEveryMessageHasARow("truncated");
        assertTrue(pipeline.writeCount <= 1000 + 50 + 10, pipeline.writeCount + " writes");
    }

    @Test
    void noMessageIsSkippedInRandomHistories() throws SQLException {
        for (int seed = 0; seed < 2000; seed++) {
            var random = new Random(seed);
            var pipeline = new Pipeline();
            for (int step = 0; step < 60; step++) {
                int event = random.nextInt(12);
                if (event < 3) {
                    pipeline.append(random.nextInt(10));
                } else if (event < 9) {
                    pipeline.poll(1 + random.nextInt(10));
                } else if (event == 9) {
                    pipeline.commit();
                } else if (event == 10) {
                    pipeline.restartTask();
                } else {
                    pipeline.truncateLog(Math.max(0, pipeline.log.size() - random.nextInt(15)));
                }
            }
            // Append more messages, since an idle task does not check its progress.
            pipeline.append(200);
            pipeline.catchUp();
            pipeline.assertEveryMessageHasARow("seed " + seed);
        }
    }
}
