// Written by sdtd; it is overwritten by the next deploy.
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** A setting `column.NAME: TYPE [from FIELD]` of PostgresSink, and the SQL that computes that column from a message. */
final class ColumnSetting {
    static final String TYPES = "text, boolean, integer, bigint, numeric, real, double precision, uuid, jsonb, date, time, timestamp, timestamptz";
    static final Pattern DEFINITION = Pattern.compile("(" + TYPES.replace(", ", "|") + ")(?: from (.+))?");

    /** A field with more dots is only read as a path, or as one name: the other readings double with each dot. */
    private static final int MAX_AMBIGUOUS_DOTS = 5;
    private static final String DATE = "\\d{4}-\\d\\d-\\d\\d";
    private static final String TIME = "\\d\\d:\\d\\d(:\\d\\d(\\.\\d+)?)?";
    private static final String ZONE = " ?([Zz]|UTC|[+-]\\d\\d(:?\\d\\d)?)";
    /**
     * For each type of dates and times: the texts of ISO 8601 that it takes, and how an error describes them. PostgreSQL's own casts
     * would guess the order of day and month, ignore a time zone or assume one, and take `now`.
     */
    private static final Map<String, List<String>> FORMATS = Map.of(
        "date", List.of(DATE + "([Tt ]" + TIME + "(" + ZONE + ")?)?", "2027-01-31"),
        "time", List.of(TIME, "13:45:00"),
        "timestamp", List.of(DATE + "([Tt ]" + TIME + ")?", "2027-01-31T13:45:00; with a time zone, or as a number, it needs the type timestamptz"),
        "timestamptz", List.of(DATE + "[Tt ]" + TIME + ZONE, "2027-01-31T13:45:00Z, or a Unix time; without a time zone it needs the type timestamp"));

    final String name, definition, type, field;

    ColumnSetting(String name, String definition) {
        var parts = DEFINITION.matcher(definition);
        if (!parts.matches()) {
            throw new IllegalArgumentException(definition);
        }
        this.name = name;
        this.definition = definition;
        type = parts.group(1);
        field = Objects.toString(parts.group(2), name);
    }

    /** Whether the column needs the function of {@link #formatFunction}: a generated column can't use a cast to its type. */
    boolean needsFunction() {
        return FORMATS.containsKey(type);
    }

    /** Returns the statement that creates the function which converts JSON to the column's type. */
    String formatFunction(String function) {
        // Up to the year 5138 a Unix time is in seconds. A larger one is in milli-, micro- or nanoseconds.
        var ofNumber = " when jsonb_typeof(field) = 'number' then return to_timestamp(field::numeric"
            + " / 1000::numeric ^ width_bucket(abs(field::numeric), array[1e11, 1e14, 1e17]));";
        return "create function " + function + "(field jsonb) returns " + type + " language plpgsql immutable strict as $$ begin case"
            + " when field = 'null' then return null;" + (type.equals("timestamptz") ? ofNumber : "")
            + " when field #>> '{}' ~ " + PostgresSink.quoteText("^" + FORMATS.get(type).get(0) + "$") + " then return (field #>> '{}')::" + type + ";"
            + " else raise invalid_datetime_format using message = " + PostgresSink.quoteText("a " + type + " must be like " + FORMATS.get(type).get(1)) + ";"
            + " end case; end $$";
    }

    /** Returns the column's expression. A dot in the field may separate two names, or be part of one, as in `pm2.5`. */
    String formatExpression(String function) {
        var operator = type.equals("jsonb") || needsFunction() ? " #> " : " #>> ";
        var readings = listReadings(field).stream()
            .map(path -> path.stream().map(PostgresSink::quoteText).collect(Collectors.joining(", ", "value" + operator + "array[", "]")))
            .collect(Collectors.joining(", ", "coalesce(", ")"));
        return needsFunction() ? function + "(" + readings + ")" : readings + "::" + type;
    }

    /** Returns each way to read a field as a path, beginning with the whole field as one name. */
    static List<List<String>> listReadings(String field) {
        var readings = new ArrayList<>(List.of(List.of(field)));
        var names = List.of(field.split("\\.", -1));
        if (names.size() > MAX_AMBIGUOUS_DOTS + 1) {
            return List.of(List.of(field), names);
        }
        for (int dot = field.indexOf('.'); dot >= 0; dot = field.indexOf('.', dot + 1)) {
            for (var rest : listReadings(field.substring(dot + 1))) {
                var path = new ArrayList<>(List.of(field.substring(0, dot)));
                path.addAll(rest);
                readings.add(path);
            }
        }
        return readings;
    }
}
