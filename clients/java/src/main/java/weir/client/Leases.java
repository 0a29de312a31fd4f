package weir.client;

import static java.lang.System.Logger.Level.WARNING;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;

/** The leases that a worker holds. A thread of their own extends them. */
final class Leases implements AutoCloseable {
  final String subscription;
  private final Cluster cluster;
  private final Set<String> held = ConcurrentHashMap.newKeySet();
  private final ScheduledExecutorService timer =
      Executors.newSingleThreadScheduledExecutor(task -> Threads.daemon("weir-leases", task));
  private Future<?> extending;
  private long ackWaitMillis;

  Leases(Cluster cluster, String subscription) {
    this.cluster = cluster;
    this.subscription = subscription;
  }

  Request request(String verb, Parameters body) {
    return Request.toSubscription("POST", subscription, "/" + verb, body);
  }

  /** Takes the leases of an answer to {@code next}. */
  void hold(JsonNode answer) {
    answer.path("events").forEach(event -> held.add(event.path("lease").asText()));
    schedule(answer);
  }

  boolean holds(String lease) {
    return held.contains(lease);
  }

  void settle(String verb, String lease, Parameters options) {
    Request request = request(verb, options.with("leases", List.of(lease)));
    try {
      cluster.attempts(cluster.timeoutMillis).forLease().call(request);
    } catch (CancellationException e) { // an interrupt must not make a finished job come again
      Thread.interrupted();
      try {
        Attempts.whileStopping(cluster).call(request);
      } finally {
        Thread.currentThread().interrupt();
      }
    } finally {
      held.remove(lease);
    }
  }

  /** Gives the remaining jobs back, which does not count as an attempt. */
  @Override
  public void close() {
    timer.shutdownNow();
    tell("return", Attempts.whileStopping(cluster));
  }

  private void schedule(JsonNode answer) {
    long millis = answer.path("ack_wait_ms").asLong();
    if (millis == 0 || millis == ackWaitMillis) {
      return;
    }
    if (extending != null) {
      extending.cancel(false);
    }
    ackWaitMillis = millis;
    long period = Math.max(1, millis / 4);
    extending =
        timer.scheduleWithFixedDelay(
            () -> tell("extend", cluster.attempts(millis / 2).forLease()),
            period,
            period,
            MILLISECONDS);
  }

  private void tell(String verb, Attempts attempts) {
    List<String> leases = List.copyOf(held);
    if (leases.isEmpty()) {
      return;
    }
    try {
      attempts.call(request(verb, Parameters.NONE.with("leases", leases)));
    } catch (LeaseLostException e) { // the other leases have succeeded
      e.leases().forEach(held::remove);
    } catch (CancellationException ignored) {
      // The worker is stopping.
    } catch (RuntimeException e) {
      Cluster.LOG.log(
          WARNING, "could not " + verb + " the leases of " + subscription + ": " + e.getMessage());
    }
  }
}
