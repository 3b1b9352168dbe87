import java.nio.file.Files;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/** The same application in Kafka Streams, whose state main.go can take over. See docs/recipes/kafka-streams.md. */
public final class WordCount {
  /** The argument is the address of a broker. */
  public static void main(String[] args) throws Exception {
    StreamsBuilder builder = new StreamsBuilder();
    builder.stream("lines", Consumed.with(Serdes.String(), Serdes.String()))
        .flatMapValues(line -> List.of(line.toLowerCase().split("\\s+")))
        .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
        .count(Materialized.as("counts"))
        .toStream()
        .mapValues(count -> count.toString())
        .to("counts", Produced.with(Serdes.String(), Serdes.String()));

    Properties config = new Properties();
    config.put("application.id", "wordcount");
    config.put("bootstrap.servers", args[0]);
    config.put("processing.guarantee", "exactly_once_v2");
    config.put("state.dir", Files.createTempDirectory("wordcount-").toString());
    KafkaStreams streams = new KafkaStreams(builder.build(), config);
    streams.setStateListener((state, previous) -> System.out.println(state));
    CloseOptions leave = CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(leave)));
    streams.start();
  }
}
