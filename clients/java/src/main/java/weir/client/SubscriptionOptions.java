package weir.client;

import java.util.LinkedHashMap;
import java.util.List;

/** The events of a durable subscription. It is immutable: each method returns a changed copy. */
public final class SubscriptionOptions {
  final Parameters body;

  private SubscriptionOptions(Parameters body) {
    this.body = body;
  }

  /** Selects the namespaces that match a pattern, or all namespaces if there is no pattern. */
  public static SubscriptionOptions matching(String... patterns) {
    return new SubscriptionOptions(
        patterns.length == 0
            ? Parameters.NONE
            : Parameters.NONE.with("namespace", List.of(patterns)));
  }

  /** Starts at a cursor, an event's id, {@code "beginning"} or {@code "end"}. */
  public SubscriptionOptions from(String start) {
    return new SubscriptionOptions(body.with("from", start));
  }

  /** Selects the events with this attribute. */
  public SubscriptionOptions attribute(String key, String value) {
    return new SubscriptionOptions(body.withAttribute(key, value));
  }

  /** Selects the events whose attribute has one of these values. */
  public SubscriptionOptions anyAttribute(String key, String... values) {
    return new SubscriptionOptions(body.withAnyAttribute(key, values));
  }

  /**
   * Gives events with equal keys to one worker at a time. The key is {@code none}, {@code
   * namespace}, a number of its components, or {@code attribute:NAME}.
   */
  public SubscriptionOptions groupKey(String key) {
    return new SubscriptionOptions(body.with("group_key", key));
  }

  /** Sets the options that can also be changed later. */
  public SubscriptionOptions delivery(DeliveryOptions delivery) {
    var all = new LinkedHashMap<>(body.values());
    all.putAll(delivery.body.values());
    return new SubscriptionOptions(new Parameters(all));
  }
}
