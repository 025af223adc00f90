// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;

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

    /** A pattern matches whole code points, so the halves of a pair do not match. */
    private static final Pattern LONE_SURROGATE = Pattern.compile("\\p{Cs}");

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

    /** Returns the elements of each document's list, or the document itself if it is no list. Lines of JSON Lines stay whole. */
    Batch split(List<JsonNode> documents) throws MissingItems {
        var found = new ArrayList<JsonNode>();
        boolean hasList = documents.size() > 1;
        for (var document : documents) {
            var list = itemsPath.isEmpty() ? document : findField(document, itemsPath);
            if (list == null) {
                var fields = new ArrayList<String>();
                document.fieldNames().forEachRemaining(fields::add);
                throw new MissingItems("answers without the field `" + itemsPath + "`; its fields are " + fields.subList(0, Math.min(10, fields.size())));
            }
            boolean isList = list.isArray() && (documents.size() == 1 || !itemsPath.isEmpty());
            (isList ? list : List.of(list)).forEach(found::add);
            hasList |= isList;
        }

        var batch = new Batch();
        var values = new HashSet<String>();
        int count = 0, withoutKey = 0;
        for (var element : found) {
            var key = readKey(element);
            var value = escapeLoneSurrogates(element.toString());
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
                + (hasList ? "" : "; if the answer has a list, name it with `items`");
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
        return parts.isEmpty() ? null : escapeLoneSurrogates(String.join("/", parts));
    }

    /** A text that was cut in the middle of an emoji has half of it. UTF-8 can't encode that, but JSON can. */
    private static String escapeLoneSurrogates(String text) {
        return LONE_SURROGATE.matcher(text).replaceAll(found -> String.format("\\\\u%04x", (int) found.group().charAt(0)));
    }

    /** Returns a field by its name, or by names and indexes with dots between them; null if it is missing or null. */
    private static JsonNode findField(JsonNode value, String path) {
        var field = value.has(path) ? value.get(path) : value.at("/" + path.replace("~", "~0").replace("/", "~1").replace('.', '/'));
        return field.isMissingNode() || field.isNull() ? null : field;
    }
}
