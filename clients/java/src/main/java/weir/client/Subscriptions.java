package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.List;

/** Creates and changes durable subscriptions. */
final class Subscriptions {
  private static final List<String> COUNTS = List.of("attempts", "concurrency");
  private static final List<String> DURATIONS =
      List.of("ack_wait", "retry_delay", "retry_delay_max");

  /** A subscription may be deleted between the requests of an update. */
  private static final int UPDATE_TRIES = 5;

  private final Cluster cluster;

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
    applyRate(name, options, present, false);
  }

  /** Even a PUT that succeeds does not compare the settings that a PATCH has changed. */
  void createOrUpdate(String name, Parameters options) {
    for (int tries = 1; ; tries++) {
      try {
        JsonNode present = putDespiteSettings(name, options);
        Parameters changes = changes(options, settings(present));
        if (!changes.values().isEmpty()) {
          change(name, changes);
        }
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
  }

  JsonNode show(String name) {
    return cluster.call(Request.get("/subscriptions/" + Parameters.escape(name)));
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

  private JsonNode put(String name, Parameters options) {
    return cluster.call(Request.toSubscription("PUT", name, "", options.without("rate")));
  }

  /** With the present settings and no delays, only the fixed options can still conflict. */
  private JsonNode putDespiteSettings(String name, Parameters options) {
    try {
      return put(name, options);
    } catch (ConflictException e) {
      if (!e.type().equals("exists")) {
        throw e;
      }
      Parameters same = options.withAll(settings(show(name)));
      return put(name, same.without("retry_delay", "retry_delay_max"));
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
    return changes;
  }
}
