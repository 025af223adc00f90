import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;

class CqlScriptTest {
    private static List<String> split(String script) {
        return CqlScript.split(script).stream().map(statement -> statement.line + ": " + statement.text).collect(Collectors.toList());
    }

    @Test
    void semicolonsInStringsNamesAndCommentsEndNoStatement() {
        assertEquals(List.of("2: a 'x;''y' \"b;\" $$;$$", "4: c"), split("-- it's;\na 'x;''y' \"b;\" $$;$$; // d;\n/* ;\n */ c"));
    }

    @Test
    void aBatchIsOneStatement() {
        assertEquals(List.of("1: begin unlogged batch a; b; apply batch", "2: c"), split("begin unlogged batch a; b; apply batch;\nc;;"));
    }
}
