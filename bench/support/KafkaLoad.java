import java.util.Properties;
import java.util.Random;
import java.util.Scanner;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/** Produces keyed records at full speed, for java-load.ts. Arguments: topic, bytes per value, settings as NAME=VALUE. */
public final class KafkaLoad {
  public static void main(String[] args) {
    var value = new byte[Integer.parseInt(args[1])];
    new Random(1).nextBytes(value);
    var settings = new Properties();
    for (int at = 2; at < args.length; at++) settings.put(args[at].split("=")[0], args[at].split("=")[1]);
    var producer = new KafkaProducer<>(settings, new IntegerSerializer(), new ByteArraySerializer());
    producer.partitionsFor(args[0]);
    Callback exitOnError = (metadata, error) -> {
      if (error == null) return;
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    };
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      double nanos = Double.parseDouble(input.nextLine()) * 1e9;
      long began = System.nanoTime();
      int sent = 0;
      while (System.nanoTime() - began < nanos) producer.send(new ProducerRecord<>(args[0], sent++, value), exitOnError);
      producer.flush();
      System.out.println("counted " + (long) sent * value.length + " " + (System.nanoTime() - began) / 1e9);
    }
  }
}
