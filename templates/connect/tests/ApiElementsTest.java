import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;

class ApiElementsTest {
    private static ApiElements.Batch split(ApiElements elements, String response) throws Exception {
        return elements.split(new ApiResponse(response.replace('\'', '"').getBytes(UTF_8), null).documents);
    }

    private static List<String> keysOf(ApiElements.Batch batch) {
        return batch.elements.stream().map(element -> element.key).collect(Collectors.toList());
    }

    @Test
    void itemsAndKeysAreFoundByPathsWithDots() throws Exception {
        var elements = new ApiElements("data.stations", List.of("city", "ids.0", "a.b"), false, 1000);
        var batch = split(elements, "{'data': {'stations': [{'city': 'Lyon', 'ids': [7], 'a.b': true}]}}");
        assertEquals(List.of("Lyon/7/true"), keysOf(batch));
        assertEquals("", batch.remark);
    }

    @Test
    void aMissingListNamesTheFieldsOfTheResponse() {
        var elements = new ApiElements("stations", List.of(), false, 1000);
        var error = assertThrows(ApiElements.MissingItems.class, () -> split(elements, "{'results': [], 'stations': null}"));
        assertTrue(error.getMessage().endsWith("[results, stations]"), error.getMessage());
    }

    @Test
    void anElementWithoutItsKeyIsSentWithARemark() throws Exception {
        var batch = split(new ApiElements("", List.of("id"), false, 1000), "{'list': [{'id': 1}]}");
        assertNull(batch.elements.get(0).key);
        assertTrue(batch.remark.endsWith("name it with `items`"), batch.remark);
    }

    @Test
    void changesOnlyComparesWithTheLastResponseAlone() throws Exception {
        var elements = new ApiElements("", List.of("id"), true, 1000);
        split(elements, "[{'id': 1}, {'id': 2}]");
        assertEquals(List.of("3"), keysOf(split(elements, "[{'id': 2}, {'id': 3}]")));
        assertEquals(List.of("1"), keysOf(split(elements, "[{'id': 1}, {'id': 2}]")));
    }

    @Test
    void eachLineOfJsonLinesIsAnElement() throws Exception {
        var batch = split(new ApiElements("", List.of(), false, 1000), "{'id': 1}\n[2, 3]\n");
        assertEquals(List.of("{\"id\":1}", "[2,3]"), batch.elements.stream().map(element -> element.value).collect(Collectors.toList()));
    }

    @Test
    void aLoneSurrogateIsEscapedAndAPairIsKept() throws Exception {
        var batch = split(new ApiElements("", List.of(), false, 1000), "{'cut': '\\ud83d\\ude00\\ud83d'}");
        assertEquals("{\"cut\":\"\ud83d\ude00\\ud83d\"}", batch.elements.get(0).value);
    }

    @Test
    void anOversizedElementDoesNotDropLaterElements() throws Exception {
        var batch = split(new ApiElements("", List.of("id"), false, 20), "[{'id': 1, 'text': 'far too long for it'}, {'id': 2}]");
        assertEquals(List.of("2"), keysOf(batch));
        assertTrue(batch.rejection.startsWith("element 1 "), batch.rejection);
    }
}
