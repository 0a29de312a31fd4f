package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;

/**
 * An HTTP request. {@code key} is its idempotency key. {@code tag} and the uuid of the expected
 * {@code node} belong to one attempt. All three may be null.
 */
record Request(
    String method,
    String target,
    String contentType,
    byte[] body,
    String key,
    String tag,
    String node) {
  Request {
    if (key != null && !fitsHeader(key)) {
      throw new IllegalArgumentException("a key must be printable ASCII: encode or hash it");
    }
  }

  Request(String method, String target, String contentType, byte[] body, String key) {
    this(method, target, contentType, body, key, null, null);
  }

  static Request get(String target) {
    return new Request("GET", target, null, new byte[0], null);
  }

  static Request postLines(String target, byte[] lines, String key) {
    return new Request("POST", target, "application/x-ndjson", lines, key);
  }

  static Request toSubscription(String method, String name, String suffix, Parameters body) {
    return new Request(
        method,
        "/subscriptions/" + Parameters.escape(name) + suffix,
        "application/json",
        Json.encode(body.values()).getBytes(UTF_8),
        null);
  }

  static boolean fitsHeader(String text) {
    return text.chars().allMatch(c -> c >= ' ' && c <= '~');
  }

  /** {@code repeat} is the value of that parameter, or null. */
  Request tagged(String newTag, String expected, String repeat) {
    String separator = target.contains("?") ? "&" : "?";
    String suffix = repeat == null ? "" : separator + "repeat=" + Parameters.escape(repeat);
    return new Request(method, target + suffix, contentType, body, key, newTag, expected);
  }

  /** Returns whether the node holds the answer back until it has certain events. */
  boolean waitsForCursor() {
    return target.contains("wait-for=");
  }

  /** Returns the bytes before the body. The token, the cluster and the last id may be null. */
  byte[] head(String prefix, String host, String token, String cluster, String lastId) {
    var head = new StringBuilder(method + " " + prefix + target + " HTTP/1.1\r\n");
    addHeader(head, "Host", host);
    addHeader(head, "User-Agent", "weir-java");
    addHeader(head, "Content-Length", method.equals("GET") ? null : body.length);
    addHeader(head, "Content-Type", contentType);
    if (key != null) {
      addHeader(
          head, "Idempotency-Key", '"' + key.replace("\\", "\\\\").replace("\"", "\\\"") + '"');
    }
    addHeader(head, "Authorization", token == null ? null : "Bearer " + token);
    addHeader(head, "If-Weir-Cluster", cluster);
    addHeader(head, "Weir-Last-Id", followsWrites() ? lastId : null);
    addHeader(head, "Weir-Tag", tag);
    addHeader(head, "If-Weir-Node", node);
    return head.append("\r\n").toString().getBytes(UTF_8);
  }

  private boolean followsWrites() {
    return method.equals("POST")
        || (method.equals("GET") && (target.startsWith("/events") || target.startsWith("/timers")));
  }

  private static void addHeader(StringBuilder head, String name, Object value) {
    if (value != null) {
      head.append(name).append(": ").append(value).append("\r\n");
    }
  }
}
