// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardCopyOption.REPLACE_EXISTING;

import java.io.*;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.DigestOutputStream;
import java.util.*;
import java.util.regex.Pattern;
import java.util.zip.GZIPInputStream;
import org.apache.commons.codec.binary.Hex;
import org.apache.commons.codec.digest.DigestUtils;
import org.apache.commons.compress.archivers.tar.TarArchiveEntry;
import org.apache.commons.compress.archivers.tar.TarArchiveInputStream;
import org.apache.commons.io.FileUtils;

/**
 * Keeps a job's files in its working folder, as a checkout does: a new version replaces the files that it changes, and removes those
 * that it no longer has. What the program has written stays.
 */
final class SparkWorkingFolder {
    /** The checksums of the files that came from the last version, by path. */
    private static final String MANIFEST = ".sdtd-files";
    private static final Pattern STREAMING_STATE = Pattern.compile("(.+)/(offsets|_spark_metadata)/\\d+(\\.compact)?");

    /** Returns the path of a run's Python file in its working folder. */
    static String nameProgram(JobRun run) {
        return run.entry == null ? "job.py" : run.entry;
    }

    /** Updates the folder on this host, and `sharedFolder` if that is in HDFS, where Spark looks for relative paths. */
    static void update(JobStorage storage, JobRun run, Path folder, org.apache.hadoop.fs.Path sharedFolder) throws IOException {
        var files = unpack(run.archive == null ? null : storage.files.open(run.archive), folder);
        if (run.archive == null && run.kind.equals("py")) {
            Files.writeString(folder.resolve(nameProgram(run)), run.readScript(storage));
        }
        if (storage.isLocal()) {
            return;
        }

        files.keySet().removeIf(name -> name.toString().endsWith(".py"));
        var manifest = new org.apache.hadoop.fs.Path(sharedFolder, MANIFEST);
        var earlier = parseManifest(storage.readText(manifest));
        for (var name : earlier.stringPropertyNames()) {
            if (!files.containsKey(name)) {
                storage.files.delete(sharedFolder.suffix("/" + name), false);
            }
        }
        for (var name : files.stringPropertyNames()) {
            // HDFS has no names with a colon.
            if (!files.get(name).equals(earlier.get(name)) && !name.contains(":")) {
                try (var output = storage.files.create(sharedFolder.suffix("/" + name))) {
                    Files.copy(folder.resolve(name), output);
                }
            }
        }
        files.keySet().removeIf(name -> name.toString().contains(":"));
        if (!files.equals(earlier)) {
            storage.writeText(manifest, formatManifest(files));
        }
    }

    /** Updates a folder from a tar file compressed with gzip, or null for no files. Returns the checksums of its files by path. */
    static Properties unpack(InputStream archive, Path folder) throws IOException {
        var manifest = folder.resolve(MANIFEST);
        var earlier = parseManifest(Files.exists(manifest) ? new String(Files.readAllBytes(manifest), UTF_8) : null);
        var files = new Properties();
        var staged = Files.createDirectories(folder.resolve(".sdtd-staged"));
        var changed = new LinkedHashMap<Path, Path>();
        if (archive != null) {
            try (var tar = openTar(archive)) {
                for (TarArchiveEntry entry; (entry = nextFile(tar)) != null; ) {
                    var copy = staged.resolve(String.valueOf(changed.size()));
                    files.put(entry.getName(), copyEntry(tar, entry, copy));
                    if (!files.get(entry.getName()).equals(earlier.get(entry.getName())) || !Files.exists(folder.resolve(entry.getName()))) {
                        changed.put(copy, folder.resolve(entry.getName()));
                    }
                }
            }
        }

        // Delete stale files first, since a folder may replace a file of the same name, or the other way around.
        for (var name : earlier.stringPropertyNames()) {
            var file = folder.resolve(name);
            while (!files.containsKey(name) && !file.equals(folder) && file.toFile().delete()) {
                file = file.getParent();
            }
        }
        for (var change : changed.entrySet()) {
            try (var content = new FileOutputStream(change.getKey().toFile(), true)) {
                content.getFD().sync();
            }
            Files.createDirectories(change.getValue().getParent());
            Files.move(change.getKey(), change.getValue(), REPLACE_EXISTING);
        }
        FileUtils.deleteDirectory(staged.toFile());
        if (!files.equals(earlier)) {
            Files.writeString(manifest, formatManifest(files));
        }
        return files;
    }

    /** Returns the paths of the files in a tar file compressed with gzip. */
    static List<String> listFiles(InputStream archive) throws IOException {
        var names = new ArrayList<String>();
        try (var tar = openTar(archive)) {
            for (TarArchiveEntry entry; (entry = nextFile(tar)) != null; ) {
                names.add(entry.getName());
            }
        }
        return names;
    }

    /** Returns the first folder among these paths that is a checkpoint or the output of a stream; null if there is none. */
    static String findStreamingState(List<String> paths) {
        return paths.stream().map(STREAMING_STATE::matcher).filter(path -> path.matches()).map(path -> path.group(1)).findFirst().orElse(null);
    }

    /** Returns a checksum of the entry's content and mode. */
    private static String copyEntry(InputStream tar, TarArchiveEntry entry, Path copy) throws IOException {
        var digest = DigestUtils.getSha256Digest();
        try (var output = new DigestOutputStream(Files.newOutputStream(copy), digest)) {
            tar.transferTo(output);
        }
        copy.toFile().setExecutable((entry.getMode() & 0100) != 0);
        return Hex.encodeHexString(digest.digest()) + entry.getMode();
    }

    private static TarArchiveInputStream openTar(InputStream archive) throws IOException {
        return new TarArchiveInputStream(new GZIPInputStream(archive), UTF_8.name());
    }

    /** Returns null at the end of the archive. */
    @SuppressWarnings("deprecation") // Its successor returns another type in Spark 3.5.
    private static TarArchiveEntry nextFile(TarArchiveInputStream tar) throws IOException {
        var entry = tar.getNextTarEntry();
        return entry != null && entry.isDirectory() ? nextFile(tar) : entry;
    }

    private static Properties parseManifest(String text) throws IOException {
        var files = new Properties();
        // A power cut can leave NULs. All files are then written again.
        files.load(new StringReader(text == null || text.contains("\0") ? "" : text));
        return files;
    }

    private static String formatManifest(Properties files) throws IOException {
        var text = new StringWriter();
        files.store(text, null);
        return text.toString();
    }
}
