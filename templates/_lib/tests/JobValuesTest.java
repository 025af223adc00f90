import static org.junit.jupiter.api.Assertions.*;

import java.util.*;
import org.junit.jupiter.api.Test;

class JobValuesTest {
    private final Properties host = new Properties();
    private final JobValues values = new JobValues(host, "etl", Map.of("URL", "it's ${db.url} $HOME ${PLAIN}"), Set.of("KEY"));

    JobValuesTest() {
        host.putAll(Map.of("reference.db.url", "db://app:the-password@pi1/app", "secret.etl.KEY", "the-key-${db.url}", "secret.other.KEY", "another-key"));
    }

    @Test
    void referencesAndVariablesAreReplacedOnce() {
        assertEquals("etl the-key-${db.url} ${OTHER}", values.resolve("${job.name} ${KEY} ${OTHER}"));
        assertEquals("it's db://app:the-password@pi1/app $HOME ${PLAIN}", values.resolve("${URL}"));
    }

    @Test
    void missingValueIsRefused() {
        host.remove("secret.etl.KEY");
        assertThrows(Refusal.class, values::requireVariables);
        assertThrows(Refusal.class, () -> values.resolve("${db.port}"));
    }

    @Test
    void exportsSurviveTheShellAndHaveNoSecret() throws Exception {
        var script = "value() { printf '<%s>' \"$1\"; }\n" + values.buildExports() + "printf '%s|%s' \"$URL\" \"$KEY\"";
        var printed = new String(new ProcessBuilder("sh", "-c", script).start().getInputStream().readAllBytes());
        assertEquals("it's <reference.db.url> $HOME ${PLAIN}|<secret.etl.KEY>", printed);
    }

    @Test
    void ownSecretsAndPasswordsInUrlsAreMasked() {
        assertEquals("******** db://app:********@pi1", JobValues.mask("the-key-${db.url} db://app:the-password@pi1", values.listSecretValues()));
    }
}
