// Written by sdtd; it is overwritten by the next deploy.
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;

/** Splits CQL into statements, since a server accepts only one at a time. */
final class CqlScript {
    private static final Pattern TOKEN = Pattern.compile(
            "(?<comment>(?:--|//)[^\\n]*|/\\*.*?\\*/|\\uFEFF)|'[^']*+'|\"[^\"]*+\"|\\$\\$.*?\\$\\$|.", Pattern.DOTALL);
    private static final Pattern OPEN_BATCH = Pattern.compile("(?is)BEGIN\\s(?!.*\\bAPPLY\\s+BATCH\\s*$).*");

    /** A statement without comments and without its semicolon. */
    static final class Statement {
        final String text;
        /** The line in which it begins, from 1. */
        final int line;

        Statement(String text, int line) {
            this.text = text;
            this.line = line;
        }
    }

    static List<Statement> split(String script) {
        var statements = new ArrayList<Statement>();
        var text = new StringBuilder();
        int line = 1;
        int firstLine = 1;
        for (var tokens = TOKEN.matcher(script); tokens.find(); ) {
            var token = tokens.group("comment") == null ? tokens.group() : " ";
            if (text.length() == 0) {
                firstLine = line;
            }
            line += (int) tokens.group().chars().filter(character -> character == '\n').count();

            if (token.equals(";") && !OPEN_BATCH.matcher(text).matches()) {
                statements.add(new Statement(text.toString().strip(), firstLine));
                text.setLength(0);
            } else if (text.length() > 0 || !token.isBlank()) {
                text.append(token);
            }
        }
        statements.add(new Statement(text.toString().strip(), firstLine));
        statements.removeIf(statement -> statement.text.isEmpty());
        return statements;
    }
}
