package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CancellationException;

/**
 * A reader's search for a better node, which runs beside its reading. Each address has its own
 * probe, so a silent one delays neither the reader nor the others.
 */
final class Search {
  private static final long PROBE_MILLIS_MIN = 2000;
  private static final long PAUSE_MILLIS = 5000;
  private static final long POLL_MILLIS = 1000;

  private final Cluster cluster;
  private final String subscription;
  private final Cancellation cancellation;
  private final Map<Node, Thread> probes = new HashMap<>();
  private Node found;
  private long nextRoundMillis;

  /** The better node must know the subscription, unless it is null. */
  Search(Cluster cluster, String subscription, Cancellation cancellation) {
    this.cluster = cluster;
    this.subscription = subscription;
    this.cancellation = cancellation;
  }

  /**
   * Changes to a node that was found to reach more members, or else searches on. The reach is from
   * the node's last answer, and missing unless it is cut off. This never waits for a node.
   */
  synchronized boolean changeNode(JsonNode reach) {
    if (!reach.isInt() || cluster.nodes.size() == 1 || cancellation.isCancelled()) {
      stop();
    } else if (found != null) {
      cluster.changeTo(found);
      stop();
      return true;
    } else if (probes.isEmpty() || Cluster.nowMillis() >= nextRoundMillis) {
      nextRoundMillis = Cluster.nowMillis() + PAUSE_MILLIS;
      for (Node node : cluster.nodes) {
        if (!probes.containsKey(node) || !probes.get(node).isAlive()) {
          probes.put(node, Threads.daemon("weir-search", () -> probe(node, reach.asInt())));
          probes.get(node).start();
        }
      }
    }
    return false;
  }

  /** Shortens a worker's poll during a search, because it changes nodes only between polls. */
  synchronized long limitWait(long millis) {
    return probes.isEmpty() ? millis : Math.min(millis, POLL_MILLIS);
  }

  synchronized void stop() {
    probes.values().forEach(Thread::interrupt);
    probes.clear();
    found = null;
  }

  private void probe(Node node, int reach) {
    try {
      if (accepts(node, "/readyz?read&reach=" + (reach + 1), null)
          && (subscription == null || knowsSubscription(node))) {
        report(node);
      }
    } catch (IOException | CancellationException ignored) {
      // The next round asks again, unless the search is over.
    }
  }

  private synchronized void report(Node node) {
    if (found == null && probes.get(node) == Thread.currentThread()) {
      found = node;
    }
  }

  private boolean knowsSubscription(Node node) throws IOException {
    Tokens.Token token = cluster.tokens.peek();
    return token != null
        && accepts(node, "/subscriptions/" + Parameters.escape(subscription), token.secret);
  }

  private boolean accepts(Node node, String target, String token) throws IOException {
    long millis = Math.max(PROBE_MILLIS_MIN, Attempts.silenceMillis(cluster.timeoutMillis));
    try (var exchange = new Exchange(node, new Exchange.Limits(millis, millis, millis))) {
      exchange.start(Request.get(target), token, cluster.identity.uuid(), null);
      return exchange.status() == 200;
    }
  }
}
