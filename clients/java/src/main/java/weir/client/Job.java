package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicReference;

/** An event that a worker holds while its handler runs. Only its first verdict counts. */
public final class Job {
  private static final int REASON_BYTES_MAX = 200;

  private final Cluster cluster;
  private final Leases leases;
  private final Event event;
  private final String lease;
  private final int attempt;
  private final JsonNode correlation; // null if the node is too old
  private final AtomicReference<Runnable> verdict = new AtomicReference<>();
  private volatile String overdueReason; // null until the time limit has passed
  private boolean settled;

  Job(Cluster cluster, Leases leases, JsonNode fields) {
    this.cluster = cluster;
    this.leases = leases;
    event = new Event(Line.of(fields));
    lease = fields.path("lease").asText();
    attempt = fields.path("attempt").asInt();
    correlation = fields.get("correlation");
  }

  /** Returns the event to handle. */
  public Event event() {
    return event;
  }

  /** Returns the number of this attempt, from 1. */
  public int attempt() {
    return attempt;
  }

  /** Returns false once the job is settled, or the worker has learned that its lease is lost. */
  public boolean isHeld() {
    return leases.holds(lease);
  }

  /**
   * Marks the job as done, as returning from the handler does.
   *
   * @throws LeaseLostException if the job is, or will be, delivered again
   */
  public void ack() {
    settle("ack", Parameters.NONE);
  }

  /** Fails the job. It comes again after the retry delay, or is parked with the reason. */
  public void nack(String reason) {
    fail("nack", reason, Parameters.NONE);
  }

  /** Fails the job, with a delay of its own. Zero means at once. */
  public void nack(String reason, Duration delay) {
    fail("nack", reason, Parameters.NONE.with("delay", delay));
  }

  /** Gives up a hopeless job: it is parked with the reason, whatever attempts it has left. */
  public void park(String reason) {
    fail("park", reason, Parameters.NONE);
  }

  /**
   * Stores a child of the job's event in {@code NAMESPACE/reply}, or in the reply's own namespace.
   * The attribute {@code error} marks it as a failure. Its attribute {@code correlation} is by
   * default that of the job, or else the id that the job's producer got.
   *
   * <p>Only the first reply is stored, even if the job is delivered again. That needs a majority of
   * the nodes.
   *
   * @throws BadRequestException if the job's own subscription would get the reply
   * @throws CancellationException if the job's time limit has passed
   */
  public Produced reply(NewEvent reply) {
    if (overdueReason != null) { // this reply would displace that of the next attempt
      throw new CancellationException(overdueReason);
    }
    if (correlation == null) {
      String text = "the node that gave this job is too old for replies: upgrade weir on all nodes";
      throw WeirException.needsUpgrade(Json.object(), text);
    }
    NewEvent child = reply.withParent(event.id());
    if (!child.hasAttribute("correlation")) {
      child = child.withAttribute("correlation", Json.bytes(correlation));
    }
    String key = "reply-" + leases.subscription + "-" + event.id();
    if (!Request.fitsHeader(key)) {
      key = UUID.nameUUIDFromBytes(key.getBytes(UTF_8)).toString();
    }
    String namespace = reply.namespace().orElse(event.namespace() + "/reply");
    var options =
        new ProduceOptions(Parameters.NONE.with("subscription", leases.subscription), key);
    return new Producer(cluster).produce(namespace, List.of(child), options);
  }

  /** Makes a nack the verdict, unless there is a verdict already. It does not send it. */
  void expire(String reason) {
    overdueReason = reason;
    decide("nack", Parameters.NONE.with("reason", shorten(reason)));
  }

  /** A node refuses a reason that is too long, contains NUL, or is not UTF-8. */
  static String shorten(String reason) {
    byte[] bytes = String.valueOf(reason).replace('\0', '?').getBytes(UTF_8);
    int end = Math.min(bytes.length, REASON_BYTES_MAX);
    while (end < bytes.length && (bytes[end] & 0xc0) == 0x80) {
      end--;
    }
    return new String(bytes, 0, end, UTF_8);
  }

  private void fail(String verb, String reason, Parameters options) {
    try {
      settle(verb, options.with("reason", shorten(reason)));
    } catch (LeaseLostException ignored) {
      // A failed job may come again, and then fails again.
    }
  }

  private void decide(String verb, Parameters options) {
    verdict.compareAndSet(null, () -> leases.settle(verb, lease, options));
  }

  private synchronized void settle(String verb, Parameters options) {
    decide(verb, options);
    if (!settled) { // after an exception, the next call repeats the first verdict
      verdict.get().run();
      settled = true;
    }
  }
}
