import static org.junit.jupiter.api.Assertions.*;

import java.util.Map;
import org.junit.jupiter.api.Test;

class FlinkFlowTest {
    @Test
    void onlySourcesAndWritersCount() {
        var flow = new FlinkFlow(Map.of("Source__a[1].numRecordsOut", 5.0, "Source__b[4].numRecordsOut", 2.0, "Calc[2].numRecordsOut", 5.0, "numRecordsOut", 9.0,
            "c[3]__Writer.numRecordsIn", 4.0, "c[3]__Committer.numRecordsIn", 30.0, "Sink__d[5].numRecordsIn", 1.0, "Source__a[1].numRecordsOutPerSecond", 0.02));
        assertEquals(7, flow.recordsIn);
        assertEquals(5, flow.recordsOut);
        assertNull(flow.lag);
        assertFalse(flow.isIdle);
    }
}
