import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;

/** Counts the records of `events` with a repartition topic and a state store. jobs.ts has the protocol. */
void main() {
  for (String line; (line = IO.readln()) != null; ) {
    var words = line.split(" ");
    var settings = new Properties();
    settings.put("bootstrap.servers", words[0]);
    settings.put("state.dir", words[1]);
    settings.put("application.id", "streams");
    settings.put("commit.interval.ms", 500);
    // the next run need not wait for this one's session to expire
    settings.put("group.instance.id", "one");
    var text = Serdes.String();
    var builder = new StreamsBuilder();
    builder.stream("events", Consumed.with(text, text))
        .groupBy((key, value) -> value, Grouped.with(text, text))
        .count()
        .toStream()
        .foreach((value, count) -> IO.println(value));
    try (var streams = new KafkaStreams(builder.build(), settings)) {
      streams.start();
      IO.readln();
    }
    IO.println("stopped");
  }
}
