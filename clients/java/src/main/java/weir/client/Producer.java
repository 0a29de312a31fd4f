package weir.client;

import static java.lang.System.Logger.Level.INFO;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/** Stores batches and transactions. */
final class Producer {
  private static final long REPLICAS_MILLIS = 5000;
  private static final long UNREACHABLE_VERSION = (1L << 53) - 1;

  private final Cluster cluster;

  Producer(Cluster cluster) {
    this.cluster = cluster;
  }

  Produced produce(String namespace, List<NewEvent> events, ProduceOptions options) {
    if (events.isEmpty()) {
      throw new IllegalArgumentException("a batch needs at least one event");
    }
    // Without a key, a retry would conflict with its own events, or set a second timer.
    boolean needsKey = options.query.hasAny("expect", "delay", "at");
    String key = needsKey ? orRandom(options.key) : options.key;
    long replicas = options.query.number("replicas", 0);
    ObjectNode answer =
        attempts(replicas > 0 ? REPLICAS_MILLIS : 0)
            .write(request(namespace, events, options.query, key), "a key makes a retry safe");
    logRemark(namespace, answer);
    if (answer.path("nodes").asLong(replicas) < replicas) {
      throw new NotReplicatedException(answer);
    }
    return Produced.of(answer);
  }

  /** The leader checks the key before the version, so this request is a repeat or is refused. */
  Optional<Produced> findKey(String namespace, String key) {
    Parameters query = Parameters.NONE.with("expect", UNREACHABLE_VERSION);
    try {
      return Optional.of(
          Produced.of(cluster.call(request(namespace, List.of(NewEvent.text("")), query, key))));
    } catch (ConflictException e) {
      return Optional.empty();
    }
  }

  Committed transact(List<Part> parts, String key) {
    // Trims alone cannot have a key, so they are sent once. Checks and cancels can be repeated.
    boolean hasEvents = parts.stream().anyMatch(Part::hasEvents);
    boolean writes = hasEvents || parts.stream().anyMatch(Part::isTrim);
    Request request =
        Request.postLines(
            "/transactions", Json.lines(parts, Part::write), hasEvents ? orRandom(key) : key);
    try {
      ObjectNode answer =
          writes
              ? attempts(0).write(request, "the trim may still have its effect")
              : cluster.call(request);
      logRemark("a transaction", answer);
      return Committed.of(answer);
    } catch (NotFoundException e) {
      throw new WeirException(
          "this node is too old for transactions: upgrade weir on all nodes", e);
    }
  }

  private static Request request(
      String namespace, List<NewEvent> events, Parameters query, String key) {
    String target = "/events" + query.with("namespace", namespace).toQuery();
    return Request.postLines(target, Json.lines(events, NewEvent::write), key);
  }

  private static String orRandom(String key) {
    return key != null ? key : UUID.randomUUID().toString();
  }

  private Attempts attempts(long waitMillis) {
    return new Attempts(cluster, cluster.timeoutMillis, waitMillis, new Cancellation());
  }

  private void logRemark(String subject, JsonNode answer) {
    if (answer.path("mixed").asBoolean()) {
      cluster.warnOnce(
          subject + ": update skips plain events in a numbered namespace; use Expect.ANY");
    } else if (answer.has("remark")) {
      Cluster.LOG.log(INFO, subject + ": " + answer.get("remark").asText());
    }
  }
}
