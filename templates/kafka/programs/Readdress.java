// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.TRUNCATE_EXISTING;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.errors.CorruptRecordException;
import org.apache.kafka.common.message.VotersRecord;
import org.apache.kafka.common.record.*;
import org.apache.kafka.common.record.internal.*;
import org.apache.kafka.common.utils.Utils;

/**
 * Writes the controllers' new addresses into a stopped node's KRaft metadata log: Readdress FOLDER:FOLDER… "ID=HOST ID=HOST…"
 *
 * <p>Controllers find each other by the voters records in their log and its snapshots (KIP-853). Only a leader can append
 * another voters record, and without the right addresses no leader is elected. Kafka has no tool for that state. Every
 * replica of the log gets the same change, and offsets and epochs stay, so the replicas still agree.
 *
 * <p>The original of each changed file stays in the data folder as {@code NAME.before-readdress}, until a later run finds
 * that Kafka has deleted {@code NAME}.
 */
public final class Readdress {
    private static final String METADATA_LOG = "__cluster_metadata-0";
    private static final String ORIGINAL_SUFFIX = ".before-readdress";

    /** A batch of a file, by its position and size in bytes, and what replaces it. */
    private static final class Replacement {
        final long position;
        final int size;
        final ByteBuffer batch;

        Replacement(long position, int size, ByteBuffer batch) {
            this.position = position;
            this.size = size;
            this.batch = batch;
        }
    }

    private final Map<Integer, String> hostsByVoter = new HashMap<>();

    Readdress(String addresses) {
        for (var entry : addresses.trim().split(" +")) {
            var idAndHost = entry.split("=", 2);
            hostsByVoter.put(Integer.valueOf(idAndHost[0]), idAndHost[1]);
        }
    }

    public static void main(String[] arguments) throws IOException {
        var readdress = new Readdress(arguments[1]);
        for (var folder : arguments[0].split(":")) {
            readdress.correctDataFolder(Path.of(folder));
        }
    }

    void correctDataFolder(Path folder) throws IOException {
        var log = folder.resolve(METADATA_LOG);
        if (!Files.isDirectory(log)) {
            return;
        }

        for (var file : listFiles(log, "*.{log,checkpoint}")) {
            var replacements = findReplacements(file);
            if (!replacements.isEmpty()) {
                var corrected = folder.resolve("readdress.tmp");
                writeCorrectedCopy(file, replacements, corrected);
                replaceFile(file, corrected, folder.resolve(file.getFileName() + ORIGINAL_SUFFIX));
                System.out.println("corrected " + file);
            }
        }

        for (var original : listFiles(folder, "*" + ORIGINAL_SUFFIX)) {
            if (!Files.exists(log.resolve(original.getFileName().toString().replace(ORIGINAL_SUFFIX, "")))) {
                Files.delete(original);
            }
        }
    }

    /** Returns the batches of a segment or snapshot that have an old address, in their order. */
    private List<Replacement> findReplacements(Path file) throws IOException {
        var replacements = new ArrayList<Replacement>();
        var records = FileRecords.open(file.toFile(), false);
        try {
            for (var batch : records.batches()) {
                // A power cut may have torn a batch. Kafka finds that out by the same checksum.
                var corrected = batch.isControlBatch() && batch.isValid() ? correctBatch(batch) : null;
                if (corrected != null) {
                    replacements.add(new Replacement(batch.position(), batch.sizeInBytes(), corrected));
                }
            }
        } catch (CorruptRecordException tornEnd) {
            System.out.println("Kafka will truncate " + file + ": " + tornEnd.getMessage());
        } finally {
            // `close` would flush and trim the file, which is read-only here.
            records.channel().close();
        }
        return replacements;
    }

    /** Returns a control batch with the new addresses, or null if it has no old one. */
    private ByteBuffer correctBatch(RecordBatch batch) {
        var builder = MemoryRecords.builder(ByteBuffer.allocate(batch.sizeInBytes()), batch.magic(), Compression.NONE,
            batch.timestampType(), batch.baseOffset(), batch.maxTimestamp(), batch.producerId(), batch.producerEpoch(),
            batch.baseSequence(), batch.isTransactional(), true, batch.partitionLeaderEpoch());
        boolean isChanged = false;
        for (var record : batch) {
            if (ControlRecordType.parse(record.key()) == ControlRecordType.KRAFT_VOTERS) {
                var voters = ControlRecordUtils.deserializeVotersRecord(record);
                isChanged |= correctVoters(voters);
                builder.appendVotersMessage(record.timestamp(), voters);
            } else {
                builder.append(record);
            }
        }
        return isChanged ? builder.build().buffer() : null;
    }

    /** Returns whether an address has changed. A voter that has left the cluster keeps its address. */
    private boolean correctVoters(VotersRecord voters) {
        boolean isChanged = false;
        for (var voter : voters.voters()) {
            for (var endpoint : voter.endpoints()) {
                var host = hostsByVoter.getOrDefault(voter.voterId(), endpoint.host());
                isChanged |= !host.equals(endpoint.host());
                endpoint.setHost(host);
            }
        }
        return isChanged;
    }

    private static void writeCorrectedCopy(Path file, List<Replacement> replacements, Path copy) throws IOException {
        try (var input = FileChannel.open(file); var output = FileChannel.open(copy, CREATE, TRUNCATE_EXISTING, WRITE)) {
            long position = 0;
            for (var replacement : replacements) {
                copyRange(input, position, replacement.position, output);
                Utils.writeFully(output, replacement.batch);
                position = replacement.position + replacement.size;
            }
            copyRange(input, position, input.size(), output);
            output.force(true);
        }
    }

    private static void copyRange(FileChannel input, long start, long end, FileChannel output) throws IOException {
        for (long position = start; position < end; ) {
            position += input.transferTo(position, end - position, output);
        }
    }

    private static void replaceFile(Path file, Path corrected, Path original) throws IOException {
        Files.deleteIfExists(original);
        Files.createLink(original, file);

        // The indexes of a segment have positions in it. Kafka rebuilds missing ones.
        var name = file.getFileName().toString();
        if (name.endsWith(".log")) {
            Files.deleteIfExists(file.resolveSibling(name.replace(".log", ".index")));
            Files.deleteIfExists(file.resolveSibling(name.replace(".log", ".timeindex")));
        }
        Files.move(corrected, file, ATOMIC_MOVE);
    }

    private static List<Path> listFiles(Path folder, String glob) throws IOException {
        var files = new ArrayList<Path>();
        try (var entries = Files.newDirectoryStream(folder, glob)) {
            entries.forEach(files::add);
        }
        files.sort(null);
        return files;
    }
}
