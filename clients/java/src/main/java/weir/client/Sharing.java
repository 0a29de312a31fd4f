package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.ByteArrayOutputStream;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.stream.Collectors;

/**
 * Lets waiting plain produces share a request.
 *
 * <p>Each node has a few slots, and each slot carries one attempt at a time. A produce that finds
 * no free slot joins the queue, and a slot that becomes free takes the oldest waiters. If their
 * request is in doubt, it is repeated whole, without a slot.
 */
final class Sharing {
  private static final int SLOTS = 4;
  private static final int EVENTS_MAX = 1000;
  private static final int BYTES_MAX = 1 << 20;
  private static final int COUNTER_DIGITS = 20;
  private static final int NAMESPACES_IN_WARNING = 10;
  private static final long WATCH_MILLIS = 100;

  /** A produce in the queue or in a shared request. */
  static final class Waiter {
    /** Null means that nothing is stored, and that the produce must go on singly. */
    final CompletableFuture<Produced> result = new CompletableFuture<>();

    private final String namespace;
    private final byte[] line;
    private final long deadline;
    private Batch batch; // null while it is in the queue

    Waiter(String namespace, NewEvent event, long deadline) {
      this.namespace = namespace;
      this.deadline = deadline;
      line = Json.lines(List.of(event.withNamespace(namespace)), NewEvent::write);
    }

    int size() {
      return line.length;
    }
  }

  private static final class Batch {
    final List<Waiter> waiters = new ArrayList<>();
    final Cancellation cancellation = new Cancellation();
    int departures;
  }

  private final Cluster cluster;
  private final Set<Waiter> queue = new LinkedHashSet<>();
  private final Map<Node, Integer> busySlots = new HashMap<>();
  private final Cancellation closing = new Cancellation();
  private Batch forming; // has a slot, but has not taken its waiters yet
  private boolean watching;

  Sharing(Cluster cluster) {
    this.cluster = cluster;
  }

  /** Takes a slot of the current node, and returns the action that frees it; or null. */
  Runnable takeSlot() {
    Node node = cluster.current();
    synchronized (this) {
      return queue.isEmpty() ? takeSlot(node) : null;
    }
  }

  void join(Waiter waiter) {
    synchronized (this) {
      if (closing.isCancelled()) {
        waiter.result.completeExceptionally(Cluster.closedError());
        return;
      }
      if (!watching) {
        cluster.threads.prompt.execute(this::watch);
        watching = true;
      }
      queue.add(waiter);
    }
    dispatch();
  }

  /** Returns the waiter's result. An interrupt ends the wait, as it does for a single produce. */
  Produced await(Waiter waiter) {
    try {
      new Cancellation().await(waiter.result, Attempts.FOREVER);
    } catch (CancellationException e) {
      if (!leave(waiter)) {
        throw e;
      }
      waiter.result.completeExceptionally(Attempts.unknownOutcome(e, null, Producer.ADVICE));
    }
    try {
      return waiter.result.join();
    } catch (CompletionException e) {
      throw (RuntimeException) e.getCause().fillInStackTrace();
    }
  }

  /** Removes a waiter whose caller has given up. Returns whether a request has taken it. */
  synchronized boolean leave(Waiter waiter) {
    Batch batch = waiter.batch;
    if (batch == null) {
      queue.remove(waiter);
    } else if (++batch.departures == batch.waiters.size()) {
      batch.cancellation.cancel();
    }
    return batch != null;
  }

  /** Ends the waiters. Requests that are on their way go on. */
  void close() {
    synchronized (this) {
      closing.cancel();
      if (forming != null) {
        forming.cancellation.cancel();
      }
    }
    removeUntil(Long.MAX_VALUE)
        .forEach(each -> each.result.completeExceptionally(Cluster.closedError()));
  }

  private synchronized Runnable takeSlot(Node node) {
    if (busySlots.getOrDefault(node, 0) == SLOTS) {
      return null;
    }
    busySlots.merge(node, 1, Integer::sum);
    return () -> {
      synchronized (this) {
        busySlots.merge(node, -1, Integer::sum);
      }
      dispatch();
    };
  }

  private void dispatch() {
    Node node = cluster.current();
    synchronized (this) {
      if (queue.isEmpty() || forming != null || closing.isCancelled()) {
        return;
      }
      Runnable slot = takeSlot(node);
      if (slot != null) {
        var batch = new Batch();
        cluster.threads.prompt.execute(() -> send(batch, slot));
        forming = batch;
      }
    }
  }

  /** Expires waiters, and takes the queue away from a node that has become silent. */
  private void watch() {
    while (keepWatching()) {
      try {
        closing.sleep(WATCH_MILLIS);
      } catch (CancellationException e) {
        continue;
      }
      dispatch();
      for (Waiter waiter : removeUntil(Cluster.nowMillis())) {
        waiter.result.completeExceptionally(
            new UnavailableException(
                "no node has served the request (earlier writes have not finished in time)", null));
      }
    }
  }

  private synchronized boolean keepWatching() {
    Thread.interrupted(); // a callback of the application may have set it
    watching = !queue.isEmpty() && !closing.isCancelled();
    return watching;
  }

  private synchronized List<Waiter> removeUntil(long deadline) {
    var late = queue.stream().filter(waiter -> waiter.deadline <= deadline).toList();
    late.forEach(queue::remove);
    return late;
  }

  /** Wakes the waiters only after the slot is free, because futures run the application's code. */
  private void send(Batch batch, Runnable slot) {
    var attempts = new Attempts(cluster, cluster.timeoutMillis, 0, batch.cancellation).tagged();
    JsonNode answer = null;
    Throwable failure = null;
    try {
      answer = attempts.inSlot(slot).writeShared(() -> take(batch));
    } catch (RuntimeException | Error e) {
      failure = e;
    } finally {
      if (isForming(batch)) { // without a place or a token, the waiters go on singly
        take(batch);
      }
      attempts.freeSlot();
    }
    if (answer != null) {
      attempts.warning().ifPresent(cluster::warnOnce);
      succeed(batch.waiters, answer);
    } else if (attempts.isInDoubt()) {
      fail(batch.waiters, failure);
    } else {
      batch.waiters.forEach(waiter -> waiter.result.complete(null));
    }
  }

  private synchronized boolean isForming(Batch batch) {
    return forming == batch;
  }

  /** Moves the oldest waiters to the batch, and returns their request, or null if all have left. */
  private Request take(Batch batch) {
    int size = 0;
    synchronized (this) {
      forming = null;
      for (var oldest = queue.iterator(); oldest.hasNext() && batch.waiters.size() < EVENTS_MAX; ) {
        Waiter waiter = oldest.next();
        if (size > 0 && size + waiter.size() >= BYTES_MAX) {
          break;
        }
        oldest.remove();
        waiter.batch = batch;
        batch.waiters.add(waiter);
        size += waiter.size() + 1;
      }
    }
    dispatch();
    var lines = new ByteArrayOutputStream(size);
    for (Waiter waiter : batch.waiters) {
      lines.writeBytes(waiter.line);
      lines.write('\n');
    }
    return size == 0 ? null : Request.postLines("/events", lines.toByteArray(), null);
  }

  /** The events of a request have consecutive counters, and the same suffix. */
  private void succeed(List<Waiter> waiters, JsonNode answer) {
    String first = answer.path("id").asText();
    if (answer.path("count").asLong(1) != waiters.size() || !first.matches("\\d{25}")) {
      fail(waiters, new WeirException("the answer does not match the request", null));
      return;
    }
    if (answer.has("mixed") || answer.has("remark")) {
      Producer.logRemark(cluster, "one of " + namespaces(waiters), answer);
    }
    var counter = new BigInteger(first.substring(0, COUNTER_DIGITS));
    Produced all = Produced.of(answer);
    for (Waiter waiter : waiters) {
      String digits = counter.toString();
      String id =
          "0".repeat(COUNTER_DIGITS - digits.length()) + digits + first.substring(COUNTER_DIGITS);
      waiter.result.complete(all.forOne(id));
      counter = counter.add(BigInteger.ONE);
    }
  }

  private static void fail(List<Waiter> waiters, Throwable cause) {
    for (Waiter waiter : waiters) {
      waiter.result.completeExceptionally(Attempts.unknownOutcome(cause, null, Producer.ADVICE));
    }
  }

  private static String namespaces(List<Waiter> waiters) {
    List<String> all =
        waiters.stream().map(waiter -> waiter.namespace).distinct().sorted().toList();
    String rest = all.size() > NAMESPACES_IN_WARNING ? ", ..." : "";
    return all.stream().limit(NAMESPACES_IN_WARNING).collect(Collectors.joining(", ", "", rest));
  }
}
