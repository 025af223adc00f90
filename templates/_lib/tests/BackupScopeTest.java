import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;

class BackupScopeTest {
    private final BackupScope scope = new BackupScope(List.of("/tmp", "/spark/jobs"), "/staged");

    @Test
    void exclusionCoversASubtreeButNoSiblingWithTheSamePrefix() {
        assertTrue(scope.excludes("/tmp") && scope.excludes("/spark/jobs/a") && scope.excludes("/staged/x"));
        assertFalse(scope.excludes("/tmp2") || scope.excludes("/spark") || scope.excludes("/spark/jobs2"));
    }

    @Test
    void onlyProperAncestorsHoldExcludedPaths() {
        assertTrue(scope.isAncestorOfExcluded("/spark"));
        assertFalse(scope.isAncestorOfExcluded("/spark/jobs") || scope.isAncestorOfExcluded("/spa"));
    }

    @Test
    void topLevelIsTheFirstComponent() {
        assertEquals("/a", BackupScope.topLevelOf("/a"));
        assertEquals("/a b", BackupScope.topLevelOf("/a b/c/d"));
    }
}
