// Written by sdtd; it is overwritten by the next deploy.
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;

/** Splits a file of SQL into statements, since engines parse only one at a time. */
final class SqlScript {
    /** A string in which a quote is written twice, as the SQL standard has it. */
    static final String STANDARD_STRING = "'[^']*+'";
    /** A string in which a backslash escapes the next character. */
    static final String ESCAPED_STRING = "'(?:[^'\\\\]++|\\\\.)*+'|\"(?:[^\"\\\\]++|\\\\.)*+\"";

    /** Returns the statements without comments. Each is padded with blanks, so that errors name the file's own lines. */
    static List<String> splitStatements(String script, String stringPattern) {
        var tokens = Pattern.compile("(--[^\\n]*|/\\*(?!\\+).*?\\*/|\\uFEFF)|" + stringPattern + "|`[^`]*+`|.", Pattern.DOTALL).matcher(script + "\n;");
        var statements = new ArrayList<String>();
        var statement = new StringBuilder();
        while (tokens.find()) {
            if (tokens.group().equals(";")) {
                statements.add(statement.toString());
                statement = new StringBuilder(blankOut(statement + ";"));
            } else {
                statement.append(tokens.group(1) == null ? tokens.group() : blankOut(tokens.group()));
            }
        }
        statements.removeIf(String::isBlank);
        return statements;
    }

    /** Replaces each character but line breaks by a blank. */
    static String blankOut(String text) {
        return text.replaceAll("[^\\n]", " ");
    }
}
