package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import java.net.URLEncoder;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/** The immutable parameters of a request, for its query or its body. */
record Parameters(Map<String, Object> values) {
  static final Parameters NONE = new Parameters(Map.of());

  /** Returns a copy with this parameter. A list repeats it, and {@code true} is a flag. */
  Parameters with(String name, Object value) {
    var copy = new LinkedHashMap<>(values);
    copy.put(
        name,
        value instanceof Duration time ? time.toMillis() + "ms" : requireNonNull(value, name));
    return new Parameters(copy);
  }

  Parameters withAttribute(String key, String value) {
    if (key.contains("=")) {
      throw new IllegalArgumentException("the key of an attribute must not contain '='");
    }
    var all = new ArrayList<Object>((List<?>) values.getOrDefault("attr", List.of()));
    all.add(key + "=" + requireNonNull(value));
    return with("attr", all);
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
