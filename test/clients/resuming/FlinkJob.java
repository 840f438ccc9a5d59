import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.StateRecoveryOptions;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Prints `events` with Flink's Kafka source. Each run continues from a savepoint. jobs.ts has the protocol. */
public class FlinkJob {
  public static void main(String[] arguments) throws Exception {
    for (String line; (line = IO.readln()) != null; ) {
      var words = line.split(" ");
      var latest = Files.createDirectories(Path.of(words[1])).resolve("latest");
      var settings = new Configuration();
      settings.setString("rest.bind-address", "127.0.0.1");
      if (Files.exists(latest)) settings.set(StateRecoveryOptions.SAVEPOINT_PATH, Files.readString(latest));
      var flink = StreamExecutionEnvironment.createLocalEnvironment(1, settings).enableCheckpointing(500);
      var source = KafkaSource.<String>builder()
          .setBootstrapServers(words[0])
          .setTopics("events")
          .setGroupId("flink")
          .setValueOnlyDeserializer(new SimpleStringSchema())
          .build();
      flink.fromSource(source, WatermarkStrategy.noWatermarks(), "events").uid("events").print();
      var job = flink.executeAsync();
      if (IO.readln() == null) System.exit(1);
      Files.writeString(latest, job.stopWithSavepoint(false, "file://" + words[1], SavepointFormatType.CANONICAL).get());
      IO.println("stopped");
    }
    System.exit(0);
  }
}
