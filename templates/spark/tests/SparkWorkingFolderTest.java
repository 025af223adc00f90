import static org.junit.jupiter.api.Assertions.*;

import java.io.*;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.zip.GZIPOutputStream;
import org.apache.commons.compress.archivers.tar.TarArchiveEntry;
import org.apache.commons.compress.archivers.tar.TarArchiveOutputStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SparkWorkingFolderTest {
    @TempDir
    Path folder;

    private void unpack(Map<String, String> files) throws IOException {
        var bytes = new ByteArrayOutputStream();
        try (var tar = new TarArchiveOutputStream(new GZIPOutputStream(bytes))) {
            for (var file : files.entrySet()) {
                var entry = new TarArchiveEntry(file.getKey());
                entry.setSize(file.getValue().length());
                tar.putArchiveEntry(entry);
                tar.write(file.getValue().getBytes());
                tar.closeArchiveEntry();
            }
        }
        SparkWorkingFolder.unpack(new ByteArrayInputStream(bytes.toByteArray()), folder);
    }

    @Test
    void newVersionKeepsWhatTheProgramHasWritten() throws IOException {
        unpack(Map.of("main.py", "1", "data/seen.csv", "header", "data/old.csv", "x", "util/a.py", "a"));
        Files.writeString(folder.resolve("data/seen.csv"), "header and rows");
        Files.writeString(folder.resolve("data/result.csv"), "result");

        unpack(Map.of("main.py", "2", "data/seen.csv", "header", "util", "now a file"));
        assertEquals("2", Files.readString(folder.resolve("main.py")));
        assertEquals("header and rows", Files.readString(folder.resolve("data/seen.csv")));
        assertEquals("result", Files.readString(folder.resolve("data/result.csv")));
        assertEquals("now a file", Files.readString(folder.resolve("util")));
        assertFalse(Files.exists(folder.resolve("data/old.csv")));
    }

    @Test
    void checkpointFromAnotherMachineIsFound() {
        assertEquals("out/ck", SparkWorkingFolder.findStreamingState(List.of("main.py", "out/ck/offsets/12")));
        assertNull(SparkWorkingFolder.findStreamingState(List.of("lib/offsets/kafka.py")));
    }
}
