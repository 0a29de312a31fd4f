package weir.client;

import static java.lang.System.Logger.Level.WARNING;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.security.cert.CertificateException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.concurrent.ThreadLocalRandom;

/** The attempts at one request: chooses the node, and decides whether to send the request again. */
final class Attempts {
  static final long FOREVER = Long.MAX_VALUE / 4;
  private static final long SILENCE_MILLIS_MAX = 10_000;
  private static final long PAUSE_MILLIS_MAX = 1000;
  private static final long STOP_SILENCE_MILLIS = 5000;
  private static final long STOP_RETRY_MILLIS = 2000;

  /** After these errors nothing is stored, and another node or a later attempt may succeed. */
  private static final Set<String> REFUSALS =
      Set.of(
          "no_leader", "busy", "shutting_down", "not_member", "disk_full", "slow", "wrong_cluster");

  private final Cluster cluster;
  private final long timeoutMillis;
  private final long waitMillis;
  private final Cancellation cancellation;
  private final Map<String, Exception> failures = new LinkedHashMap<>();
  private long deadline;
  private long count;
  private boolean repeatable = true;
  private boolean inDoubt;

  private interface Decoder<T> {
    T decode(Exchange answer) throws IOException;
  }

  /** The node may stay silent for {@code waitMillis} on purpose. */
  Attempts(Cluster cluster, long timeoutMillis, long waitMillis, Cancellation cancellation) {
    this.cluster = cluster;
    this.timeoutMillis = timeoutMillis;
    this.waitMillis = waitMillis;
    this.cancellation = cancellation;
    reset();
  }

  /** A stopping worker waits for a slow node, but not for an outage. */
  static Attempts whileStopping(Cluster cluster) {
    var attempts = new Attempts(cluster, 2 * STOP_SILENCE_MILLIS, 0, new Cancellation());
    attempts.deadline = Cluster.nowMillis() + STOP_RETRY_MILLIS;
    return attempts;
  }

  static long silenceMillis(long timeoutMillis) {
    return Math.min(SILENCE_MILLIS_MAX, timeoutMillis / 2);
  }

  /** Starts the timeout again. */
  void reset() {
    deadline = Cluster.nowMillis() + waitMillis + timeoutMillis;
    failures.clear();
    count = 0;
  }

  /** Returns whether an attempt without an answer may have had its effect. */
  boolean isInDoubt() {
    return inDoubt;
  }

  /** Returns a successful answer, which the caller reads and closes. */
  Exchange open(Request request) {
    return send(request, answer -> answer);
  }

  ObjectNode call(Request request) {
    return send(request, answer -> Json.parse(answer.document()));
  }

  /** Sends a write, which only a key makes safe to repeat. The advice is for a keyless write. */
  ObjectNode write(Request request, String advice) {
    repeatable = request.key() != null;
    try {
      return send(request, Attempts::receipt);
    } catch (RuntimeException e) {
      // An earlier attempt may still be stored, unless the version is already too high for it.
      if (!inDoubt
          || (e instanceof VersionConflictException conflict && conflict.isExpectationTooLow())) {
        throw e;
      }
      String remedy = repeatable ? "try again with the key " + request.key() : advice;
      throw new UnknownOutcomeException(
          "the write may have been stored: " + e.getMessage() + "; " + remedy, request.key(), e);
    }
  }

  /** Decodes the answer to a write, so that another service's JSON is not a success. */
  private static ObjectNode receipt(Exchange answer) throws IOException {
    ObjectNode fields = Json.parse(answer.document());
    if (!fields.path("id").isTextual() && !fields.path("cursor").isTextual()) {
      throw new IOException("the answer is not from weir: check the URL or proxy");
    }
    return fields;
  }

  /** Moves on to the next node, after a pause if all have failed; or throws if it must give up. */
  void failed(String node, Exception error) {
    cancellation.check();
    if (failures.put(node, error) == null) {
      Cluster.LOG.log(WARNING, node + " has failed: " + error.getMessage());
    }
    cluster.leave(node);
    int nodes = cluster.nodes.size();
    long left = deadline - Cluster.nowMillis();
    boolean hopeless = failures.values().stream().filter(Attempts::isPermanent).count() == nodes;
    if (left <= 0 || hopeless || (inDoubt && !repeatable)) {
      var message = new StringJoiner("; ", "no node has served the request (", ")");
      failures.forEach((url, failure) -> message.add(url + ": " + failure.getMessage()));
      throw new UnavailableException(message.toString(), error);
    }
    if (++count % nodes == 0) {
      long pause = Math.min(PAUSE_MILLIS_MAX, 25L << Math.min(count / nodes, 10));
      cancellation.sleep(Math.min(left, ThreadLocalRandom.current().nextLong(pause / 2, pause)));
    }
  }

  private static boolean isPermanent(Throwable error) {
    return error instanceof CertificateException
        || error instanceof Identity.WrongClusterException
        || (error instanceof WeirException refusal && refusal.status() == 421)
        || (error != null && isPermanent(error.getCause()));
  }

  private <T> T send(Request request, Decoder<T> decoder) {
    int lastDenial = 0;
    while (true) {
      String node = cluster.current();
      Tokens.Token token = cluster.tokens.get();
      boolean old = cluster.identity.isOld(node);
      try {
        if (old) {
          compareStatus(node, token);
        }
        return attempt(node, request, token, old ? null : cluster.identity.uuid(), decoder);
      } catch (IOException e) {
        failed(node, e);
      } catch (WeirException e) {
        if (e.status() == 401) {
          cluster.tokens.discard(token);
        }
        // A token that expires during a request gets 403, and only the repeat gets 401.
        if (e.status() != lastDenial && (e.status() == 401 || (e.status() == 403 && repeatable))) {
          lastDenial = e.status();
          continue;
        }
        if (e.status() == 501 && !old && cluster.identity.isOld(node)) {
          continue;
        }
        if (!REFUSALS.contains(e.type())) {
          if (e.status() < 500 || e.status() == 501) {
            throw e;
          }
          inDoubt = true;
        }
        failed(node, e);
      }
      lastDenial = 0; // the new token may expire during an outage
    }
  }

  private <T> T attempt(
      String node, Request request, Tokens.Token token, String uuid, Decoder<T> decoder)
      throws IOException {
    // Without a second attempt, there is nothing to save time for.
    Exchange exchange = newExchange(node, waitMillis + (repeatable ? silence() : timeoutMillis));
    try {
      exchange.start(cluster.http(), request, token.secret, uuid, cluster.identity.lastId());
      cluster.identity.noteHead(exchange);
      if (exchange.status() >= 300) {
        throw WeirException.of(exchange.status(), exchange.document());
      }
      if (cluster.identity.uuid() == null && cluster.identity.isOld(node)) {
        learnCluster(node, token);
        cancellation.watch(exchange);
      }
      return decoder.decode(exchange);
    } catch (IOException | RuntimeException e) {
      inDoubt |= !exchange.withdraw() && !(e instanceof WeirException);
      exchange.close();
      throw e;
    }
  }

  private void learnCluster(String node, Tokens.Token token) {
    try {
      compareStatus(node, token);
    } catch (IOException ignored) {
      // The request has succeeded, and the next request asks again.
    }
  }

  private void compareStatus(String node, Tokens.Token token) throws IOException {
    try (Exchange exchange = newExchange(node, silence())) {
      exchange.start(cluster.http(), Request.get("/status"), token.secret, null, null);
      cluster.identity.noteStatus(exchange);
    }
  }

  private long silence() {
    return silenceMillis(Math.min(timeoutMillis, cluster.timeoutMillis));
  }

  private Exchange newExchange(String node, long silenceMillis) {
    return cancellation.watch(new Exchange(node, silenceMillis));
  }
}
