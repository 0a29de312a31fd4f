import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Runs a broker, and uses it through Kafka's own clients for kafka_server.py. One JVM does both,
 * because each takes seconds to start. Requests and answers are lines of JSON.
 */
public final class Broker {
  record Header(String name, byte[] value) {}

  record Item(byte[] value, byte[] key, List<Header> headers, Integer partition, Long time) {}

  record Request(
      String action,
      String topic,
      int count,
      int partition,
      Map<String, String> config,
      List<Item> records) {}

  private final Map<String, Object> settings;
  private final Admin admin;
  private KafkaProducer<byte[], byte[]> transaction;

  private Broker(String address) {
    settings = Map.of("bootstrap.servers", address, "enable.metrics.push", false);
    admin = Admin.create(settings);
  }

  /** Takes a file of properties, the address and, at first, "format". Ends with its input. */
  public static void main(String[] arguments) throws Exception {
    if (arguments.length > 2) {
      String id = "--cluster-id=" + Uuid.randomUuid();
      String user = "SCRAM-SHA-256=[name=weir,password=sesame]";
      String[] format = {"format", "-c", arguments[0], id, "--add-scram", user};
      kafka.tools.StorageTool.execute(format, System.err);
    }
    new Thread(() -> kafka.Kafka.main(new String[] {arguments[0]})).start();
    var broker = new Broker(arguments[1]);
    var json = new ObjectMapper();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      Object answer;
      try {
        answer = broker.serve(json.readValue(line, Request.class));
      } catch (Exception failure) {
        answer = failure.toString();
      }
      System.out.write(json.writeValueAsBytes(answer));
      System.out.println();
    }
    Runtime.getRuntime().halt(0);
  }

  private Object serve(Request request) throws Exception {
    String topic = request.topic();
    return switch (request.action()) {
      case "brokers" -> admin.describeCluster().nodes().get().size();
      case "partitions" ->
          admin.listTopics().names().get().contains(topic) ? partitions(topic).size() : 0;
      case "create" -> {
        var created = new NewTopic(topic, request.count(), (short) 1).configs(request.config());
        yield admin.createTopics(List.of(created)).all().get();
      }
      case "delete" -> admin.deleteTopics(List.of(topic)).all().get();
      case "grow" -> {
        var total = NewPartitions.increaseTo(request.count());
        yield admin.createPartitions(Map.of(topic, total)).all().get();
      }
      case "trim" -> {
        var partition = new TopicPartition(topic, request.partition());
        var before = RecordsToDelete.beforeOffset(request.count());
        yield admin.deleteRecords(Map.of(partition, before)).all().get();
      }
      case "produce" -> {
        try (var producer = producer(null)) {
          yield send(producer, request);
        }
      }
      case "begin" -> {
        transaction = producer(topic);
        transaction.initTransactions();
        transaction.beginTransaction();
        yield send(transaction, request);
      }
      case "commit", "abort" -> {
        if (request.action().equals("commit")) {
          transaction.commitTransaction();
        } else {
          transaction.abortTransaction();
        }
        transaction.close();
        yield null;
      }
      case "consume" -> consume(topic, request.count());
      default -> throw new IllegalArgumentException(request.action());
    };
  }

  private List<TopicPartition> partitions(String topic) throws Exception {
    var found = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
    return found.partitions().stream().map(p -> new TopicPartition(topic, p.partition())).toList();
  }

  private KafkaProducer<byte[], byte[]> producer(String transactionalId) {
    var config = new HashMap<>(settings);
    config.put("max.request.size", 8 << 20);
    config.put("max.in.flight.requests.per.connection", 1); // a new partition may refuse the first
    if (transactionalId != null) {
      config.put("transactional.id", transactionalId);
      config.put("transaction.timeout.ms", 600_000);
    }
    return new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
  }

  private static int send(KafkaProducer<byte[], byte[]> producer, Request request)
      throws Exception {
    var results = new ArrayList<Future<?>>();
    for (Item item : request.records()) {
      var record =
          new ProducerRecord<>(
              request.topic(), item.partition(), item.time(), item.key(), item.value());
      item.headers().forEach(header -> record.headers().add(header.name(), header.value()));
      results.add(producer.send(record));
    }
    for (Future<?> result : results) {
      result.get();
    }
    return results.size();
  }

  private List<Item> consume(String topic, int count) throws Exception {
    var config = new HashMap<>(settings);
    config.put("fetch.max.wait.ms", 50);
    var bytes = new ByteArrayDeserializer();
    var items = new ArrayList<Item>();
    try (var consumer = new KafkaConsumer<>(config, bytes, bytes)) {
      var partitions = partitions(topic);
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      var ends = consumer.endOffsets(partitions);
      var deadline = Instant.now().plusSeconds(90);
      while (items.size() < count
          || partitions.stream().anyMatch(p -> consumer.position(p) < ends.get(p))) {
        if (Instant.now().isAfter(deadline)) {
          throw new IllegalStateException("only " + items.size() + " of " + count + " records");
        }
        for (var got : consumer.poll(Duration.ofMillis(200))) {
          var headers = new ArrayList<Header>();
          got.headers().forEach(header -> headers.add(new Header(header.key(), header.value())));
          items.add(new Item(got.value(), got.key(), headers, got.partition(), got.timestamp()));
        }
      }
    }
    return items;
  }
}
