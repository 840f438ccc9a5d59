import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer and a group member with default settings, which never stop. */
final class SteadyClients {
  private final Queue<String> acknowledged = new ConcurrentLinkedQueue<>();
  private final Queue<String> read = new ConcurrentLinkedQueue<>();
  private final Queue<String> errors = new ConcurrentLinkedQueue<>();

  SteadyClients(Map<String, Object> broker, String topic, String protocol) {
    Map<String, Object> member = new HashMap<>(broker);
    member.putAll(Map.of("group.id", topic, "group.protocol", protocol, "auto.offset.reset", "earliest"));
    var consumer = new KafkaConsumer<>(member, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    repeat(() -> consumer.poll(Duration.ofMillis(100)).forEach(record -> read.add(record.value())));

    var producer = new KafkaProducer<>(new HashMap<>(broker), new StringSerializer(), new StringSerializer());
    int[] sent = {0};
    repeat(() -> {
      String value = String.valueOf(sent[0]++);
      producer.send(new ProducerRecord<>(topic, value, value), (_, error) -> {
        if (error == null) {
          acknowledged.add(value);
        } else {
          errors.add(error.toString());
        }
      });
      Thread.sleep(10);
    });
  }

  Map<String, List<String>> report() {
    return Map.of("acknowledged", List.copyOf(acknowledged), "read", List.copyOf(read), "errors", List.copyOf(errors));
  }

  private void repeat(Step step) {
    Thread.ofPlatform().daemon().start(() -> {
      while (true) {
        try {
          step.run();
        } catch (Exception error) {
          errors.add(error.toString());
        }
      }
    });
  }

  private interface Step {
    void run() throws Exception;
  }
}
