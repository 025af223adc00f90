// Written by sdtd; it is overwritten by the next deploy.
import java.util.ArrayList;
import java.util.List;

/** The part of a tree of paths that a backup covers: all but the excluded subtrees. Paths are absolute, without a final slash. */
final class BackupScope {
    private final List<String> excluded;

    /** Excludes these paths, and the path below which a restore stages its data. */
    BackupScope(List<String> excluded, String staging) {
        this.excluded = new ArrayList<>(excluded);
        this.excluded.add(staging);
    }

    boolean excludes(String path) {
        return excluded.stream().anyMatch(root -> (path + "/").startsWith(root + "/"));
    }

    /** Whether an excluded subtree is below the path. A restore can't replace such a path as a whole. */
    boolean isAncestorOfExcluded(String path) {
        return excluded.stream().anyMatch(root -> root.startsWith(path + "/"));
    }

    /** Returns {@code /a} for {@code /a/b/c}. Backups count, and restores replace, by these top-level paths. */
    static String topLevelOf(String path) {
        int end = path.indexOf('/', 1);
        return end < 0 ? path : path.substring(0, end);
    }
}
