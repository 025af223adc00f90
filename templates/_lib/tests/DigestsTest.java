import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

class DigestsTest {
    @Test
    void digestIsThePrefixOfTheSha256OfAllWrites() throws Exception {
        var digests = new Digests();
        digests.streamOf("/a").writeBytes("a");
        digests.streamOf("/other").writeBytes("x");
        digests.streamOf("/a").writeBytes("bc");
        // The test vector "abc" of FIPS 180-2.
        assertEquals("@count 2:ba7816bf8f01cfea /a", digests.formatCount("/a", 2));
        assertEquals("@count 5 /b", digests.formatCount("/b", 5));
    }
}
