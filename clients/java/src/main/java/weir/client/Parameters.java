package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import java.net.URLEncoder;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.StringJoiner;

/** The immutable parameters of a request, for its query or its body. */
record Parameters(Map<String, Object> values) {
  static final Parameters NONE = new Parameters(Map.of());
  private static final long NANOS_BELOW_MILLI = 999_999;

  /** Returns a copy with this parameter. A list repeats it, and {@code true} is a flag. */
  Parameters with(String name, Object value) {
    var copy = new LinkedHashMap<>(values);
    copy.put(
        name,
        value instanceof Duration time ? time.toMillis() + "ms" : requireNonNull(value, name));
    return new Parameters(copy);
  }

  Parameters withAll(Parameters others) {
    var copy = new LinkedHashMap<>(values);
    copy.putAll(others.values);
    return new Parameters(copy);
  }

  /** Makes timers of the events. Both forms round up, so that no timer fires early. */
  Parameters withDelay(Duration delay) {
    return without("at").with("delay", delay.plusNanos(NANOS_BELOW_MILLI));
  }

  Parameters withTime(Instant time) {
    Instant due = time.plusNanos(NANOS_BELOW_MILLI).truncatedTo(ChronoUnit.MILLIS);
    return without("delay").with("at", due.toString());
  }

  /** Uses the form in which a node describes the rate, so that the two can be compared. */
  Parameters withRate(int jobs, Duration period) {
    long millis = period.toMillis();
    long[] units = {86_400_000, 3_600_000, 60_000, 1000};
    for (int i = 0; i < units.length; i++) {
      if (millis % units[i] == 0) {
        return with("rate", jobs + "/" + millis / units[i] + "dhms".charAt(i));
      }
    }
    return with("rate", jobs + "/" + millis + "ms");
  }

  Parameters withStart(String start) {
    if (!start.isEmpty() && Character.isDigit(start.charAt(0))) {
      throw new IllegalArgumentException(
          "from does not take an id, which would miss events that arrive late: "
              + "continue from an event's cursor, or use fromId for a range of ids");
    }
    return with("from", start);
  }

  Parameters withAttribute(String key, String value) {
    return withCondition("attr", key, value);
  }

  Parameters withAnyAttribute(String key, String... values) {
    if (values.length == 0) { // the node would not hear of the condition, and deliver all events
      throw new IllegalArgumentException("anyAttribute needs at least one value for " + key);
    }
    Parameters all = this;
    for (String value : values) {
      all = all.withCondition("attr-any", key, value);
    }
    return all;
  }

  /** Returns a warning if the selection demands several values of one attribute at once. */
  Optional<String> findContradiction() {
    var first = new HashMap<String, Object>();
    for (Object condition : (List<?>) values.getOrDefault("attr", List.of())) {
      String key = condition.toString().split("=", 2)[0];
      if (!first.computeIfAbsent(key, absent -> condition).equals(condition)) {
        return Optional.of(
            "an event must have all the given values of the attribute "
                + key
                + ": for any of them, use anyAttribute");
      }
    }
    return Optional.empty();
  }

  private Parameters withCondition(String name, String key, String value) {
    if (key.contains("=")) {
      throw new IllegalArgumentException("the key of an attribute must not contain '='");
    }
    if (value == null) { // without the condition, the node would deliver all events
      throw new IllegalArgumentException("null cannot select events: give " + key + " a value");
    }
    var all = new ArrayList<Object>((List<?>) values.getOrDefault(name, List.of()));
    all.add(key + "=" + value);
    return with(name, all);
  }

  Parameters without(String... names) {
    var copy = new LinkedHashMap<>(values);
    Arrays.stream(names).forEach(copy::remove);
    return new Parameters(copy);
  }

  boolean hasAny(String... names) {
    return Arrays.stream(names).anyMatch(values::containsKey);
  }

  long number(String name, long fallback) {
    return values.get(name) instanceof Number number ? number.longValue() : fallback;
  }

  String toQuery() {
    var query = new StringJoiner("&", "?", "").setEmptyValue("");
    values.forEach(
        (name, value) -> {
          for (Object each : value instanceof List<?> list ? list : List.of(value)) {
            query.add(each.equals(true) ? name : name + "=" + escape(each.toString()));
          }
        });
    return query.toString();
  }

  static String escape(String text) {
    if (!UTF_8.newEncoder().canEncode(text)) { // URLEncoder would turn it into another name
      throw new IllegalArgumentException("a name must not contain an unpaired surrogate");
    }
    return URLEncoder.encode(text, UTF_8).replace("+", "%20");
  }
}
