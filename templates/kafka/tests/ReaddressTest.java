import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.message.KRaftVersionRecord;
import org.apache.kafka.common.message.VotersRecord;
import org.apache.kafka.common.record.*;
import org.apache.kafka.common.record.internal.*;
import org.apache.kafka.common.utils.Utils;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ReaddressTest {
    private static final int EPOCH = 7;
    private static final byte[] DATA = Utils.toArray(MemoryRecords.withRecords(Compression.NONE, new SimpleRecord(1L, "10.0.0.1".getBytes())).buffer());
    private static final byte[] OLD_VOTERS = buildVotersBatch("10.0.0.1", "10.0.0.2");
    private static final byte[] NEW_VOTERS = buildVotersBatch("a-much-longer-name.local", "10.0.0.2");

    @TempDir
    Path folder;
    private Path segment;
    private Path original;

    @BeforeEach
    void createLog() throws IOException {
        segment = Files.createDirectory(folder.resolve("__cluster_metadata-0")).resolve("00.log");
        original = folder.resolve("00.log.before-readdress");
    }

    /** Builds a batch as a new leader writes it; the voters have the ids 1, 2 and so on. */
    private static byte[] buildVotersBatch(String... hosts) {
        var voters = new VotersRecord();
        for (var host : hosts) {
            int id = voters.voters().size() + 1;
            var voter = new VotersRecord.Voter().setVoterId(id).setVoterDirectoryId(new Uuid(id, id));
            voter.endpoints().add(new VotersRecord.Endpoint().setName("CONTROLLER").setHost(host).setPort(9093));
            voters.voters().add(voter);
        }
        var builder = MemoryRecords.builder(ByteBuffer.allocate(1024), RecordBatch.CURRENT_MAGIC_VALUE, Compression.NONE,
            TimestampType.CREATE_TIME, 40, RecordBatch.NO_TIMESTAMP, RecordBatch.NO_PRODUCER_ID, RecordBatch.NO_PRODUCER_EPOCH,
            RecordBatch.NO_SEQUENCE, false, true, EPOCH);
        builder.appendKRaftVersionMessage(1000, new KRaftVersionRecord().setKRaftVersion((short) 1));
        builder.appendVotersMessage(1001, voters);
        return Utils.toArray(builder.build().buffer());
    }

    private static byte[] join(byte[]... parts) {
        var joined = new ByteArrayOutputStream();
        Arrays.stream(parts).forEach(joined::writeBytes);
        return joined.toByteArray();
    }

    private byte[] readdress(byte[] content) throws IOException {
        Files.write(segment, content);
        new Readdress("1=a-much-longer-name.local 9=10.0.0.9").correctDataFolder(folder);
        return Files.readAllBytes(segment);
    }

    @Test
    void onlyTheHostsOfKnownVotersChange() throws IOException {
        assertArrayEquals(join(DATA, NEW_VOTERS, DATA, NEW_VOTERS), readdress(join(DATA, OLD_VOTERS, DATA, OLD_VOTERS)));
    }

    @Test
    void staleIndexesAreDeleted() throws IOException {
        var index = Files.createFile(segment.resolveSibling("00.index"));
        readdress(OLD_VOTERS);
        assertFalse(Files.exists(index));
    }

    @Test
    void originalSurvivesASecondRunAndIsDeletedAfterItsSegment() throws IOException {
        readdress(OLD_VOTERS);
        new Readdress("1=a-much-longer-name.local").correctDataFolder(folder);
        assertArrayEquals(OLD_VOTERS, Files.readAllBytes(original));

        Files.delete(segment);
        new Readdress("1=other").correctDataFolder(folder);
        assertFalse(Files.exists(original));
    }

    @Test
    void tornEndIsLeftToKafka() throws IOException {
        var wrongChecksum = OLD_VOTERS.clone();
        wrongChecksum[wrongChecksum.length - 3] ^= 1;
        for (var end : new byte[][] {wrongChecksum, Arrays.copyOf(OLD_VOTERS, 90), new byte[4096]}) {
            assertArrayEquals(join(NEW_VOTERS, end), readdress(join(OLD_VOTERS, end)));
        }
    }
}
