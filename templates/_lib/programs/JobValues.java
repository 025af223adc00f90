// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.*;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * The variables of a job, and the values that only the engine's hosts have: references and secrets. A job's record has
 * neither, so that no password reaches the storage.
 */
final class JobValues {
    /** The folder with the engine's tools. */
    static final String TOOLS = System.getenv("JOB_TOOLS");

    private static final Pattern PLACEHOLDER = Pattern.compile("\\$\\{([\\w.-]+)}");
    private static final Pattern PASSWORD_IN_URL = Pattern.compile("://[^/:@]+:([^/@]+)@");

    private final Properties host;
    private final String job;
    private final Map<String, String> env;
    private final Set<String> secrets;

    /**
     * @param host the content of values.properties
     * @param env the job's plain variables, with their references not yet replaced
     * @param secrets the names of its secret variables
     */
    JobValues(Properties host, String job, Map<String, String> env, Set<String> secrets) {
        this.host = host;
        this.job = job;
        this.env = env;
        this.secrets = secrets;
    }

    /** Reads values.properties, which a deploy may have replaced since the last call. */
    static Properties loadHostValues() {
        var values = new Properties();
        try (var input = Files.newBufferedReader(Paths.get(TOOLS, "values.properties"), UTF_8)) {
            values.load(input);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        return values;
    }

    /** Whether a text may have a reference or a variable. */
    static boolean hasPlaceholder(String text) {
        return PLACEHOLDER.matcher(text).find();
    }

    /** Replaces the references and the job's own variables in a text; throws if this host lacks a value. */
    String resolve(String text) {
        return replacePlaceholders(text, literal -> literal, name -> {
            if (secrets.contains(name)) {
                return require("secret." + job + "." + name, name);
            }
            return env.containsKey(name) ? replacePlaceholders(env.get(name), literal -> literal, this::resolveReference) : resolveReference(name);
        });
    }

    /** Like resolve(), but keeps a SQL file's lines: a certificate has several, which would end a comment. */
    String resolveInLines(String text) {
        return text.lines().map(line -> resolve(line).replace('\n', ' ')).collect(Collectors.joining("\n"));
    }

    /** Throws if this host lacks a value for one of the job's variables. */
    void requireVariables() {
        env.keySet().forEach(name -> resolve("${" + name + "}"));
        secrets.forEach(name -> resolve("${" + name + "}"));
    }

    /** Returns shell commands that export the job's variables. They have no secrets: the function `value` prints those. */
    String buildExports() {
        var script = new StringBuilder();
        env.forEach((variable, text) -> script.append("export " + variable + "=" + replacePlaceholders(text, JobValues::quote,
            name -> name.contains(".") ? "\"$(value reference." + name + ")\"" : quote("${" + name + "}")) + "\n"));
        secrets.forEach(variable -> script.append("export " + variable + "=\"$(value secret." + job + "." + variable + ")\"\n"));
        return script.toString();
    }

    /** Returns the job's secrets and the passwords among the references, the longest first. */
    List<String> listSecretValues() {
        var values = new ArrayList<String>();
        for (var key : host.stringPropertyNames()) {
            var url = PASSWORD_IN_URL.matcher(host.getProperty(key));
            if (key.startsWith("secret." + job + ".") || key.matches("reference\\..*\\.password")) {
                // Output is masked line by line.
                host.getProperty(key).lines().filter(line -> line.length() >= 8).forEach(values::add);
            } else if (key.startsWith("reference.") && url.find()) {
                values.add(url.group(1));
            }
        }
        values.sort(Comparator.comparingInt(String::length).reversed());
        return values;
    }

    /** Replaces each of these secrets in a text by stars. */
    static String mask(String text, List<String> secretValues) {
        for (var secret : secretValues) {
            text = text.replace(secret, "********");
        }
        return text;
    }

    /** A name without a dot is no reference, and stays as it is. */
    private String resolveReference(String name) {
        if (name.equals("job.name")) {
            return job;
        }
        return name.contains(".") ? require("reference." + name, name) : "${" + name + "}";
    }

    private String require(String key, String name) {
        if (!host.containsKey(key)) {
            throw new Refusal("the engine's hosts have no value for " + name + ": `sdtd deploy` sends those that the inventory uses");
        }
        return host.getProperty(key);
    }

    private static String replacePlaceholders(String text, UnaryOperator<String> ofLiteral, UnaryOperator<String> ofName) {
        var result = new StringBuilder();
        int end = 0;
        for (var placeholder = PLACEHOLDER.matcher(text); placeholder.find(); end = placeholder.end()) {
            result.append(ofLiteral.apply(text.substring(end, placeholder.start()))).append(ofName.apply(placeholder.group(1)));
        }
        return result + ofLiteral.apply(text.substring(end));
    }

    private static String quote(String text) {
        return "'" + text.replace("'", "'\\''") + "'";
    }
}
