// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.InvocationTargetException;
import java.util.*;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.flink.client.program.ProgramAbortException;
import org.apache.flink.client.program.StreamPlanEnvironment;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamGraphHasherV2;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.util.StringUtils;

/**
 * Runs a job's main class while the JobManager plans it, and writes a line about each operator, for FlinkStateFit. The line
 * has the ID by which Flink finds the operator's state, the inputs before it, the sinks behind it, and what it computes
 * if it has keyed state.
 *
 * <p>Arguments: FILE MAIN_CLASS ARGUMENT…. This class is added to users' jars, so it must not need others of its folder.
 */
public final class FlinkOperators {
    /** The fields that lead to a source's topics or paths. The connectors have no getters for them. */
    private static final List<List<String>> INPUT_FIELDS = List.of(
        List.of("source", "subscriber", "topics"),
        List.of("source", "subscriber", "topicPattern"),
        List.of("source", "subscriber", "subscribedPartitions"),
        List.of("source", "inputPaths"));

    public static void main(String[] arguments) throws Throwable {
        var main = Class.forName(arguments[1], true, Thread.currentThread().getContextClassLoader()).getMethod("main", String[].class);
        try {
            main.invoke(null, (Object) Arrays.copyOfRange(arguments, 2, arguments.length));
        } catch (InvocationTargetException error) {
            // Flink aborts a program with this exception once it has the plan.
            if (error.getCause() instanceof ProgramAbortException) {
                var graph = (StreamGraph) ((StreamPlanEnvironment) StreamExecutionEnvironment.getExecutionEnvironment()).getPipeline();
                var file = new Path(arguments[0]);
                try (var output = file.getFileSystem().create(file, FileSystem.WriteMode.OVERWRITE)) {
                    output.write(describeOperators(graph).getBytes(UTF_8));
                    output.sync();
                }
            }
            throw error.getCause();
        }
    }

    private static String describeOperators(StreamGraph graph) {
        var ids = new StreamGraphHasherV2().traverseStreamGraphAndGenerateHashes(graph);
        var text = new StringBuilder();
        for (var node : graph.getStreamNodes()) {
            var sources = findEnds(graph, node, next -> next.getInEdges().stream().map(edge -> edge.getSourceId()).collect(Collectors.toList()));
            var sinks = findEnds(graph, node, next -> next.getOutEdges().stream().map(edge -> edge.getTargetId()).collect(Collectors.toList()));
            var fields = List.of(
                StringUtils.byteToHexString(ids.get(node.getId())),
                sources.stream().flatMap(source -> listInputs(source).stream()).distinct().collect(Collectors.joining("|")),
                sinks.stream().map(FlinkOperators::nameSink).distinct().collect(Collectors.joining("|")),
                node.getStatePartitioners().length > 0 ? String.valueOf(node.getOperatorDescription()) : "");
            text.append(fields.stream().map(field -> field.replaceAll("\\s", " ")).collect(Collectors.joining("\t"))).append('\n');
        }
        return text.toString();
    }

    /** Returns the nodes without neighbors that are reached from a node. */
    private static Set<StreamNode> findEnds(StreamGraph graph, StreamNode node, Function<StreamNode, List<Integer>> neighborsOf) {
        var neighbors = neighborsOf.apply(node);
        var ends = new LinkedHashSet<StreamNode>(neighbors.isEmpty() ? List.of(node) : List.of());
        neighbors.forEach(id -> ends.addAll(findEnds(graph, graph.getStreamNode(id), neighborsOf)));
        return ends;
    }

    /** Returns a source's topics, partitions or paths; none for other connectors. */
    private static List<String> listInputs(StreamNode source) {
        for (var fields : INPUT_FIELDS) {
            Object value = source.getOperatorFactory();
            for (var field : fields) {
                value = value == null ? null : readField(value, field);
            }
            if (value != null) {
                Collection<?> inputs = value instanceof Collection ? (Collection<?>) value : value instanceof Object[] ? Arrays.asList((Object[]) value) : List.of(value);
                return inputs.stream().map(String::valueOf).collect(Collectors.toList());
            }
        }
        return List.of();
    }

    /** Returns the table of an operator such as `orders[7]: Writer` or `Sink: orders[7]`. */
    private static String nameSink(StreamNode sink) {
        return sink.getOperatorName().replaceAll("^Sink: |\\[\\d+].*|: (Writer|Committer)$", "");
    }

    /** Returns null if the object has no such field. */
    private static Object readField(Object object, String name) {
        for (Class<?> type = object.getClass(); type != null; type = type.getSuperclass()) {
            try {
                var field = type.getDeclaredField(name);
                field.setAccessible(true);
                return field.get(object);
            } catch (ReflectiveOperationException notInThisClass) {
                continue;
            }
        }
        return null;
    }
}
