import static org.junit.jupiter.api.Assertions.*;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class SparkSourceTest {
    private static final String IN_A = "{\"a\":{\"0\":5,\"1\":7}}", IN_B = "{\"b\":{\"0\":1}}", IN_FILES = "{\"logOffset\":3}";

    private static SparkSource subscribe(String topics) {
        return new SparkSource(Map.of("subscribe", topics));
    }

    @Test
    void sourceMayGainTopicsButNotLoseThem() {
        for (var options : List.of(Map.of("subscribe", "b, a"), Map.of("subscribepattern", "[ab]"), Map.of("assign", "{\"a\":[0]}"))) {
            assertNull(SparkSource.explainMisfit(List.of(IN_A), List.of(new SparkSource(options))));
        }
        assertNotNull(SparkSource.explainMisfit(List.of(IN_A), List.of(subscribe("ab"))));
        assertNotNull(SparkSource.explainMisfit(List.of(IN_A), List.of(new SparkSource(Map.of("path", "/in")))));
    }

    @Test
    void swappedSourcesDoNotFit() {
        assertNull(SparkSource.explainMisfit(List.of(IN_A, IN_FILES, "-"), List.of(subscribe("a"), new SparkSource(Map.of()), subscribe("b"))));
        assertNotNull(SparkSource.explainMisfit(List.of(IN_A, IN_B), List.of(subscribe("b"), subscribe("a"))));
    }

    @Test
    void checkpointIsUnrelatedOnlyWithoutCommonTopic() {
        assertTrue(SparkSource.isUnrelated(List.of(IN_A), List.of(subscribe("b"))));
        assertFalse(SparkSource.isUnrelated(List.of(IN_A, IN_B), List.of(subscribe("b"))));
        assertFalse(SparkSource.isUnrelated(List.of(IN_FILES), List.of(new SparkSource(Map.of()))));
    }

    @Test
    void lagIgnoresPartitionsThatWereTruncated() {
        assertEquals(4, SparkLag.countBetween(SparkSource.parseOffsets("\0v1\n" + IN_A), SparkSource.parseOffsets("{\"a\":{\"0\":9,\"1\":2}}")));
    }
}
