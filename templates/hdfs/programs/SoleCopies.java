// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileDescriptor;
import java.io.FileNotFoundException;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Set;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.hdfs.DistributedFileSystem;
import org.apache.hadoop.hdfs.HdfsConfiguration;

/**
 * The hook that lists files without a second replica. It queries block locations: the NameNode counts a block as missing only ten
 * minutes after its DataNode has died.
 */
public final class SoleCopies {
    private final DistributedFileSystem files;
    private final boolean isAnyLost;
    /** The addresses of the DataNodes that keep their data. */
    private final Set<String> remaining = new HashSet<>();
    private final Set<String> names = new LinkedHashSet<>();

    private SoleCopies() throws IOException {
        files = (DistributedFileSystem) FileSystem.get(new HdfsConfiguration());
        isAnyLost = !System.getenv("SDTD_LOST").isBlank();
        Collections.addAll(remaining, (System.getenv("SDTD_ADDRESS") + " " + System.getenv("SDTD_PEERS")).split(" "));
        remaining.removeAll(Arrays.asList(System.getenv("SDTD_LOST").split(" ")));
    }

    public static void main(String[] arguments) {
        var output = new PrintStream(new FileOutputStream(FileDescriptor.out), true, UTF_8);
        try {
            var hook = new SoleCopies();
            // The files of a single DataNode get their replicas as soon as others join: see hooks/copies.sh.
            if (hook.isAnyLost || hook.files.getDataNodeStats().length > 1) {
                hook.visit(new Path("/"));
            }
            hook.names.forEach(name -> output.println("@sole " + name));
        } catch (IOException error) {
            System.err.println(DumpStream.summarize(error));
            System.exit(1);
        }
    }

    private void visit(Path directory) throws IOException {
        try {
            for (var children = files.listLocatedStatus(directory); children.hasNext(); ) {
                var child = children.next();
                if (child.isDirectory()) {
                    visit(child.getPath());
                } else if (hasSoleCopy(child)) {
                    names.add(DumpedEntry.display(child.getPath().toUri().getPath()));
                }
            }
        } catch (FileNotFoundException deletedMeanwhile) {
            return;
        }
    }

    private boolean hasSoleCopy(LocatedFileStatus file) throws IOException {
        for (var block : file.getBlockLocations()) {
            if (isAnyLost ? Collections.disjoint(Arrays.asList(block.getHosts()), remaining) : file.getReplication() == 1) {
                return true;
            }
        }
        return false;
    }
}
