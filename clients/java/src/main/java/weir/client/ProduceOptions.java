package weir.client;

import static java.util.Objects.requireNonNull;

import java.time.Duration;
import java.time.Instant;

/** The options of a produce. They are immutable: each method returns a changed copy. */
public final class ProduceOptions {
  final Parameters query;
  final String key;

  ProduceOptions(Parameters query, String key) {
    this.query = query;
    this.key = key;
  }

  /** Returns the options for plain events, which need only one node. */
  public static ProduceOptions defaults() {
    return new ProduceOptions(Parameters.NONE, null);
  }

  /** Stores the events once for this namespace and key: up to 255 printable ASCII characters. */
  public ProduceOptions key(String key) {
    return new ProduceOptions(query, requireNonNull(key));
  }

  /**
   * Lets the {@link #key} need only one node, which never stores a key that it already has. Two
   * nodes may both store it, if neither has the other's event yet. It does not go with an expected
   * version or a timer.
   */
  public ProduceOptions local() {
    return new ProduceOptions(query.with("local", true), key);
  }

  /** Numbers the events, and stores them only if the namespace has this version. */
  public ProduceOptions expect(Expect expect) {
    return new ProduceOptions(query.with("expect", expect), key);
  }

  /**
   * Makes a timer of each event, which appears after this delay, even if that is zero. A timer
   * needs a majority of the nodes, and can only expect {@link Expect#ANY}.
   */
  public ProduceOptions delay(Duration delay) {
    return new ProduceOptions(query.withDelay(delay), key);
  }

  /** Like {@link #delay}, for a time. If that has passed, the events appear at once. */
  public ProduceOptions at(Instant time) {
    return new ProduceOptions(query.withTime(time), key);
  }

  /** Waits until this many nodes have the events, or throws {@link NotReplicatedException}. */
  public ProduceOptions replicas(int count) {
    return new ProduceOptions(query.with("replicas", count), key);
  }
}
