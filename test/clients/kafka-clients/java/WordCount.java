import java.io.FileReader;
import java.io.IOException;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Produced;

/** Counts the words of topic `lines` into topic `counts`, as `WORD COUNT`. Its argument is a file of Streams' settings. */
public class WordCount {
  public static void main(String[] arguments) throws IOException {
    var settings = new Properties();
    try (var file = new FileReader(arguments[0])) {
      settings.load(file);
    }
    var text = Serdes.String();
    var builder = new StreamsBuilder();
    builder.stream("lines", Consumed.with(text, text))
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word, Grouped.with(text, text))
        .count()
        .toStream()
        .mapValues((word, count) -> word + " " + count)
        .to("counts", Produced.with(text, text));
    new KafkaStreams(builder.build(), settings).start();
  }
}
