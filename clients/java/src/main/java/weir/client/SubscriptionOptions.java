package weir.client;

import java.time.Duration;
import java.util.List;

/** The events of a durable subscription. It is immutable: each method returns a changed copy. */
public final class SubscriptionOptions {
  final Parameters body;
  final boolean update;

  private SubscriptionOptions(Parameters body, boolean update) {
    this.body = body;
    this.update = update;
  }

  /** Selects the namespaces that match a pattern, or all namespaces if there is no pattern. */
  public static SubscriptionOptions matching(String... patterns) {
    return new SubscriptionOptions(
        patterns.length == 0
            ? Parameters.NONE
            : Parameters.NONE.with("namespace", List.of(patterns)),
        false);
  }

  /** Starts at a cursor, {@code "beginning"} or {@code "end"}. */
  public SubscriptionOptions from(String start) {
    return with(body.withStart(start));
  }

  /** Starts at the event with this id. */
  public SubscriptionOptions fromId(String id) {
    return with(body.with("from", id));
  }

  /** Selects the events with this attribute. */
  public SubscriptionOptions attribute(String key, String value) {
    return with(body.withAttribute(key, value));
  }

  /** Selects the events whose attribute has one of these values. */
  public SubscriptionOptions anyAttribute(String key, String... values) {
    return with(body.withAnyAttribute(key, values));
  }

  /**
   * Gives events with equal keys to one worker at a time. The key is {@code none}, {@code
   * namespace}, a number of its components, or {@code attribute:NAME}.
   */
  public SubscriptionOptions groupKey(String key) {
    return with(body.with("group_key", key));
  }

  /** Sets the options that can also be changed later. */
  public SubscriptionOptions delivery(DeliveryOptions delivery) {
    return with(body.withAll(delivery.body));
  }

  /**
   * Limits the deliveries, as {@link WeirClient#limitRate} does. If the subscription has another
   * limit already, only {@link #update} replaces it.
   */
  public SubscriptionOptions rate(int jobs, Duration period) {
    if (jobs <= 0 || period.toMillis() <= 0) {
      throw new IllegalArgumentException("a rate needs at least one job and one millisecond");
    }
    return with(body.withRate(jobs, period));
  }

  /** Gives an existing subscription the {@link #delivery} options and the {@link #rate}. */
  public SubscriptionOptions update(boolean update) {
    return new SubscriptionOptions(body, update);
  }

  private SubscriptionOptions with(Parameters changed) {
    return new SubscriptionOptions(changed, update);
  }
}
