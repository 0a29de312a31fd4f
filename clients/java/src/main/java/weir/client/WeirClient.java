package weir.client;

import static java.util.Objects.requireNonNull;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * A client for the nodes of one cluster. Make one, and share it between threads.
 *
 * <p>Calls block, and try the nodes in turn until the timeout. An interrupt ends a call with a
 * {@link CancellationException}, or with an {@link UnknownOutcomeException} if a write was sent.
 * The thread stays interrupted.
 *
 * <p>The methods that end in {@code Async} return a future at once. Writes that overlap have no
 * order. Callbacks run in the client's threads, and must not block. A cancelled write may still be
 * stored. While 64 MiB of writes are unfinished, further futures fail with an {@link
 * UnavailableException}.
 */
public final class WeirClient implements AutoCloseable {
  private final Cluster cluster;
  private final Producer producer;
  private final Timers timers;

  WeirClient(Cluster cluster) {
    this.cluster = cluster;
    producer = new Producer(cluster);
    timers = new Timers(cluster);
  }

  /** Returns a builder for the nodes at these URLs, such as {@code http://localhost:3000}. */
  public static WeirClientBuilder builder(String... urls) {
    return new WeirClientBuilder(urls);
  }

  /** Returns the pattern that matches only this namespace. */
  public static String patternOf(String namespace) {
    return namespace.replaceAll("[*?\\[\\\\]", "\\\\$0");
  }

  /** Stores plain events, like {@link #produce(String, ProduceOptions, List)}. */
  public Produced produce(String namespace, NewEvent... events) {
    return produce(namespace, List.of(events));
  }

  /** Stores plain events, like {@link #produce(String, ProduceOptions, List)}. */
  public Produced produce(String namespace, List<NewEvent> events) {
    return produce(namespace, ProduceOptions.defaults(), events);
  }

  /** Stores events, like {@link #produce(String, ProduceOptions, List)}. */
  public Produced produce(String namespace, ProduceOptions options, NewEvent... events) {
    return produce(namespace, options, List.of(events));
  }

  /**
   * Stores all events or none. If the answer is lost, they are sent again, and are stored once. The
   * outcome of plain events is unknown if the node that may have them stays out of reach for 10
   * seconds.
   *
   * @throws VersionConflictException if the namespace has another version
   * @throws UnavailableException if no node has taken the events
   * @throws UnknownOutcomeException if the events may have been stored
   */
  public Produced produce(String namespace, ProduceOptions options, List<NewEvent> events) {
    return producer.produce(namespace, events, options);
  }

  /** Like {@link #produce(String, NewEvent...)}, with a future. */
  public CompletableFuture<Produced> produceAsync(String namespace, NewEvent... events) {
    return produceAsync(namespace, ProduceOptions.defaults(), events);
  }

  /** Like {@link #produce(String, List)}, with a future. */
  public CompletableFuture<Produced> produceAsync(String namespace, List<NewEvent> events) {
    return produceAsync(namespace, ProduceOptions.defaults(), events);
  }

  /** Like {@link #produce(String, ProduceOptions, NewEvent...)}, with a future. */
  public CompletableFuture<Produced> produceAsync(
      String namespace, ProduceOptions options, NewEvent... events) {
    return produceAsync(namespace, options, List.of(events));
  }

  /** Like {@link #produce(String, ProduceOptions, List)}, with a future. */
  public CompletableFuture<Produced> produceAsync(
      String namespace, ProduceOptions options, List<NewEvent> events) {
    return producer.produceAsync(namespace, events, options);
  }

  /** Calls {@link #update(String, UpdateOptions, Function)} with the default options. */
  public Optional<Produced> update(String namespace, Function<List<Event>, List<NewEvent>> decide) {
    return update(namespace, UpdateOptions.defaults(), decide);
  }

  /**
   * Appends the events that {@code decide} returns for the namespace's numbered events. If another
   * client appends first, {@code decide} is called again, with those events too.
   *
   * @return the result, which is empty if {@code decide} returns no events
   * @throws GoneException if the history is incomplete
   */
  public Optional<Produced> update(
      String namespace, UpdateOptions options, Function<List<Event>, List<NewEvent>> decide) {
    return new Update(cluster, namespace, options).run(decide);
  }

  /** Stores all parts once, or none. {@link WeirException#part} names a part that is at fault. */
  public Committed transact(List<Part> parts) {
    return producer.transact(parts, null);
  }

  /** Stores a transaction once for this key, which counts in the namespace of its first event. */
  public Committed transact(String key, List<Part> parts) {
    return producer.transact(parts, requireNonNull(key));
  }

  /** Like {@link #transact(List)}, with a future. */
  public CompletableFuture<Committed> transactAsync(List<Part> parts) {
    return producer.transactAsync(parts, null);
  }

  /** Like {@link #transact(String, List)}, with a future. */
  public CompletableFuture<Committed> transactAsync(String key, List<Part> parts) {
    return producer.transactAsync(parts, requireNonNull(key));
  }

  /** Returns a lazy stream of the waiting timers whose namespace matches, by due time. */
  public Stream<WaitingTimer> timers(String pattern) {
    return timers.list(Parameters.NONE.with("namespace", pattern));
  }

  /** Like {@link #timers(String)}, once the node has all that this cursor covers. */
  public Stream<WaitingTimer> timers(String pattern, String waitFor) {
    return timers.list(Parameters.NONE.with("namespace", pattern).with("wait-for", waitFor));
  }

  /** Like {@link #timers(String)}, with those just set at other nodes. This needs a majority. */
  public Stream<WaitingTimer> linearizableTimers(String pattern) {
    return timers.list(Parameters.NONE.with("namespace", pattern).with("linearizable", true));
  }

  /**
   * Returns the waiting timer with this id.
   *
   * @throws NotFoundException if it has fired, was cancelled, or is unknown
   */
  public WaitingTimer timer(String id) {
    return timers.show(id, Parameters.NONE);
  }

  /** Like {@link #timer}, also if the timer was just set at another node. This needs a majority. */
  public WaitingTimer linearizableTimer(String id) {
    return timers.show(id, Parameters.NONE.with("linearizable", true));
  }

  /**
   * Returns true if the timer never fires, and false if it has fired or is unknown. After an
   * exception the timer may be cancelled. It is safe to call again.
   */
  public boolean cancelTimer(String id) {
    return timers.cancel(id);
  }

  /** Reads the stored events of the namespaces that match a pattern. */
  public EventReader read(String... patterns) {
    return read(ReadOptions.matching(patterns));
  }

  /** Returns a reader, which sends its request when the iteration begins. */
  public EventReader read(ReadOptions options) {
    var reader = new EventReader(cluster, options);
    cluster.readers.add(reader);
    return reader;
  }

  /**
   * Creates a durable subscription, unless it exists.
   *
   * @throws ConflictException if it exists with other options; see {@link
   *     SubscriptionOptions#update}
   */
  public void subscribe(String name, SubscriptionOptions options) {
    options.body.findContradiction().ifPresent(cluster::warnOnce);
    if (options.update) {
      cluster.subscriptions.createOrUpdate(name, options.body);
    } else {
      cluster.subscriptions.create(name, options.body);
    }
  }

  /** Changes the given options of a subscription. Its position, leases and attempts stay. */
  public void changeSubscription(String name, DeliveryOptions changes) {
    cluster.subscriptions.change(name, changes.body);
  }

  /** Stops the deliveries of a subscription. Its workers stay connected, and finish their jobs. */
  public void pauseSubscription(String name) {
    cluster.subscriptions.change(name, Parameters.NONE.with("paused", "true"));
  }

  /** Ends a pause. */
  public void resumeSubscription(String name) {
    cluster.subscriptions.change(name, Parameters.NONE.with("paused", "false"));
  }

  /** Delivers at most so many jobs in each period, to all workers together. */
  public void limitRate(String name, int jobs, Duration period) {
    cluster.subscriptions.change(name, Parameters.NONE.withRate(jobs, period));
  }

  /** Removes the limit that {@link #limitRate} has set. */
  public void removeRateLimit(String name) {
    cluster.subscriptions.change(name, Parameters.NONE.with("rate", "none"));
  }

  /** Returns the state of a durable subscription, or throws {@link NotFoundException}. */
  public SubscriptionState subscription(String name) {
    return new SubscriptionState(cluster.subscriptions.show(name));
  }

  /** Returns a builder for workers of this subscription. */
  public Worker.Builder worker(String subscription) {
    return new Worker.Builder(cluster, subscription);
  }

  /**
   * Closes the workers, which finish their current jobs, and the readers. Waits for unfinished
   * futures, and then ends the client's threads and connections. Later calls fail.
   */
  @Override
  public void close() {
    cluster.close();
  }
}
