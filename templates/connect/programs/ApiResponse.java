// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.US_ASCII;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.io.JsonEOFException;
import com.fasterxml.jackson.core.json.JsonReadFeature;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.Charset;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeParseException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;

/** The body of an API's response: one JSON document, or several as in JSON Lines. */
final class ApiResponse {
    /** It keeps all digits of a number. Python's own encoder writes NaN, so many APIs do. */
    private static final ObjectMapper JSON = new ObjectMapper()
        .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
        .enable(JsonReadFeature.ALLOW_NON_NUMERIC_NUMBERS.mappedFeature())
        .configure(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES, false);
    private static final Pattern CHARSET = Pattern.compile("(?i);\\s*charset=\"?([^\\s;\"]+)");

    /** Why a request gave no JSON. The message is for people, and has no secret. */
    static final class Failure extends Exception {
        /** The time before which the API must not be asked again, in milliseconds since 1970; 0 if it names none. */
        long retryAtMs;

        Failure(String cause) {
            super(cause);
        }
    }

    final List<JsonNode> documents = new ArrayList<>();
    /** What was not taken as it came; may be empty. */
    String remark = "";

    /** Parses a body. `contentType` is that header, or null. */
    ApiResponse(byte[] body, String contentType) throws Failure, IOException {
        var text = decode(body, Objects.toString(contentType, "")).replaceFirst("^\\uFEFF", "");
        try (var parser = JSON.createParser(text)) {
            while (parser.nextToken() != null) {
                documents.add(JSON.readTree(parser));
            }
        } catch (JsonEOFException truncated) {
            throw new Failure("answers with JSON that is cut off");
        } catch (JsonProcessingException invalid) {
            // The body is not shown: an error page often repeats the request.
            var at = invalid.getLocation();
            var place = at == null ? "" : " in line " + at.getLineNr() + ", column " + at.getColumnNr();
            throw new Failure(text.stripLeading().startsWith("<") ? "answers with HTML or XML instead of JSON" : "answers with something that is not JSON" + place);
        }

        if (documents.isEmpty()) {
            throw new Failure("answers with nothing instead of JSON");
        }
        if (documents.stream().anyMatch(ApiResponse::hasNonFiniteNumber)) {
            remark = "the last answer had NaN or Infinity, which JSON does not have: each is sent as a text, such as \"NaN\"";
        }
    }

    /** Returns the time that a header Retry-After names (RFC 9110, 10.2.3), in milliseconds since 1970; 0 if it is null or invalid. */
    static long parseRetryAfter(String header, long nowMs) {
        var value = Objects.toString(header, "").strip();
        if (value.matches("\\d{1,9}")) {
            return nowMs + 1000 * Long.parseLong(value);
        }
        try {
            return ZonedDateTime.parse(value, DateTimeFormatter.RFC_1123_DATE_TIME).toInstant().toEpochMilli();
        } catch (DateTimeParseException invalid) {
            return 0;
        }
    }

    private String decode(byte[] body, String contentType) throws Failure {
        var declared = CHARSET.matcher(contentType);
        boolean hasUtf16Mark = body.length > 1 && (body[0] == -1 && body[1] == -2 || body[0] == -2 && body[1] == -1);
        Charset charset;
        try {
            charset = Charset.forName(declared.find() ? declared.group(1) : hasUtf16Mark ? "UTF-16" : "UTF-8");
        } catch (IllegalArgumentException unknown) {
            throw new Failure("answers in a charset that Java does not know");
        }

        // Many servers declare these by default, whatever they send. Real Latin-1 is almost never valid UTF-8.
        var asUtf8 = charset.equals(ISO_8859_1) || charset.equals(US_ASCII) ? decodeOrNull(body, UTF_8) : null;
        if (asUtf8 != null && asUtf8.length() != body.length) {
            remark = "the last answer was UTF-8, and is read so, although it declared " + charset;
            return asUtf8;
        }
        var text = decodeOrNull(body, charset);
        if (text == null) {
            throw new Failure("answers with text that is not " + charset + ", and names no other charset in its Content-Type");
        }
        return text;
    }

    private static String decodeOrNull(byte[] body, Charset charset) {
        try {
            return charset.newDecoder().decode(ByteBuffer.wrap(body)).toString();
        } catch (CharacterCodingException invalid) {
            return null;
        }
    }

    private static boolean hasNonFiniteNumber(JsonNode node) {
        for (var child : node) {
            if (hasNonFiniteNumber(child)) {
                return true;
            }
        }
        return node.isDouble() && !Double.isFinite(node.doubleValue());
    }
}
