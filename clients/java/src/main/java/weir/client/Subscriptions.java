package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** Creates and changes durable subscriptions, and remembers the retry delays that were given. */
final class Subscriptions {
  private static final List<String> COUNTS = List.of("attempts", "concurrency");
  private static final List<String> DURATIONS =
      List.of("ack_wait", "retry_delay", "retry_delay_max");

  /** A subscription may be deleted between the requests of an update. */
  private static final int UPDATE_TRIES = 5;

  private final Cluster cluster;
  private final Map<String, Backoff> backoffs = new ConcurrentHashMap<>();

  Subscriptions(Cluster cluster) {
    this.cluster = cluster;
  }

  void create(String name, Parameters options) {
    JsonNode present;
    try {
      present = put(name, options);
    } catch (ConflictException e) {
      String remedy =
          "; to change attempts, ack wait, concurrency or retry delays, pass update(true)";
      throw e.type().equals("exists")
          ? new ConflictException(e.problem.put("detail", e.getMessage() + remedy))
          : e;
    }
    remember(name, options);
    applyRate(name, options, present, false);
  }

  /** A PUT compares neither what a PATCH has set, nor the delays if one side has none. */
  void createOrUpdate(String name, Parameters options) {
    for (int tries = 1; ; tries++) {
      try {
        JsonNode present = putDespiteSettings(name, options);
        Parameters changes = changes(options, settings(present));
        if (!changes.values().isEmpty()) {
          change(name, changes);
        }
        remember(name, options);
        applyRate(name, options, present, true);
        return;
      } catch (NotFoundException e) {
        if (tries == UPDATE_TRIES) {
          throw e;
        }
      }
    }
  }

  void change(String name, Parameters changes) {
    cluster.call(Request.toSubscription("PATCH", name, "", changes));
    remember(name, changes);
  }

  JsonNode show(String name) {
    return cluster.call(Request.get("/subscriptions/" + Parameters.escape(name)));
  }

  Backoff backoff(String name) {
    return backoffs.getOrDefault(name, Backoff.DEFAULT);
  }

  /** A definition has no rate, so the rate takes a request of its own. */
  private void applyRate(String name, Parameters options, JsonNode subscription, boolean replaces) {
    Object wanted = options.values().get("rate");
    String present = subscription.path("rate").textValue();
    if (wanted == null || wanted.equals(present)) {
      return;
    }
    if (present == null || replaces) {
      change(name, Parameters.NONE.with("rate", wanted));
    } else {
      cluster.warnOnce(
          "the subscription %s keeps its rate of %s: to change that to %s, pass update(true)"
              .formatted(name, present, wanted));
    }
  }

  private void remember(String name, Parameters options) {
    if (options.hasAny("retry_delay", "retry_delay_max")) {
      backoffs.merge(name, Backoff.DEFAULT.with(options), (old, ignored) -> old.with(options));
    }
  }

  private JsonNode put(String name, Parameters options) {
    boolean hasDelay = options.millis("retry_delay", 0) != 0; // the nodes' default is none
    Parameters body = hasDelay ? options : options.without("retry_delay", "retry_delay_max");
    return cluster.call(Request.toSubscription("PUT", name, "", body.without("rate")));
  }

  /** With the present settings, only the options that cannot be changed can still conflict. */
  private JsonNode putDespiteSettings(String name, Parameters options) {
    try {
      return put(name, options);
    } catch (ConflictException e) {
      if (!e.type().equals("exists")) {
        throw e;
      }
      return put(name, options.withAll(settings(show(name))));
    }
  }

  private static Parameters settings(JsonNode subscription) {
    Parameters all = Parameters.NONE;
    for (String name : COUNTS) {
      all = all.with(name, subscription.path(name).asInt());
    }
    for (String name : DURATIONS) {
      all = all.with(name, Duration.ofMillis(subscription.path(name + "_ms").asLong()));
    }
    return all;
  }

  private static Parameters changes(Parameters given, Parameters present) {
    Parameters changes = Parameters.NONE;
    for (var setting : present.values().entrySet()) {
      Object value = given.values().get(setting.getKey());
      if (value != null && !value.equals(setting.getValue())) {
        changes = changes.with(setting.getKey(), value);
      }
    }
    boolean hasDelay = present.withAll(changes).millis("retry_delay", 0) != 0;
    return hasDelay ? changes : changes.without("retry_delay_max");
  }
}
