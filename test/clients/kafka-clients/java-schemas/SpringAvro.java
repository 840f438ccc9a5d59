import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.springframework.cache.support.NoOpCacheManager;
import org.springframework.cloud.stream.schema.registry.avro.AvroSchemaRegistryClientMessageConverter;
import org.springframework.cloud.stream.schema.registry.avro.AvroSchemaServiceManagerImpl;
import org.springframework.cloud.stream.schema.registry.avro.DefaultSubjectNamingStrategy;
import org.springframework.cloud.stream.schema.registry.client.ConfluentSchemaRegistryClient;
import org.springframework.http.client.support.BasicAuthenticationInterceptor;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.web.client.RestTemplate;

/** Spring's Avro serializer with its client for Confluent's registry, and Kafka's producer: SpringAvro BROKER REGISTRY USER PASSWORD. */
public final class SpringAvro {
  private SpringAvro() {}

  public static void main(String[] words) throws Exception {
    Schema schema = SchemaBuilder.record("Visit").fields().requiredString("page").endRecord();
    GenericRecord visit = new GenericRecordBuilder(schema).set("page", "home").build();
    MessageHeaders headers = new MessageHeaders(Map.of("contentType", "application/*+avro"));
    Message<?> message = converter(words).toMessage(visit, headers);
    System.out.println(message.getHeaders().get("contentType"));
    System.out.println(converter(words).fromMessage(message, GenericRecord.class));

    byte[] good = (byte[]) message.getPayload();
    // one batch, which the flush sends
    Map<String, Object> settings = Map.of("bootstrap.servers", words[0], "linger.ms", 60_000);
    try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
      for (List<byte[]> batch : List.of(List.of(good, new byte[] {100, 1}), List.of(good))) {
        var sent = batch.stream().map(value -> producer.send(new ProducerRecord<>("visits", value))).toList();
        producer.flush();
        for (var one : sent) {
          try {
            System.out.println("offset " + one.get().offset());
          } catch (ExecutionException refused) {
            System.out.println(refused.getCause());
          }
        }
      }
    }
  }

  /** A new one each time: the reader must not find the writer's schema in a cache. */
  private static AvroSchemaRegistryClientMessageConverter converter(String[] words) {
    RestTemplate http = new RestTemplate();
    http.getInterceptors().add(new BasicAuthenticationInterceptor(words[2], words[3]));
    ConfluentSchemaRegistryClient client = new ConfluentSchemaRegistryClient(http);
    client.setEndpoint(words[1]);
    var converter = new AvroSchemaRegistryClientMessageConverter(client, new NoOpCacheManager(), new AvroSchemaServiceManagerImpl());
    converter.setSubjectNamingStrategy(new DefaultSubjectNamingStrategy());
    converter.setDynamicSchemaGenerationEnabled(true);
    converter.afterPropertiesSet();
    return converter;
  }
}
