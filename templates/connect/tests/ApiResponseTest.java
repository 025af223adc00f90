import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_16;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class ApiResponseTest {
    private static final String LATIN_1 = "application/json; Charset=\"iso-8859-1\"";

    private static String readText(byte[] body, String contentType) throws Exception {
        return new ApiResponse(body, contentType).documents.get(0).asText();
    }

    private static String describeFailure(byte[] body) {
        return assertThrows(ApiResponse.Failure.class, () -> new ApiResponse(body, "application/json")).getMessage();
    }

    @Test
    void theDeclaredCharsetOrAByteOrderMarkIsFollowed() throws Exception {
        assertEquals("é", readText("\"é\"".getBytes(ISO_8859_1), LATIN_1));
        assertEquals("é", readText("\"é\"".getBytes(UTF_16), null));
        assertEquals("é", readText("\uFEFF\"é\"".getBytes(UTF_8), null));
    }

    @Test
    void utf8ThatIsDeclaredAsLatin1IsReadWithARemark() throws Exception {
        var response = new ApiResponse("\"é\"".getBytes(UTF_8), LATIN_1);
        assertEquals("é", response.documents.get(0).asText());
        assertTrue(response.remark.contains("UTF-8"), response.remark);
    }

    @Test
    void nanBecomesATextWithARemark() throws Exception {
        var response = new ApiResponse("[NaN, 1.10, 1e400]".getBytes(UTF_8), null);
        assertEquals("[\"NaN\",1.10,1E+400]", response.documents.get(0).toString());
        assertTrue(response.remark.contains("NaN"), response.remark);
    }

    @Test
    void eachKindOfInvalidBodyHasItsOwnCause() {
        assertTrue(describeFailure("\"é\"".getBytes(ISO_8859_1)).contains("not UTF-8"));
        assertTrue(describeFailure("{\"a\": 1}\n{\"a\": [".getBytes(UTF_8)).contains("cut off"));
        assertTrue(describeFailure("{}\n{a}".getBytes(UTF_8)).contains("in line 2"));
    }

    @Test
    void retryAfterIsSecondsOrADate() {
        assertEquals(3_600_007, ApiResponse.parseRetryAfter("3600", 7));
        assertEquals(60_000, ApiResponse.parseRetryAfter("Thu, 01 Jan 1970 00:01:00 GMT", 7));
        assertEquals(0, ApiResponse.parseRetryAfter("soon", 7));
    }
}
