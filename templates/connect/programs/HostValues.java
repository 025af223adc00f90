// Written by sdtd; it is overwritten by the next deploy.
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.common.config.ConfigData;
import org.apache.kafka.common.config.provider.ConfigProvider;

/** Replaces ${sdtd:NAME} in the settings of connectors. So their secrets are on the hosts, and not in a topic. */
public final class HostValues implements ConfigProvider {
    private static final Properties VALUES = readProperties("values.properties");
    private static final Pattern PLACEHOLDER = Pattern.compile("\\$\\{sdtd:([^}]+)}");
    /** What separates the parts of a secret setting, such as the key in an address or after `Bearer`. */
    private static final Pattern SEPARATOR = Pattern.compile("[?&= ]");
    /** A shorter part may be an ordinary word. */
    private static final int SHORTEST_SECRET = 8;

    /** Reads a file of the service's configuration folder. */
    static Properties readProperties(String name) {
        var properties = new Properties();
        try (var input = Files.newInputStream(Path.of(System.getProperty("sdtd.config"), name))) {
            properties.load(input);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        return properties;
    }

    /** Returns a text of a plugin without the secret settings, and without those of their parts that may be a key. */
    static String maskSecrets(String text) {
        for (var name : VALUES.stringPropertyNames()) {
            if (name.startsWith("secret.") || name.endsWith(".password")) {
                var parts = SEPARATOR.split(resolve(name));
                // An address without its query tells which API fails.
                for (int index = parts.length > 1 && parts[0].matches("https?://[^@]*") ? 1 : 0; index < parts.length; index++) {
                    if (parts[index].length() >= SHORTEST_SECRET) {
                        text = text.replace(parts[index], "****");
                    }
                }
            }
        }
        return text;
    }

    /** A secret may have references in it. */
    private static String resolve(String name) {
        return PLACEHOLDER.matcher(VALUES.getProperty(name))
            .replaceAll(inner -> Matcher.quoteReplacement(VALUES.getProperty(inner.group(1), inner.group())));
    }

    @Override
    public ConfigData get(String path, Set<String> names) {
        var values = new HashMap<String, String>();
        names.stream().filter(VALUES::containsKey).forEach(name -> values.put(name, resolve(name)));
        return new ConfigData(values);
    }

    @Override
    public ConfigData get(String path) {
        return new ConfigData(Map.of());
    }

    @Override
    public void configure(Map<String, ?> settings) {
    }

    @Override
    public void close() {
    }
}
