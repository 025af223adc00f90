// Written by sdtd; it is overwritten by the next deploy.
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;

/** Hides secret settings in the texts of plugins, and also those of their parts that may be a key. */
final class SecretMask {
    /** What separates the parts of a secret setting, such as the key in an address or after `Bearer`. */
    private static final Pattern SEPARATOR = Pattern.compile("[?&= ]");
    /** A shorter part may be an ordinary word. */
    private static final int MIN_SECRET_LENGTH = 8;

    private final List<String> hiddenParts = new ArrayList<>();

    SecretMask(String... secrets) {
        for (var secret : secrets) {
            var parts = List.of(SEPARATOR.split(secret));
            // An address without its query tells which API fails.
            boolean beginsWithAddress = parts.size() > 1 && parts.get(0).matches("https?://[^@]*");
            parts.stream().skip(beginsWithAddress ? 1 : 0).filter(part -> part.length() >= MIN_SECRET_LENGTH).forEach(hiddenParts::add);
        }
    }

    /** Returns a text with asterisks in place of the secrets. */
    String mask(String text) {
        for (var part : hiddenParts) {
            text = text.replace(part, "****");
        }
        return text;
    }
}
