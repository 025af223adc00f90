// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** Splits the responses of an API into the messages of HttpSource. */
final class ApiElements {
    /** A response that has no list at the path of `items`. Its message is for people. */
    static final class MissingItems extends Exception {
        MissingItems(String message) {
            super(message);
        }
    }

    /** An element as JSON, with its key or null. */
    static final class Element {
        final String key, value;

        Element(String key, String value) {
            this.key = key;
            this.value = value;
        }
    }

    /** What one response gives. */
    static final class Batch {
        final List<Element> elements = new ArrayList<>();
        /** For the task's state; may be empty. */
        String remark = "";
        /** Names the last element that was too large; null if there was none. */
        String rejection;
    }

    private final String itemsPath;
    private final List<String> keyPaths;
    private final boolean sendsChangesOnly;
    private final long maxMessageBytes;
    private Set<String> lastValues = Set.of();

    ApiElements(String itemsPath, List<String> keyPaths, boolean sendsChangesOnly, long maxMessageBytes) {
        this.itemsPath = itemsPath;
        this.keyPaths = keyPaths;
        this.sendsChangesOnly = sendsChangesOnly;
        this.maxMessageBytes = maxMessageBytes;
    }

    /** Returns the elements of a response's list, or the response itself if it is no list. */
    Batch split(JsonNode response) throws MissingItems {
        var list = itemsPath.isEmpty() ? response : findField(response, itemsPath);
        if (list == null) {
            var fields = new ArrayList<String>();
            response.fieldNames().forEachRemaining(fields::add);
            throw new MissingItems("answers without the field `" + itemsPath + "`; its fields are " + fields.subList(0, Math.min(10, fields.size())));
        }

        var batch = new Batch();
        var values = new HashSet<String>();
        int count = 0, withoutKey = 0;
        for (var element : list.isArray() ? list : List.of(list)) {
            var key = readKey(element);
            var value = element.toString();
            count++;
            withoutKey += key == null && !keyPaths.isEmpty() ? 1 : 0;
            if (sendsChangesOnly) {
                values.add(value);
            }
            // Connect would end the task at such a message, and lose those behind it.
            int bytes = (key + value).getBytes(UTF_8).length;
            if (bytes > maxMessageBytes) {
                batch.rejection = "element " + count + " of an answer has " + bytes + " bytes and is left out: a message can have " + maxMessageBytes;
            } else if (!lastValues.contains(value)) {
                batch.elements.add(new Element(key, value));
            }
        }
        lastValues = values;

        if (withoutKey > 0) {
            batch.remark = withoutKey + " of " + count + " elements lack the field that `key` names, and are sent without a key"
                + (list.isArray() ? "" : "; if the answer has a list, name it with `items`");
        } else if (count == 0) {
            batch.remark = "the last answer had no elements";
        }
        return batch;
    }

    /** Returns the fields of the key with a slash between them; null if there are none, or one is missing. */
    private String readKey(JsonNode element) {
        var parts = new ArrayList<String>();
        for (var path : keyPaths) {
            var field = findField(element, path);
            if (field == null) {
                return null;
            }
            parts.add(field.isValueNode() ? field.asText() : field.toString());
        }
        return parts.isEmpty() ? null : String.join("/", parts);
    }

    /** Returns a field by its name, or by names and indexes with dots between them; null if it is missing or null. */
    private static JsonNode findField(JsonNode value, String path) {
        var field = value.has(path) ? value.get(path) : value.at("/" + path.replace("~", "~0").replace("/", "~1").replace('.', '/'));
        return field.isMissingNode() || field.isNull() ? null : field;
    }
}
