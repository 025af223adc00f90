import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import org.apache.jute.BinaryInputArchive;
import org.apache.jute.BinaryOutputArchive;
import org.apache.jute.InputArchive;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Id;
import org.junit.jupiter.api.Test;

class DumpedNodeTest {
    private static List<ACL> allowUser(String id) {
        return List.of(new ACL(ZooDefs.Perms.READ, new Id("digest", id)));
    }

    private static byte[] dump(DumpedNode... nodes) throws IOException {
        var bytes = new ByteArrayOutputStream();
        var archive = BinaryOutputArchive.getArchive(bytes);
        for (var node : nodes) {
            node.write(archive);
        }
        DumpedNode.writeEndMark(archive);
        return bytes.toByteArray();
    }

    private static InputArchive open(byte[] dump) {
        return BinaryInputArchive.getArchive(new ByteArrayInputStream(dump));
    }

    @Test
    void nullEmptyAndBinaryDataRoundTrip() throws IOException {
        for (var data : new byte[][] {null, {}, {0, -1, 10}}) {
            var archive = open(dump(new DumpedNode("/é", data, allowUser("a:hash"))));
            var node = DumpedNode.read(archive);
            assertEquals("/é", node.path);
            assertArrayEquals(data, node.data);
            assertEquals(allowUser("a:hash"), node.acl);
            assertNull(DumpedNode.read(archive));
        }
    }

    @Test
    void dumpWithoutEndMarkIsRejected() throws IOException {
        var whole = dump(new DumpedNode("/a", null, allowUser("a:hash")));
        var archive = open(Arrays.copyOf(whole, whole.length - Integer.BYTES));
        DumpedNode.read(archive);
        assertThrows(EOFException.class, () -> DumpedNode.read(archive));
    }

    @Test
    void maskedPasswordHashIsDetected() {
        assertTrue(new DumpedNode("/a", null, allowUser("a:x")).hasHiddenPassword());
        assertFalse(new DumpedNode("/a", null, allowUser("a:hashx")).hasHiddenPassword());
    }
}
