import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

class SecretMaskTest {
    @Test
    void onlyTheApiKeyInAUrlIsMasked() {
        var secrets = new SecretMask("https://example.org/stations?key=0123456789&n=5");
        assertEquals("https://example.org/stations refused ****", secrets.mask("https://example.org/stations refused 0123456789"));
    }

    @Test
    void aUrlWithCredentialsOrWithoutAQueryIsMaskedEntirely() {
        var secrets = new SecretMask("https://me:pw@example.org/a?n=5", "https://example.org/0123456789");
        assertEquals("**** and ****", secrets.mask("https://me:pw@example.org/a and https://example.org/0123456789"));
    }

    @Test
    void shortWordsOfASecretAreNotMasked() {
        assertEquals("Bearer ****", new SecretMask("Bearer 0123456789").mask("Bearer 0123456789"));
    }
}
