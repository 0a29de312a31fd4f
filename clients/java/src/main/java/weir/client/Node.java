package weir.client;

import java.net.URI;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import javax.net.ssl.SSLContext;

/** A client's state for one node: the places of its pool, idle connections, and its silence. */
final class Node {
  /** Well below the time after which a node closes an idle connection. */
  private static final long IDLE_MILLIS_MAX = 30_000;

  private static final long NOT_SILENT = Long.MAX_VALUE;

  final URI uri;
  final SSLContext tls; // null for the JVM's default
  final AtomicReference<Target> target = new AtomicReference<>(); // null before a plain produce
  private final int places;
  private final Deque<Connection> idle = new ArrayDeque<>(); // the newest is first
  private final Set<CompletableFuture<Void>> waiting = new LinkedHashSet<>();
  private final AtomicLong silentSince = new AtomicLong(NOT_SILENT);
  private int taken;
  private boolean closed;

  Node(String url, SSLContext tls, int places) {
    uri = URI.create(URI.create(url).toASCIIString());
    this.tls = tls;
    this.places = places;
  }

  /** Returns a ticket that completes when it has a place. It must be given to {@link #release}. */
  synchronized CompletableFuture<Void> requestPlace() {
    var ticket = new CompletableFuture<Void>();
    if (taken < places) {
      taken++;
      ticket.complete(null);
    } else {
      waiting.add(ticket);
    }
    return ticket;
  }

  /** Ends the ticket's wait, or passes its place on. */
  synchronized void release(CompletableFuture<Void> ticket) {
    if (waiting.remove(ticket)) {
      return;
    }
    if (waiting.isEmpty()) {
      taken--;
    } else {
      var oldest = waiting.iterator().next();
      waiting.remove(oldest);
      oldest.complete(null);
    }
  }

  /** Returns a connection that the node has not closed, or null. */
  Connection takeIdle() {
    while (true) {
      Connection connection = pollIdle();
      if (connection == null || connection.isQuiet()) {
        return connection;
      }
      connection.close();
    }
  }

  synchronized void keepIdle(Connection connection) {
    if (closed || idle.size() == places) {
      connection.close();
    } else {
      connection.idleSinceMillis = Cluster.nowMillis();
      idle.addFirst(connection);
    }
  }

  /** Begins the node's silence, unless an earlier request has. */
  void expectAnswer() {
    silentSince.compareAndSet(NOT_SILENT, Cluster.nowMillis());
  }

  void noteProgress() {
    silentSince.set(NOT_SILENT);
  }

  /** Ends a silence that has lasted for this long, and returns true to one thread. */
  boolean endSilenceOf(long millis) {
    long since = silentSince.get();
    return since <= Cluster.nowMillis() - millis && silentSince.compareAndSet(since, NOT_SILENT);
  }

  synchronized void leave() {
    noteProgress();
    idle.forEach(Connection::close);
    idle.clear();
  }

  synchronized void close() {
    closed = true;
    leave();
  }

  @Override
  public String toString() {
    return uri.toString();
  }

  private synchronized Connection pollIdle() {
    long oldest = Cluster.nowMillis() - IDLE_MILLIS_MAX;
    while (!idle.isEmpty() && idle.getLast().idleSinceMillis < oldest) {
      idle.removeLast().close();
    }
    return idle.pollFirst();
  }
}
