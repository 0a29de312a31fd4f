package weir.client;

import static java.lang.System.Logger.Level.WARNING;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;

/** The state that a client's calls share. All requests go to the current node until it fails. */
final class Cluster {
  static final System.Logger LOG = System.getLogger("weir.client");
  private static final int WARNINGS_REMEMBERED = 1000;

  final List<Node> nodes;
  final Tokens tokens;
  final Identity identity;
  final long timeoutMillis;
  final int places;
  final Threads threads;
  final Sharing sharing = new Sharing(this);
  final Lanes lanes = new Lanes();
  final Futures futures = new Futures(this);
  final Subscriptions subscriptions = new Subscriptions(this);
  final Set<EventReader> readers = ConcurrentHashMap.newKeySet();
  final Set<Worker> workers = ConcurrentHashMap.newKeySet();
  private final Set<String> warnings = ConcurrentHashMap.newKeySet();
  private final AtomicReference<Node> current;
  private volatile boolean closed;
  private volatile boolean closing;

  Cluster(List<Node> nodes, Tokens tokens, Identity identity, long timeoutMillis, int places) {
    this.nodes = nodes;
    this.tokens = tokens;
    this.identity = identity;
    this.timeoutMillis = timeoutMillis;
    this.places = places;
    threads = new Threads(places);
    current = new AtomicReference<>(nodes.get(0));
  }

  static long nowMillis() {
    return System.nanoTime() / 1_000_000;
  }

  static IllegalStateException closedError() {
    return new IllegalStateException("the client is closed");
  }

  void checkOpen() {
    if (closed) {
      throw closedError();
    }
  }

  /** Callers that are interrupted early never see a timeout, so a silence counts across calls. */
  Node current() {
    Node node = current.get();
    long limit = Attempts.silenceMillis(timeoutMillis);
    if (node.endSilenceOf(limit)) {
      LOG.log(WARNING, node + " has failed: silent for " + limit + " ms");
      leave(node);
    }
    return current.get();
  }

  void leave(Node node) {
    change(node, after(node));
  }

  Node after(Node node) {
    return nodes.get((nodes.indexOf(node) + 1) % nodes.size());
  }

  void changeTo(Node node) {
    change(current.get(), node);
  }

  private void change(Node from, Node to) {
    if (current.compareAndSet(from, to)) {
      from.leave();
      to.noteProgress(); // a late request may have begun a silence after the node was left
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
      futures.close();
      closed = true;
      sharing.close();
      tokens.close();
      threads.close();
      nodes.forEach(Node::close);
    }
  }
}
