package weir.client;

import static java.lang.System.Logger.Level.INFO;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/** Stores batches and transactions. */
final class Producer {
  static final String ADVICE = "a key makes a retry safe";
  private static final long REPLICAS_MILLIS = 5000;
  private static final long UNREACHABLE_VERSION = (1L << 53) - 1;

  private final Cluster cluster;

  Producer(Cluster cluster) {
    this.cluster = cluster;
  }

  Produced produce(String namespace, List<NewEvent> events, ProduceOptions options) {
    if (!mayShare(namespace, events, options)) {
      return send(namespace, encode(namespace, events, options), options, attempts(options));
    }
    long deadline = deadline();
    cluster.checkOpen();
    cluster.tokens.get(new Cancellation());
    Request request = encode(namespace, events, options);
    Runnable slot = cluster.sharing.takeSlot();
    if (slot != null) {
      return send(namespace, request, options, attempts(options).inSlot(slot));
    }
    var waiter = new Sharing.Waiter(namespace, events.get(0), deadline);
    cluster.sharing.join(waiter);
    Produced shared = cluster.sharing.await(waiter);
    return shared != null
        ? shared
        : send(namespace, request, options, attempts(options).until(deadline));
  }

  CompletableFuture<Produced> produceAsync(
      String namespace, List<NewEvent> events, ProduceOptions options) {
    long deadline = deadline();
    Request request = encode(namespace, events, options);
    Supplier<Produced> singly =
        () -> send(namespace, request, options, attempts(options).until(deadline));
    if (!mayShare(namespace, events, options)) {
      return cluster.futures.run(cluster.futures.admit(request.body().length), singly);
    }
    var waiter = new Sharing.Waiter(namespace, events.get(0), deadline);
    boolean hasToken = cluster.tokens.peek() != null;
    Futures.Write<Produced> future = cluster.futures.admit(request.body().length + waiter.size());
    if (!hasToken) { // the supplier may block
      return cluster.futures.execute(
          future,
          () -> {
            cluster.tokens.get(new Cancellation());
            share(waiter, future, singly);
          });
    }
    if (!future.hasEnded()) {
      share(waiter, future, singly);
    }
    return future;
  }

  private void share(
      Sharing.Waiter waiter, Futures.Write<Produced> future, Supplier<Produced> singly) {
    waiter.result.whenComplete(
        (shared, error) -> {
          if (error != null) {
            future.fail(error);
          } else if (shared != null) {
            future.succeed(shared);
          } else {
            cluster.futures.run(future, singly);
          }
        });
    cluster.sharing.join(waiter);
    future.onCancel(() -> cluster.sharing.leave(waiter));
  }

  private static boolean mayShare(String namespace, List<NewEvent> events, ProduceOptions options) {
    return events.size() == 1
        && events.get(0).isSmallAndPlain()
        && namespace.startsWith("/")
        && options.key == null
        && options.query.values().isEmpty();
  }

  private static Request encode(String namespace, List<NewEvent> events, ProduceOptions options) {
    // Without a key, a retry would conflict with its own events, or set a second timer.
    boolean needsKey = options.query.hasAny("expect", "delay", "at");
    return request(
        namespace, events, options.query, needsKey ? orRandom(options.key) : options.key);
  }

  private Produced send(
      String namespace, Request request, ProduceOptions options, Attempts attempts) {
    boolean isPlain = request.key() == null || options.query.hasAny("local");
    ObjectNode answer = (isPlain ? attempts.tagged() : attempts).write(request, ADVICE);
    logRemark(cluster, namespace, answer);
    attempts.warning().ifPresent(cluster::warnOnce);
    warnIfCancelled(namespace, answer);
    long replicas = options.query.number("replicas", 0);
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
    return commit(encode(parts, key), parts, cluster.attempts(cluster.timeoutMillis));
  }

  CompletableFuture<Committed> transactAsync(List<Part> parts, String key) {
    long deadline = deadline();
    Request request = encode(parts, key);
    List<Part> copy = List.copyOf(parts);
    return cluster.futures.run(
        cluster.futures.admit(request.body().length),
        () -> commit(request, copy, cluster.attempts(cluster.timeoutMillis).until(deadline)));
  }

  /** Trims alone cannot have a key, so they are sent once. */
  private static Request encode(List<Part> parts, String key) {
    boolean hasEvents = parts.stream().anyMatch(Part::hasEvents);
    return Request.postLines(
        "/transactions", Json.lines(parts, Part::write), hasEvents ? orRandom(key) : key);
  }

  /** Checks and cancels can be repeated. */
  private static boolean writes(List<Part> parts) {
    return parts.stream().anyMatch(part -> part.hasEvents() || part.isTrim());
  }

  private Committed commit(Request request, List<Part> parts, Attempts attempts) {
    ObjectNode answer =
        writes(parts)
            ? attempts.write(request, "the trim may still have its effect")
            : attempts.call(request);
    logRemark(cluster, "a transaction", answer);
    attempts.warning().ifPresent(cluster::warnOnce);
    int index = 0;
    for (Part part : parts) {
      JsonNode result = answer.path("parts").path(index++);
      if (part.hasEvents()) {
        warnIfCancelled(part.namespace(), result);
      }
    }
    return Committed.of(answer);
  }

  private void warnIfCancelled(String namespace, JsonNode result) {
    if (result.path("cancelled").asBoolean()) {
      cluster.warnOnce(
          "no timer was set in %s, because the key belongs to the cancelled timer %s: use a new key"
              .formatted(namespace, result.path("timer").asText()));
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

  private long deadline() {
    return Cluster.nowMillis() + cluster.timeoutMillis;
  }

  private Attempts attempts(ProduceOptions options) {
    long waitMillis = options.query.number("replicas", 0) > 0 ? REPLICAS_MILLIS : 0;
    return new Attempts(cluster, cluster.timeoutMillis, waitMillis, new Cancellation());
  }

  static void logRemark(Cluster cluster, String subject, JsonNode answer) {
    if (answer.path("mixed").asBoolean()) {
      cluster.warnOnce(
          subject + ": plain events in a numbered namespace make update fail; use Expect.ANY");
    } else if (answer.has("remark")) {
      Cluster.LOG.log(INFO, subject + ": " + answer.get("remark").asText());
    }
  }
}
