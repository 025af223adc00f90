import static org.junit.jupiter.api.Assertions.*;

import org.junit.jupiter.api.Test;

class FlinkStateFitTest {
    private static final String TWO_STATEMENTS = "1\ta\tx\t\n2\ta\ty\t\n";
    private static final String SUM = "1\ta\tx\t[4]:GroupAggregate(groupBy=[k], select=[k, SUM(v) AS n])\n";

    @Test
    void sourceMayGainTopicsButNotLoseThem() {
        assertNull(FlinkStateFit.explainMisfit("1\ta\tx\t\n", "1\tb|a\tx\t\n", true));
        assertTrue(FlinkStateFit.explainMisfit("1\ta|b\tx\t\n", "1\tb\tx\t\n", false).contains("has read `a`, `b` would read `b`"));
    }

    @Test
    void swappedSinksAreRefusedButRenamedOnesAreNot() {
        assertNotNull(FlinkStateFit.explainMisfit(TWO_STATEMENTS, "1\ta\ty\t\n2\ta\tx\t\n", true));
        assertNull(FlinkStateFit.explainMisfit(TWO_STATEMENTS, TWO_STATEMENTS.replace("y", "z"), true));
    }

    @Test
    void aggregateMustComputeTheSame() {
        assertNull(FlinkStateFit.explainMisfit(SUM, SUM.replace("[4]", "[9]").replace("AS n", "AS total"), true));
        assertNotNull(FlinkStateFit.explainMisfit(SUM, SUM.replace("groupBy=[k]", "groupBy=[j]"), true));
        assertNull(FlinkStateFit.explainMisfit(SUM, SUM.replace("SUM", "MAX"), false));
    }

    @Test
    void unknownOperatorsAreLeftToFlink() {
        assertNull(FlinkStateFit.explainMisfit("", SUM, true));
        assertNull(FlinkStateFit.explainMisfit(SUM, "7\tb\tz\t\n", true));
    }
}
