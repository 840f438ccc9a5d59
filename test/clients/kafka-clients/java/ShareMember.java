import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A member of a share group: the steps of ../share-groups.test.ts. */
final class ShareMember {
  private final KafkaShareConsumer<String, String> consumer;
  private final List<ConsumerRecord<String, String>> held = new ArrayList<>();

  ShareMember(Map<String, Object> broker, JsonNode words) {
    Map<String, Object> settings = new HashMap<>(broker);
    settings.put("group.id", words.get("group").asText());
    settings.put("share.acknowledgement.mode", words.path("mode").asText("explicit"));
    settings.put("fetch.max.wait.ms", 100);
    consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(words.get("topic").asText()));
  }

  List<String> take(Duration within) {
    held.clear();
    consumer.poll(within).forEach(held::add);
    return held.stream().map(record -> record.value() + " " + record.deliveryCount().orElseThrow()).toList();
  }

  Object settle(JsonNode outcomes) {
    for (int at = 0; at < outcomes.size(); at++) {
      consumer.acknowledge(held.get(at), AcknowledgeType.valueOf(outcomes.get(at).asText().toUpperCase(Locale.ROOT)));
    }
    for (Optional<KafkaException> refusal : consumer.commitSync().values()) {
      if (refusal.isPresent()) {
        throw refusal.get();
      }
    }
    return null;
  }

  Object close() {
    consumer.close();
    return null;
  }
}
