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
    /** Hides the secret settings. */
    static final SecretMask SECRETS = new SecretMask(VALUES.stringPropertyNames().stream()
        .filter(name -> name.startsWith("secret.") || name.endsWith(".password")).map(HostValues::resolve).toArray(String[]::new));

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
