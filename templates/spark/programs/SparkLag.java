// Written by sdtd; it is overwritten by the next deploy.
import java.time.Duration;
import java.util.*;
import org.apache.spark.sql.streaming.StreamingQueryProgress;

/**
 * The messages that a query has not processed yet. Spark reports those only at the end of a batch, and so not for a query that
 * hangs. Kafka's client is used by reflection: a Spark from upstream's archive lacks it, and must still compile this.
 */
final class SparkLag {
    private static final Duration TIMEOUT = Duration.ofSeconds(3);

    private final List<SparkSource> sources;
    private final Map<SparkSource, Object> consumers = new HashMap<>();

    SparkLag(List<SparkSource> sources) {
        this.sources = sources;
    }

    /** Returns the lag after a query's last progress, which can be null; null if it is unknown. */
    Long fetch(StreamingQueryProgress progress) {
        if (progress == null) {
            return null;
        }
        try {
            long lag = 0;
            for (var source : progress.sources()) {
                var position = SparkSource.parseOffsets(source.endOffset());
                var reader = sources.stream().filter(candidate -> position.keySet().stream().anyMatch(candidate::namesTopic)).findFirst();
                if (reader.isPresent()) {
                    lag += countBetween(position, fetchEndOffsets(reader.get(), position));
                } else if (source.endOffset() == null) {
                    return null;
                }
            }
            return lag;
        } catch (ReflectiveOperationException kafkaDoesNotAnswer) {
            return null;
        }
    }

    /** Returns the number of offsets between two positions, in the partitions that both have. */
    static long countBetween(Map<String, Map<Integer, Long>> from, Map<String, Map<Integer, Long>> to) {
        long count = 0;
        for (var topic : from.keySet()) {
            for (var start : from.get(topic).entrySet()) {
                count += Math.max(0, to.getOrDefault(topic, Map.of()).getOrDefault(start.getKey(), 0L) - start.getValue());
            }
        }
        return count;
    }

    private Map<String, Map<Integer, Long>> fetchEndOffsets(SparkSource source, Map<String, Map<Integer, Long>> position) throws ReflectiveOperationException {
        if (!consumers.containsKey(source)) {
            consumers.put(source, createConsumer(source));
        }
        var consumer = consumers.get(source);
        var createPartition = Class.forName("org.apache.kafka.common.TopicPartition").getConstructor(String.class, int.class);
        var partitions = new HashMap<Object, Map.Entry<String, Integer>>();
        for (var topic : position.keySet()) {
            for (var number : position.get(topic).keySet()) {
                partitions.put(createPartition.newInstance(topic, number), Map.entry(topic, number));
            }
        }

        var ends = (Map<?, ?>) consumer.getClass().getMethod("endOffsets", Collection.class, Duration.class).invoke(consumer, partitions.keySet(), TIMEOUT);
        var offsets = new HashMap<String, Map<Integer, Long>>();
        partitions.forEach((partition, name) -> offsets.computeIfAbsent(name.getKey(), topic -> new HashMap<>()).put(name.getValue(), (Long) ends.get(partition)));
        return offsets;
    }

    /** The consumer uses the source's bootstrap servers and credentials, and joins no group. */
    private static Object createConsumer(SparkSource source) throws ReflectiveOperationException {
        var config = new HashMap<String, Object>(Map.of("allow.auto.create.topics", "false"));
        source.options.forEach((key, value) -> {
            if (key.startsWith("kafka.") && !key.equals("kafka.group.id") && !key.equals("kafka.client.id")) {
                config.put(key.substring("kafka.".length()), value);
            }
        });
        List.of("key", "value").forEach(part -> config.put(part + ".deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer"));
        return Class.forName("org.apache.kafka.clients.consumer.KafkaConsumer").getConstructor(Map.class).newInstance(config);
    }
}
