// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.apache.zookeeper.KeeperException.Code.BADVERSION;
import static org.apache.zookeeper.KeeperException.Code.NOAUTH;
import static org.apache.zookeeper.KeeperException.Code.NODEEXISTS;
import static org.apache.zookeeper.KeeperException.Code.NONODE;
import static org.apache.zookeeper.KeeperException.Code.NOTEMPTY;
import static org.apache.zookeeper.ZooDefs.Ids.OPEN_ACL_UNSAFE;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.EOFException;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.jute.BinaryInputArchive;
import org.apache.jute.BinaryOutputArchive;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZKUtil;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.Stat;

/**
 * The backup hook for the users' persistent znodes: ZooKeeperBackup dump|count|stage|discard|restore HOST:PORT EXCLUDED-PATH…
 *
 * <p>The action {@code delete} deletes the nodes in $SDTD_PATHS instead. A dump is a list of {@link DumpedNode}, parents first.
 */
public final class ZooKeeperBackup {
    /** The node below which a restore is rehearsed. */
    private static final String STAGED = "/sdtd-staged";
    private static final int ANY_VERSION = -1;
    /** The server checks permissions before the version. So a request with this version tests them, and changes nothing. */
    private static final int NO_VERSION = -2;
    private static final int SESSION_TIMEOUT_MS = 90_000;
    private static final int CONNECT_TIMEOUT_S = 60;

    private interface Request {
        void send() throws KeeperException, InterruptedException;
    }

    private interface NodeVisitor {
        void visit(String path, byte[] data) throws Exception;
    }

    private final ZooKeeper client;
    private final BackupScope scope;
    private final Map<String, Long> counts = new TreeMap<>();
    private final Digests digests = new Digests();

    private ZooKeeperBackup(ZooKeeper client, BackupScope scope) {
        this.client = client;
        this.scope = scope;
    }

    public static void main(String[] arguments) throws Exception {
        System.setErr(new PrintStream(new FileOutputStream(FileDescriptor.err), true, UTF_8));
        var action = arguments[0];
        var excluded = List.of(arguments).subList(2, arguments.length);
        try {
            if (excluded.contains("/") && !action.equals("delete")) {
                throw new IOException("backups need a `chroot` for Kafka, whose nodes are among the users' otherwise");
            }
            var client = connect(arguments[1]);
            new ZooKeeperBackup(client, new BackupScope(excluded, STAGED)).run(action);
            client.close();
        } catch (EOFException truncated) {
            exitWithError("the dump ends too early");
        } catch (KeeperException error) {
            exitWithError(error.code() == NOAUTH ? "the ACL of " + error.getPath() + " forbids this" : error.getMessage());
        } catch (IOException error) {
            exitWithError(error.getMessage());
        }
    }

    private static void exitWithError(String message) {
        System.err.println(message);
        System.exit(2);
    }

    /** Returns a client whose server has caught up with the leader. */
    private static ZooKeeper connect(String address) throws Exception {
        var connected = new CompletableFuture<Boolean>().completeOnTimeout(false, CONNECT_TIMEOUT_S, TimeUnit.SECONDS);
        var client = new ZooKeeper(address, SESSION_TIMEOUT_MS, event -> {
            if (event.getState() == KeeperState.SyncConnected) {
                connected.complete(true);
            }
        });
        if (!connected.get()) {
            throw new IOException("ZooKeeper does not answer at " + address);
        }
        // The requests of a session are ordered, so nothing has to wait for this one.
        client.sync("/", (code, path, context) -> { }, null);
        return client;
    }

    private void run(String action) throws Exception {
        switch (action) {
            case "dump":
                dump();
                break;
            case "stage":
                stage();
                break;
            case "discard":
                deleteTree(STAGED);
                break;
            case "restore":
                restore();
                break;
            case "delete":
                for (var path : System.getenv("SDTD_PATHS").split("\n")) {
                    deleteServiceNode(path.replaceAll("/+$", ""));
                }
                break;
            default:
                visitNodes("", "", this::count);
        }
        counts.forEach((top, count) -> System.err.println(digests.formatCount(top, count)));
    }

    private void dump() throws Exception {
        try (var output = new BufferedOutputStream(new FileOutputStream(FileDescriptor.out))) {
            var dump = BinaryOutputArchive.getArchive(output);
            visitNodes("", "", (path, data) -> {
                var node = new DumpedNode(path, data, new ArrayList<>());
                if (!succeeds(() -> node.acl.addAll(client.getACL(path, new Stat())), NONODE)) {
                    return;
                }
                if (node.hasHiddenPassword()) {
                    System.err.println("@warning the passwords in the ACL of " + path + " are hidden: its users can't log in after a restore");
                }
                node.write(dump);
                count(path, data);
            });
            DumpedNode.writeEndMark(dump);
        }
    }

    /** Loads the dump below another node, and throws whatever a restore would throw. */
    private void stage() throws Exception {
        deleteTree(STAGED);
        create(STAGED, null);
        var dump = BinaryInputArchive.getArchive(new BufferedInputStream(System.in));
        for (DumpedNode next; (next = DumpedNode.read(dump)) != null; ) {
            var node = next;
            if (scope.excludes(node.path)) {
                continue;
            }

            succeeds(() -> client.getData(node.path, false, null), NONODE);
            if (isTopLevel(node.path)) {
                checkDeletable(node.path);
                visitNodes("", node.path, (path, data) -> checkDeletable(path));
            }
            // The ACL is only validated: it could forbid deleting the staged node.
            create(STAGED + node.path, node.data);
            if (!node.acl.equals(OPEN_ACL_UNSAFE)) {
                succeeds(() -> client.setACL(STAGED + node.path, node.acl, NO_VERSION), BADVERSION);
            }
        }
        visitNodes(STAGED, "", this::count);
        System.err.println("@staged");
    }

    /** Replaces each top-level node of the dump with its subtree. Excluded and ephemeral nodes stay, with their parents. */
    private void restore() throws Exception {
        Deque<DumpedNode> restricted = new ArrayDeque<>();
        var dump = BinaryInputArchive.getArchive(new BufferedInputStream(System.in));
        for (DumpedNode next; (next = DumpedNode.read(dump)) != null; ) {
            var node = next;
            if (scope.excludes(node.path)) {
                continue;
            }

            if (isTopLevel(node.path)) {
                Deque<String> childrenFirst = new ArrayDeque<>();
                visitNodes("", node.path, (path, data) -> childrenFirst.push(path));
                for (var path : childrenFirst) {
                    succeeds(() -> client.delete(path, ANY_VERSION), NONODE, NOTEMPTY);
                }
            }
            if (!succeeds(() -> create(node.path, node.data), NODEEXISTS)) {
                client.setData(node.path, node.data, ANY_VERSION);
            }
            if (!node.acl.equals(OPEN_ACL_UNSAFE)) {
                restricted.push(new DumpedNode(node.path, null, node.acl));
            }
        }
        // ACLs are set last, since an ACL can forbid new children.
        for (var node : restricted) {
            client.setACL(node.path, node.acl, ANY_VERSION);
        }
    }

    /** Visits the persistent nodes below {@code root + parent}, parents first, with their paths relative to {@code root}. */
    private void visitNodes(String root, String parent, NodeVisitor visitor) throws Exception {
        var names = new ArrayList<String>();
        succeeds(() -> names.addAll(client.getChildren((root + parent).isEmpty() ? "/" : root + parent, false)), NONODE);
        names.sort(null);
        for (var name : names) {
            var path = parent + "/" + name;
            if (scope.excludes(path)) {
                continue;
            }

            var stat = new Stat();
            byte[] data;
            try {
                data = client.getData(root + path, false, stat);
            } catch (KeeperException.NoNodeException deletedMeanwhile) {
                continue;
            } catch (KeeperException.NoAuthException forbidden) {
                System.err.println("@warning " + path + " is left out: its ACL forbids reading it");
                continue;
            }
            if (stat.getEphemeralOwner() == 0) {
                visitor.visit(path, data);
                visitNodes(root, path, visitor);
            }
        }
    }

    /** Counts and hashes a node, unless it may exist only as the parent of an excluded one. */
    private void count(String path, byte[] data) throws Exception {
        if (!scope.isAncestorOfExcluded(path)) {
            var top = BackupScope.topLevelOf(path);
            counts.merge(top, 1L, Long::sum);
            new DumpedNode(path, data, List.of()).writePathAndData(new BinaryOutputArchive(digests.streamOf(top)));
        }
    }

    /** Deletes a service's node, and its ancestors as far as they have neither data nor other children. */
    private void deleteServiceNode(String path) throws Exception {
        boolean isDeleted = deleteTree(path);
        for (int end = path.lastIndexOf('/'); isDeleted && end > 0; end = path.lastIndexOf('/', end - 1)) {
            var ancestor = path.substring(0, end);
            var stat = client.exists(ancestor, false);
            isDeleted = stat != null && stat.getDataLength() == 0 && succeeds(() -> client.delete(ancestor, ANY_VERSION), NONODE, NOAUTH, NOTEMPTY);
        }
    }

    /** Deletes a node with its subtree, and returns whether it existed. */
    private boolean deleteTree(String root) throws Exception {
        if (client.exists(root, false) == null) {
            return false;
        }
        var parentsFirst = ZKUtil.listSubTreeBFS(client, root);
        for (int index = parentsFirst.size() - 1; index >= 0; index--) {
            var path = parentsFirst.get(index);
            succeeds(() -> client.delete(path, ANY_VERSION), NONODE);
        }
        return true;
    }

    private void checkDeletable(String path) throws Exception {
        succeeds(() -> client.delete(path, NO_VERSION), NONODE, BADVERSION);
    }

    private void create(String path, byte[] data) throws KeeperException, InterruptedException {
        client.create(path, data, OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
    }

    private static boolean isTopLevel(String path) {
        return BackupScope.topLevelOf(path).equals(path);
    }

    /** Sends a request, and returns false if it fails with one of the tolerated errors. Throws any other error. */
    private static boolean succeeds(Request request, KeeperException.Code... tolerated) throws KeeperException, InterruptedException {
        try {
            request.send();
            return true;
        } catch (KeeperException error) {
            if (!List.of(tolerated).contains(error.code())) {
                throw error;
            }
            return false;
        }
    }
}
