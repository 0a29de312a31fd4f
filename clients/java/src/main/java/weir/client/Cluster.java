package weir.client;

import static java.lang.System.Logger.Level.WARNING;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.net.http.HttpClient;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;

/** The state that a client's calls share. All requests go to the current node until it fails. */
final class Cluster {
  static final System.Logger LOG = System.getLogger("weir.client");
  private static final int WARNINGS_REMEMBERED = 1000;
  private static final long PROBE_MILLIS = 2000;
  private static final long SEARCH_PAUSE_MILLIS = 5000;

  final List<String> nodes;
  final Tokens tokens;
  final Identity identity;
  final long timeoutMillis;
  final Set<EventReader> readers = ConcurrentHashMap.newKeySet();
  final Set<Worker> workers = ConcurrentHashMap.newKeySet();
  private final Set<String> warnings = ConcurrentHashMap.newKeySet();
  private final AtomicReference<String> current;
  private volatile HttpClient http;
  private volatile boolean closing;
  private volatile long nextSearchMillis = nowMillis();

  Cluster(
      HttpClient http, List<String> nodes, Tokens tokens, Identity identity, long timeoutMillis) {
    this.http = http;
    this.nodes = nodes;
    this.tokens = tokens;
    this.identity = identity;
    this.timeoutMillis = timeoutMillis;
    current = new AtomicReference<>(nodes.get(0));
  }

  static long nowMillis() {
    return System.nanoTime() / 1_000_000;
  }

  HttpClient http() {
    HttpClient open = http;
    if (open == null) {
      throw new IllegalStateException("the client is closed");
    }
    return open;
  }

  String current() {
    return current.get();
  }

  void leave(String node) {
    current.compareAndSet(node, nodes.get((nodes.indexOf(node) + 1) % nodes.size()));
  }

  /**
   * Changes to a node that reaches more members than a node that is cut off has said. That node
   * must know the subscription, unless it is null.
   */
  boolean findBetterNode(JsonNode reach, String subscription, Cancellation cancellation) {
    if (!reach.isInt() || nodes.size() == 1 || nowMillis() < nextSearchMillis) {
      return false;
    }
    Request request = Request.get("/readyz?read&reach=" + (reach.asInt() + 1));
    for (String node : nodes) {
      if (probe(node, request, null, cancellation)
          && (subscription == null || knows(node, subscription, cancellation))) {
        current.set(node);
        return true;
      }
    }
    nextSearchMillis = nowMillis() + SEARCH_PAUSE_MILLIS;
    return false;
  }

  private boolean knows(String node, String subscription, Cancellation cancellation) {
    Request request = Request.get("/subscriptions/" + Parameters.escape(subscription));
    return probe(node, request, tokens.get().secret, cancellation);
  }

  private boolean probe(String node, Request request, String token, Cancellation cancellation) {
    try (Exchange exchange = cancellation.watch(new Exchange(node, PROBE_MILLIS))) {
      exchange.start(http(), request, token, identity.uuid(), null);
      return exchange.status() == 200;
    } catch (IOException e) {
      cancellation.check();
      return false;
    }
  }

  /** Sends a request that is safe to repeat. */
  ObjectNode call(Request request) {
    return attempts(timeoutMillis).call(request);
  }

  Attempts attempts(long millis) {
    return new Attempts(this, millis, 0, new Cancellation());
  }

  void warnOnce(String warning) {
    if (warnings.size() >= WARNINGS_REMEMBERED) {
      warnings.clear();
    }
    if (warnings.add(warning)) {
      LOG.log(WARNING, warning);
    }
  }

  /** Unregisters a worker that has ended. */
  void release(Worker worker) {
    workers.remove(worker);
    finishClosing();
  }

  void close() {
    closing = true;
    workers.forEach(Worker::stop);
    workers.forEach(Worker::close);
    finishClosing();
  }

  boolean isClosing() {
    return closing;
  }

  /** If a handler closes the client, its worker still needs it to settle the jobs. */
  private void finishClosing() {
    if (closing && workers.isEmpty()) {
      readers.forEach(EventReader::close);
      http = null; // in Java 17, only the garbage collector can close an HttpClient
    }
  }
}
