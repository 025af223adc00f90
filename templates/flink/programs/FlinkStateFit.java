// Written by sdtd; it is overwritten by the next deploy.
import java.util.*;

/**
 * Decides whether the state of one version of a job fits another. Flink gives each operator the state with its ID, which follows
 * from the operator's position unless the program names it. So it accepts the state of a different operator at that position.
 */
final class FlinkStateFit {
    /** A line of FlinkOperators. */
    private static final class Operator {
        final Set<String> inputs, sinks;
        final String computation;

        Operator(String[] fields) {
            inputs = splitNames(fields[1]);
            sinks = splitNames(fields[2]);
            // Neither a node's number nor the name of a result is part of the state.
            computation = fields[3].replaceAll("^\\[\\d+]:| AS [\\w$]+", "");
        }
    }

    /**
     * Returns why the saved state of `before` would reach the wrong operators of `after`; null if it would not.
     *
     * @param isSql whether `after` is SQL. Only then does an operator's description say what it computes.
     */
    static String explainMisfit(String before, String after, boolean isSql) {
        var earlier = parseOperators(before);
        var later = parseOperators(after);
        var laterSinks = new HashSet<String>();
        later.values().forEach(operator -> laterSinks.addAll(operator.sinks));

        // Flink itself refuses state whose operator is gone.
        earlier.keySet().retainAll(later.keySet());
        for (var id : earlier.keySet()) {
            Operator old = earlier.get(id), now = later.get(id);
            if (!now.inputs.containsAll(old.inputs)) {
                return "the part that has read " + join(old.inputs) + " would read " + join(now.inputs) + " from the same position";
            }
            // A sink that is gone may only have been renamed.
            if (!now.sinks.containsAll(old.sinks) && laterSinks.containsAll(old.sinks)) {
                return "the part that has written to " + join(old.sinks) + " would write to " + join(now.sinks) + "; keep the order of the statements";
            }
            if (isSql && !old.computation.isEmpty() && !old.computation.equals(now.computation)) {
                return "the results of " + old.computation + " would be continued by " + (now.computation.isEmpty() ? "another step" : now.computation);
            }
        }
        return null;
    }

    private static Map<String, Operator> parseOperators(String text) {
        var operators = new LinkedHashMap<String, Operator>();
        text.lines().map(line -> line.split("\t", -1)).filter(fields -> fields.length == 4).forEach(fields -> operators.put(fields[0], new Operator(fields)));
        return operators;
    }

    private static Set<String> splitNames(String field) {
        return new TreeSet<>(field.isEmpty() ? List.of() : List.of(field.split("\\|")));
    }

    private static String join(Set<String> names) {
        return names.isEmpty() ? "another source" : "`" + String.join("`, `", names) + "`";
    }
}
