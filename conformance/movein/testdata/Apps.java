import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Produced;

/** Applications that know nothing about mirrors. Each runs until SIGTERM, and then stops cleanly. */
public final class Apps {
  /** The arguments are "consume BROKERS", or "count BROKERS" followed by pairs of an application id and its state directory. */
  public static void main(String[] args) throws Exception {
    if (args[0].equals("consume")) {
      consume(args[1]);
    }
    for (int i = 2; i < args.length; i += 2) {
      count(args[1], args[i], args[i + 1]);
    }
  }

  /** Prints the key of each order. */
  static void consume(String brokers) {
    Properties config = new Properties();
    config.put("bootstrap.servers", brokers);
    config.put("group.id", "billing");
    config.put("isolation.level", "read_committed");
    config.put("auto.offset.reset", "earliest");
    config.put("enable.auto.commit", "false");
    config.put("max.poll.records", "50");
    AtomicBoolean stopping = new AtomicBoolean();
    Thread main = Thread.currentThread();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      stopping.set(true);
      try {
        main.join();
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }));
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("orders"));
      while (!stopping.get()) {
        consumer.poll(Duration.ofMillis(100)).forEach(order -> System.out.println(order.key()));
        consumer.commitSync();
      }
    }
  }

  /** Counts words. Without a cache, the output has every count of a word once, so it shows a record that is lost or repeated. */
  static void count(String brokers, String id, String stateDir) {
    StreamsBuilder builder = new StreamsBuilder();
    builder.stream("lines", Consumed.with(Serdes.String(), Serdes.String()))
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
        .count()
        .toStream()
        .mapValues(count -> count.toString())
        .to(id, Produced.with(Serdes.String(), Serdes.String()));
    Properties config = new Properties();
    config.put("application.id", id);
    config.put("bootstrap.servers", brokers);
    config.put("processing.guarantee", "exactly_once_v2");
    config.put("state.dir", stateDir);
    config.put("statestore.cache.max.bytes", "0");
    config.put("repartition.purge.interval.ms", "200");
    KafkaStreams streams = new KafkaStreams(builder.build(), config);
    CloseOptions leave = CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(leave)));
    streams.start();
  }
}
