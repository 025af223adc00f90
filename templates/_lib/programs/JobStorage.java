// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.nio.file.StandardCopyOption;
import java.util.UUID;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Options;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.hdfs.DistributedFileSystem;

/** Reads and writes the small files about jobs, in HDFS or on the disk. Readers never see a part of a file. */
final class JobStorage {
    final FileSystem files;

    JobStorage() throws IOException {
        // The shared instance can be closed by a user's program.
        files = FileSystem.newInstance(new Configuration());
        if (isLocal()) {
            // On a local disk the checksum is a second file, and two files can't be replaced atomically.
            files.setWriteChecksum(false);
            files.setVerifyChecksum(false);
        }
    }

    /** Whether the storage is on this host's disk, and not in HDFS. */
    boolean isLocal() {
        return files instanceof LocalFileSystem;
    }

    /** Returns the text of a file; null if it does not exist. */
    String readText(Path file) throws IOException {
        try (var input = files.open(file)) {
            return new String(input.readAllBytes(), UTF_8);
        } catch (FileNotFoundException missing) {
            return null;
        }
    }

    /** Creates or replaces a text file atomically. */
    void writeText(Path file, String text) throws IOException {
        writeBytes(file, text.getBytes(UTF_8));
    }

    /** Creates or replaces a file atomically, once its content is on the disks. */
    void writeBytes(Path file, byte[] content) throws IOException {
        var partial = file.suffix("." + UUID.randomUUID());
        try (var output = files.create(partial)) {
            output.write(content);
            output.hsync();
        }
        replaceFile(partial, file);
    }

    /** Renames a file atomically, and overwrites the target if it exists. */
    void replaceFile(Path from, Path to) throws IOException {
        if (files instanceof DistributedFileSystem) {
            ((DistributedFileSystem) files).rename(from, to, Options.Rename.OVERWRITE);
        } else {
            Files.move(Paths.get(from.toUri().getPath()), Paths.get(to.toUri().getPath()), StandardCopyOption.ATOMIC_MOVE);
        }
    }

    /** Returns the files and folders that match a pattern with wildcards. */
    FileStatus[] findFiles(String pattern) throws IOException {
        var found = files.globStatus(new Path(pattern));
        return found == null ? new FileStatus[0] : found;
    }
}
