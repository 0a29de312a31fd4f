package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URI;
import java.net.http.HttpRequest;

/** An HTTP request for any node. {@code key} is its idempotency key, or null. */
record Request(String method, String target, String contentType, byte[] body, String key) {
  Request {
    // HttpClient would send other characters as '?', which would make different keys equal.
    if (key != null && !fitsHeader(key)) {
      throw new IllegalArgumentException("a key must be printable ASCII: encode or hash it");
    }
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

  /** Returns the URI and the headers. The token, the cluster and the last id may be null. */
  HttpRequest.Builder head(String node, String token, String cluster, String lastId) {
    var head = HttpRequest.newBuilder(URI.create(node + target));
    if (contentType != null) {
      head.header("Content-Type", contentType);
    }
    if (key != null) {
      head.header("Idempotency-Key", '"' + key.replace("\\", "\\\\").replace("\"", "\\\"") + '"');
    }
    if (token != null) {
      head.header("Authorization", "Bearer " + token);
    }
    if (cluster != null) {
      head.header("If-Weir-Cluster", cluster);
    }
    if (lastId != null && method.equals("POST")) {
      head.header("Weir-Last-Id", lastId);
    }
    return head;
  }
}
