import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A program that uses the Java client, see ../program.ts, and the command line tools. */
public final class JavaClient {
  private static final ObjectMapper JSON = new ObjectMapper();
  private final Map<String, Object> broker;
  private final Admin admin;
  private final List<String> got = new ArrayList<>();
  private KafkaConsumer<String, String> consumer;
  private ShareMember sharing;
  private SteadyClients steady;

  private JavaClient(String[] words) {
    this.broker = words.length == 2 ? Map.of("bootstrap.servers", words[1]) : secured(words);
    this.admin = Admin.create(this.broker);
  }

  public static void main(String[] words) throws IOException {
    PrintStream answers = System.out;
    // the logs go there, too
    System.setOut(System.err);
    JavaClient client = new JavaClient(words);
    BufferedReader steps = new BufferedReader(new InputStreamReader(System.in));
    for (String line = steps.readLine(); line != null; line = steps.readLine()) {
      Map<String, Object> answer = new HashMap<>();
      try {
        answer.put("ok", client.step(JSON.readTree(line)));
      } catch (Exception error) {
        answer.put("error", error.toString());
      }
      answers.println(JSON.writeValueAsString(answer));
    }
    client.admin.close();
  }

  private static Map<String, Object> secured(String[] words) {
    String module = words[2].equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
    String login = "org.apache.kafka.common.security.%s required username=\"%s\" password=\"%s\";";
    return Map.of(
        "bootstrap.servers", words[1],
        "security.protocol", "SASL_SSL",
        "sasl.mechanism", words[2],
        "sasl.jaas.config", login.formatted(module, words[3], words[4]),
        "ssl.truststore.type", "PEM",
        "ssl.truststore.location", words[5]);
  }

  private Object step(JsonNode words) throws Exception {
    String topic = words.path("topic").asText();
    switch (words.get("step").asText()) {
      case "create":
        return admin.createTopics(List.of(new NewTopic(topic, words.get("partitions").asInt(), (short) 1))).all().get();
      case "topics":
        return admin.listTopics().names().get();
      case "produce":
        return produce(topic, words);
      case "transact":
        return transact(topic, words.get("values"));
      case "join":
        return join(words.get("group").asText(), topic, words);
      case "read":
        return read(Duration.ofMillis(words.get("ms").asLong()));
      case "leave":
        consumer.close();
        return null;
      case "alter":
        ConfigEntry entry = new ConfigEntry(words.get("name").asText(), words.get("value").asText());
        Collection<AlterConfigOp> set = List.of(new AlterConfigOp(entry, AlterConfigOp.OpType.SET));
        ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        return admin.incrementalAlterConfigs(Map.of(resource, set)).all().get();
      case "grow":
        NewPartitions partitions = NewPartitions.increaseTo(words.get("partitions").asInt());
        return admin.createPartitions(Map.of(topic, partitions)).all().get();
      case "trim":
        RecordsToDelete records = RecordsToDelete.beforeOffset(words.get("before").asLong());
        return admin.deleteRecords(Map.of(new TopicPartition(topic, 0), records)).all().get();
      case "groups":
        return admin.listGroups().all().get().stream().map(GroupListing::groupId).toList();
      case "steady":
        steady = new SteadyClients(broker, topic, words.get("protocol").asText());
        return null;
      case "report":
        return steady.report();
      case "share":
        sharing = new ShareMember(broker, words);
        return ProcessHandle.current().pid();
      case "take":
        return sharing.take(Duration.ofMillis(words.get("ms").asLong()));
      case "settle":
        return sharing.settle(words.get("values"));
      case "unshare":
        return sharing.close();
      case "tool":
        return Tool.run(
            words.get("class").asText(), JSON.convertValue(words.get("words"), String[].class), words.get("input").asText());
      default:
        throw new IllegalArgumentException(words.toString());
    }
  }

  private Object produce(String topic, JsonNode words) throws Exception {
    Map<String, Object> settings = new HashMap<>(broker);
    settings.put("acks", "all");
    settings.put("compression.type", words.get("codec").asText());
    settings.put("enable.idempotence", words.get("idempotent").asBoolean());
    StringSerializer strings = new StringSerializer();
    try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, strings, strings)) {
      List<Future<?>> sent = new ArrayList<>();
      for (JsonNode value : words.get("values")) {
        sent.add(producer.send(new ProducerRecord<>(topic, value.asText())));
      }
      for (Future<?> one : sent) {
        one.get();
      }
    }
    return null;
  }

  private Object transact(String topic, JsonNode values) throws Exception {
    Map<String, Object> settings = new HashMap<>(broker);
    settings.put("transactional.id", topic);
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      for (JsonNode value : values) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, value.asText())).get();
        if (value.asText().equals("aborted")) {
          producer.abortTransaction();
        } else {
          producer.commitTransaction();
        }
      }
    }
    return null;
  }

  private Object join(String group, String topic, JsonNode words) {
    Map<String, Object> settings = new HashMap<>(broker);
    settings.put("group.id", group);
    settings.put("auto.offset.reset", "earliest");
    settings.put("isolation.level", "read_committed");
    settings.put("enable.auto.commit", false);
    if (words.has("rack")) {
      settings.put("client.rack", words.path("rack").asText());
      settings.put("metadata.max.age.ms", 3000);
    }
    if (words.path("protocol").asText().equals("consumer")) {
      settings.put("group.protocol", "consumer");
    } else {
      settings.put("heartbeat.interval.ms", 500);
    }
    StringDeserializer strings = new StringDeserializer();
    consumer = new KafkaConsumer<>(settings, strings, strings);
    if (words.path("regex").asBoolean()) {
      consumer.subscribe(new SubscriptionPattern(topic));
    } else {
      consumer.subscribe(List.of(topic));
    }
    return null;
  }

  private List<String> read(Duration within) {
    for (ConsumerRecord<String, String> record : consumer.poll(within)) {
      got.add(record.value());
    }
    consumer.commitSync();
    List<String> values = new ArrayList<>(got);
    got.clear();
    return values;
  }
}
