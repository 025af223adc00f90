import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;

class SqlScriptTest {
    private static List<String> split(String script, String stringPattern) {
        return SqlScript.splitStatements(script, stringPattern).stream().map(String::strip).collect(Collectors.toList());
    }

    @Test
    void semicolonsInStringsNamesAndCommentsEndNoStatement() {
        var script = "\uFEFFa ';' `;`; -- b;\n/* c; */ d /*+ hint */;; e";
        assertEquals(List.of("a ';' `;`", "d /*+ hint */", "e"), split(script, SqlScript.STANDARD_STRING));
    }

    @Test
    void aBackslashEscapesAQuoteOnlyInTheEscapedDialect() {
        var script = "a '\\'; b ''";
        assertEquals(List.of("a '\\'", "b ''"), split(script, SqlScript.STANDARD_STRING));
        assertEquals(List.of(script), split(script, SqlScript.ESCAPED_STRING));
    }

    @Test
    void aStatementKeepsItsLineAndColumn() {
        assertEquals("  \n    \n     b\n", SqlScript.splitStatements("a;\n-- x\n/**/ b", SqlScript.STANDARD_STRING).get(1));
    }
}
