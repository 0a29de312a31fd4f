package weir.client;

import java.io.IOException;
import java.time.Duration;
import java.util.Iterator;
import java.util.NoSuchElementException;
import java.util.Optional;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.concurrent.CancellationException;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/**
 * A lazy read, which resumes at any node without a gap or a repeat.
 *
 * <p>One thread iterates over it, and gets its exceptions and the calls of its listeners. Any
 * thread may close it, which ends a tail normally, and another unfinished read with a {@link
 * CancellationException}. A second loop continues the first.
 */
public final class EventReader implements Iterable<Event>, AutoCloseable {
  private final Cluster cluster;
  private final ReadOptions options;
  private final Cancellation cancellation = new Cancellation();
  private final Attempts attempts;
  private final Search search;

  /** A number tells a node exactly what was read, so it is a better start than a cursor. */
  private final boolean resumesByNumber;

  /** Replaces the warning that plain events were skipped. */
  Runnable onPlain;

  private Parameters query;
  private Exchange exchange;
  private Lines lines;
  private Line pending;
  private String cursor;
  private long left;
  private long lastNumber;
  private Removal lastRemoval;
  private RuntimeException failure;
  private boolean advanced = true;
  private boolean marksLag;
  private boolean caughtUp;

  EventReader(Cluster cluster, ReadOptions options) {
    this.cluster = cluster;
    this.options = options;
    search = new Search(cluster, null, cancellation);
    query = options.query.with("cursors", true);
    left = query.number("limit", Long.MAX_VALUE);
    query.findContradiction().ifPresent(cluster::warnOnce);
    resumesByNumber =
        query.hasAny("from-number") && !query.hasAny("latest", "attr", "attr-any", "parent");
    if (query.values().get("from") instanceof String start && start.startsWith("c")) {
      cursor = start;
    }
    if (query.hasAny("follow")) { // heartbeats tell a quiet node from a dead node
      long heartbeat = Math.max(Attempts.silenceMillis(cluster.timeoutMillis) / 4, 100);
      query = query.with("heartbeat", Duration.ofMillis(heartbeat));
      attempts = new Attempts(cluster, Attempts.FOREVER, heartbeat, cancellation);
    } else {
      if (query.hasAny("last")) { // a resumed read must not go on to newer events
        left = Math.min(left, query.number("last", 0));
        query = query.with("limit", left);
      }
      attempts = new Attempts(cluster, cluster.timeoutMillis, 0, cancellation);
    }
  }

  /** Returns the position after the events returned so far, for {@link ReadOptions#from}. */
  public Optional<String> cursor() {
    return Optional.ofNullable(cursor);
  }

  @Override
  public Iterator<Event> iterator() {
    return new Iterator<>() {
      @Override
      public boolean hasNext() {
        return await();
      }

      @Override
      public Event next() {
        if (!await()) {
          throw new NoSuchElementException();
        }
        return take();
      }
    };
  }

  /** Returns the remaining events as a sequential stream. Closing it closes this reader. */
  public Stream<Event> stream() {
    return StreamSupport.stream(spliterator(), false).onClose(this::close);
  }

  @Override
  public Spliterator<Event> spliterator() {
    return Spliterators.spliteratorUnknownSize(
        iterator(), Spliterator.ORDERED | Spliterator.NONNULL);
  }

  /** Ends the read, and frees its connection. A read that ends or fails closes itself. */
  @Override
  public void close() {
    cancellation.cancel();
    search.stop();
    cluster.readers.remove(this);
  }

  private boolean await() {
    try {
      while (pending == null && !cancellation.isCancelled()) {
        receive();
      }
    } catch (RuntimeException e) {
      if (!cancellation.isCancelled()) {
        failure = e;
      }
      close();
    }
    if (failure != null) {
      throw failure; // each time, so that a failed read never looks complete
    }
    if (pending == null && left != 0 && !query.hasAny("follow")) {
      throw new CancellationException("the read was closed before its end");
    }
    return pending != null;
  }

  private Event take() {
    Line line = pending;
    pending = null;
    left--;
    lastNumber = line.number;
    cursor = line.cursor != null ? line.cursor : cursor;
    advanced = true;
    marksLag = false;
    return new Event(line);
  }

  private void receive() {
    try {
      if (lines == null) {
        if (left == 0) {
          close();
          return;
        }
        restartTimeoutAfterProgress();
        exchange = attempts.open(Request.get("/events" + resumedQuery().toQuery()));
        lines = new Lines(exchange);
      }
      Line line = lines.next();
      if (line.mark == null) {
        pending = line;
      } else {
        note(line);
        if (line.mark.equals("heartbeat") && search.changeNode(line.get("reach"))) {
          disconnect();
        }
      }
    } catch (IOException e) {
      disconnect();
      if (left != 0) {
        restartTimeoutAfterProgress();
        attempts.failed(exchange.node, e);
      }
    }
  }

  private void disconnect() {
    search.stop();
    exchange.close();
    lines = null;
  }

  private void restartTimeoutAfterProgress() {
    if (advanced) {
      attempts.reset();
      advanced = false;
    }
  }

  private Parameters resumedQuery() {
    Parameters rest = query.hasAny("limit") ? query.with("limit", left) : query;
    if (resumesByNumber && lastNumber > 0) {
      marksLag = true; // the new answer's marks may lie before the events that were returned
      rest = rest.without("from", "since", "last").with("from-number", lastNumber + 1);
      // Only the end of an answer tells of plain events, so a history passes all of them again.
      return onPlain == null ? rest : rest.with("from", "@");
    }
    boolean startsAtNumber = resumesByNumber && !query.hasAny("from", "since", "last");
    if (startsAtNumber || cursor == null || cursor.equals(query.values().get("from"))) {
      return rest;
    }
    return rest.without("since", "last").with("from", cursor);
  }

  private void note(Line line) throws IOException {
    if (line.mark.equals("error")) {
      if (line.get("type").asText().equals("urn:weir:gone")) {
        throw new GoneException(line.rest.put("status", 410));
      }
      throw new IOException(line.get("detail").asText());
    }
    if (line.mark.equals("gone")) {
      report(Removal.of(line.rest));
    }
    if (line.get("mixed").asBoolean() && onPlain != null) {
      onPlain.run();
    } else if (line.get("mixed").asBoolean()) {
      cluster.warnOnce(
          "plain events in "
              + query.values().get("namespace")
              + " were skipped: they have no numbers");
    }
    if (line.cursor != null && !marksLag) {
      advanced |= !line.cursor.equals(cursor);
      cursor = line.cursor;
    }
    if (line.mark.equals("caught-up") && !caughtUp) {
      caughtUp = true;
      options.onCaughtUp.run();
    } else if (line.mark.equals("end")) {
      left = 0;
      exchange.read(); // reads the end of the body, so that the connection can be used again
      close();
    }
  }

  private void report(Removal removal) {
    // A resumed read may meet the same gap again.
    if (options.onGone != null && (lastRemoval == null || !lastRemoval.covers(removal))) {
      lastRemoval = removal;
      options.onGone.accept(removal);
    }
  }
}
