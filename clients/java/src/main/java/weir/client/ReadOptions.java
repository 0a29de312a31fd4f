package weir.client;

import static java.util.Objects.requireNonNull;

import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.function.Consumer;

/** The options of a read. They are immutable: each method returns a changed copy. */
public final class ReadOptions {
  final Parameters query;
  final Consumer<Removal> onGone;
  final Runnable onCaughtUp;

  private ReadOptions(Parameters query, Consumer<Removal> onGone, Runnable onCaughtUp) {
    this.query = query;
    this.onGone = onGone;
    this.onCaughtUp = onCaughtUp;
  }

  /** Selects the namespaces that match a pattern, or all namespaces if there is no pattern. */
  public static ReadOptions matching(String... patterns) {
    return new ReadOptions(Parameters.NONE.with("namespace", List.of(patterns)), null, () -> {});
  }

  /** Waits for new events, and outlasts any outage of the nodes. */
  public ReadOptions follow() {
    return with("follow", true);
  }

  /** Starts at a cursor, {@code "beginning"} or {@code "end"}. */
  public ReadOptions from(String start) {
    return new ReadOptions(query.withStart(start), onGone, onCaughtUp);
  }

  /** Begins a range of ids. It cannot continue a read, because it misses events that come late. */
  public ReadOptions fromId(String id) {
    return with("from", id);
  }

  /** Starts at this time. */
  public ReadOptions since(Instant time) {
    return with("since", time.truncatedTo(ChronoUnit.MILLIS));
  }

  /** Ends before this time. */
  public ReadOptions until(Instant time) {
    return with("until", time.truncatedTo(ChronoUnit.MILLIS));
  }

  /** Starts with the last {@code count} events. */
  public ReadOptions last(long count) {
    return with("last", count);
  }

  /** Reads the numbered events of one namespace, from this number on. */
  public ReadOptions fromNumber(long number) {
    return with("from-number", number);
  }

  /** Starts with only the last event of each namespace. */
  public ReadOptions latest() {
    return with("latest", true);
  }

  /** Ends after this many events. */
  public ReadOptions limit(long count) {
    return with("limit", count);
  }

  /** Selects the events with this attribute. */
  public ReadOptions attribute(String key, String value) {
    return new ReadOptions(query.withAttribute(key, value), onGone, onCaughtUp);
  }

  /** Selects the events whose attribute has one of these values. */
  public ReadOptions anyAttribute(String key, String... values) {
    return new ReadOptions(query.withAnyAttribute(key, values), onGone, onCaughtUp);
  }

  /** Selects the children of this event. */
  public ReadOptions parent(String id) {
    return with("parent", id);
  }

  /** Reads in an order that is the same on all nodes. */
  public ReadOptions stableOrder() {
    return with("order", "stable");
  }

  /** Waits until the node has the events up to this cursor, such as those of your own produce. */
  public ReadOptions waitFor(String cursor) {
    return with("wait-for", cursor);
  }

  /** Includes all numbered events that were stored before the read. This needs a majority. */
  public ReadOptions linearizable() {
    return with("linearizable", true);
  }

  /** Reports removed events to the listener and goes on, instead of a {@link GoneException}. */
  public ReadOptions onGone(Consumer<Removal> listener) {
    return new ReadOptions(query.with("on-gone", "continue"), requireNonNull(listener), onCaughtUp);
  }

  /** With {@link #follow}, calls the listener once, after the events that existed at the start. */
  public ReadOptions onCaughtUp(Runnable listener) {
    return new ReadOptions(query, onGone, requireNonNull(listener));
  }

  private ReadOptions with(String name, Object value) {
    return new ReadOptions(query.with(name, value), onGone, onCaughtUp);
  }
}
