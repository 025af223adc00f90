// Written by sdtd; it is overwritten by the next deploy.
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.jute.BinaryInputArchive;
import org.apache.jute.BinaryOutputArchive;
import org.apache.jute.InputArchive;
import org.apache.jute.OutputArchive;
import org.apache.zookeeper.data.ACL;

/** A znode in a dump, serialized by ZooKeeper's Jute: a buffer with the path, a buffer with the data, and one with the ACL. */
final class DumpedNode {
    /** What is written into a nested buffer. */
    private interface Content {
        void writeTo(OutputArchive archive) throws IOException;
    }

    final String path;
    /** Null for a node that was created without data, which clients can tell from an empty one. */
    final byte[] data;
    final List<ACL> acl;

    DumpedNode(String path, byte[] data, List<ACL> acl) {
        this.path = path;
        this.data = data;
        this.acl = acl;
    }

    /** Returns the next node of a dump, or null at its end mark. Throws EOFException if the dump is truncated. */
    static DumpedNode read(InputArchive dump) throws IOException {
        var record = dump.readBuffer("node");
        if (record.length == 0) {
            return null;
        }

        var fields = unnest(record);
        var path = fields.readString("path");
        var data = unnest(fields.readBuffer("data")).readBuffer("data");
        var entries = unnest(fields.readBuffer("acl"));
        var acl = new ArrayList<ACL>();
        for (var index = entries.startVector("acl"); !index.done(); index.incr()) {
            var entry = new ACL();
            entries.readRecord(entry, "entry");
            acl.add(entry);
        }
        return new DumpedNode(path, data, acl);
    }

    void write(OutputArchive dump) throws IOException {
        dump.writeBuffer(nest(fields -> {
            writePathAndData(fields);
            fields.writeBuffer(nest(entries -> {
                entries.startVector(acl, "acl");
                for (var entry : acl) {
                    entries.writeRecord(entry, "entry");
                }
            }), "acl");
        }), "node");
    }

    static void writeEndMark(OutputArchive dump) throws IOException {
        dump.writeBuffer(new byte[0], "node");
    }

    /** Writes the part that a digest covers. */
    void writePathAndData(OutputArchive archive) throws IOException {
        archive.writeString(path, "path");
        archive.writeBuffer(nest(inner -> inner.writeBuffer(data, "data")), "data");
    }

    /** ZooKeeper shows {@code user:x} instead of a password's hash to those who are no administrators of the node. */
    boolean hasHiddenPassword() {
        return acl.stream().map(ACL::getId).anyMatch(id -> id.getScheme().equals("digest") && id.getId().endsWith(":x"));
    }

    private static byte[] nest(Content content) throws IOException {
        var bytes = new ByteArrayOutputStream();
        content.writeTo(BinaryOutputArchive.getArchive(bytes));
        return bytes.toByteArray();
    }

    private static InputArchive unnest(byte[] bytes) {
        return BinaryInputArchive.getArchive(new ByteArrayInputStream(bytes));
    }
}
