package weir.client;

import static java.lang.System.Logger.Level.WARNING;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/**
 * Handles the jobs of a durable subscription, one at a time, in the thread that calls {@link #run}.
 * Their leases are extended in the background. For parallel work, run several workers.
 */
public final class Worker implements Runnable, AutoCloseable {
  private static final long WAIT_MILLIS = 20_000;
  private static final long REPORT_MILLIS = 2000;

  /** The application's work on a job. */
  @FunctionalInterface
  public interface Handler {
    /** Returning acknowledges the job, and throwing fails it, unless it is settled already. */
    void handle(Job job) throws Exception;
  }

  /** The options of a worker. */
  public static final class Builder {
    private final Cluster cluster;
    private final String subscription;
    private int batch = 1;
    private long idleMillis = Attempts.FOREVER;
    private Duration timeLimit; // null if there is none
    private Consumer<Removal> onGone;

    Builder(Cluster cluster, String subscription) {
      this.cluster = cluster;
      this.subscription = requireNonNull(subscription);
      onGone =
          removal ->
              Cluster.LOG.log(
                  WARNING, subscription + " may have missed removed events of " + removal.names());
    }

    /** Fetches up to this many jobs at once. The default is 1. */
    public Builder batch(int count) {
      batch = count;
      return this;
    }

    /** Stops the worker after this time without a job, and fails it if no node can be reached. */
    public Builder stopWhenIdle(Duration time) {
      idleMillis = Math.min(time.toMillis(), Attempts.FOREVER);
      return this;
    }

    /**
     * Fails a job whose handler needs longer than this. By default, there is no limit.
     *
     * <p>With a limit, the handler runs in a new thread for each job. When the limit has passed,
     * that thread is interrupted, and its result and further replies are ignored. The worker does
     * not wait for it, so a handler that ignores the interrupt runs beside the next jobs.
     */
    public Builder timeLimit(Duration limit) {
      if (limit.isNegative() || limit.isZero()) {
        throw new IllegalArgumentException("a time limit must be positive");
      }
      timeLimit = limit;
      return this;
    }

    /** Reports removed jobs to the listener, instead of the log. */
    public Builder onGone(Consumer<Removal> listener) {
      onGone = requireNonNull(listener);
      return this;
    }

    /** Returns a worker, which does nothing until it is run. */
    public Worker build(Handler handler) {
      return new Worker(this, requireNonNull(handler));
    }
  }

  private final Cluster cluster;
  private final int batch;
  private final long idleMillis;
  private final Consumer<Removal> onGone;
  private final Handler handler;
  private final Leases leases;
  private final Search search;
  private final Cancellation cancellation = new Cancellation();
  private final AtomicReference<Thread> runner = new AtomicReference<>();
  private final CountDownLatch finished = new CountDownLatch(1);
  private JsonNode reach = MissingNode.getInstance(); // of the last answer, if the node is cut off

  private Worker(Builder options, Handler handler) {
    this.handler = options.timeLimit == null ? handler : new TimeLimit(options.timeLimit, handler);
    cluster = options.cluster;
    batch = options.batch;
    idleMillis = options.idleMillis;
    onGone = options.onGone;
    leases = new Leases(cluster, options.subscription);
    search = new Search(cluster, options.subscription, cancellation);
  }

  /**
   * Works until the worker is stopped or the thread is interrupted, and then gives the unhandled
   * jobs back. It outlasts any outage of the nodes.
   *
   * @throws WeirException if the nodes refuse the worker, for example because of its token
   */
  @Override
  public void run() {
    if (!runner.compareAndSet(null, Thread.currentThread())) {
      throw new IllegalStateException("a worker runs only once: build another");
    }
    cluster.workers.add(this);
    try {
      work();
    } finally {
      search.stop();
      despiteInterrupt(leases::close);
      cluster.release(this);
      finished.countDown();
    }
  }

  /** Asks the worker to stop after its current job, and returns at once. */
  public void stop() {
    cancellation.cancel();
  }

  /**
   * Stops the worker, and waits until {@link #run} has ended, unless the caller is a handler or a
   * future's callback.
   */
  @Override
  public void close() {
    stop();
    Thread caller = Thread.currentThread();
    if (runner.get() == null
        || cluster.threads.includeCaller()
        || TimeLimit.isHandler(caller)
        || cluster.workers.stream().anyMatch(worker -> worker.runner.get() == caller)) {
      return;
    }
    try {
      finished.await();
    } catch (InterruptedException e) {
      caller.interrupt();
    }
  }

  private boolean isStopping() {
    return cancellation.isCancelled()
        || cluster.isClosing()
        || Thread.currentThread().isInterrupted();
  }

  private void work() {
    long deadline = Cluster.nowMillis() + idleMillis;
    while (!isStopping()) {
      JsonNode answer = fetch(Math.max(0, Math.min(WAIT_MILLIS, deadline - Cluster.nowMillis())));
      leases.hold(answer);
      if (answer.hasNonNull("gone")) {
        onGone.accept(Removal.of(answer.get("gone")));
      }
      if (answer.path("events").isEmpty() && Cluster.nowMillis() >= deadline) {
        reportEnd();
        return;
      }
      for (JsonNode fields : answer.path("events")) {
        var job = new Job(cluster, leases, fields);
        if (job.isHeld() && !isStopping()) {
          handle(job);
        }
        deadline = Cluster.nowMillis() + idleMillis;
      }
    }
  }

  /** Tells the cluster that the run has ended as planned, or it would call the worker silent. */
  private void reportEnd() {
    String target = "/followers/" + Parameters.escape(leases.subscription) + "/report?ended=true";
    try {
      new Attempts(cluster, REPORT_MILLIS, 0, cancellation)
          .call(new Request("POST", target, null, new byte[0], null));
    } catch (WeirException | CancellationException e) {
      // The work is done, whatever becomes of the report.
    }
  }

  private JsonNode fetch(long waitMillisMax) {
    search.changeNode(reach); // only now, because the better node may lack the last jobs
    long waitMillis = search.limitWait(waitMillisMax);
    // A repeat with the same id gets the same jobs, if the answer was lost.
    Parameters next =
        Parameters.NONE.with("limit", batch).with("request", UUID.randomUUID().toString());
    long timeout = idleMillis == Attempts.FOREVER ? Attempts.FOREVER : cluster.timeoutMillis;
    var attempts = new Attempts(cluster, timeout, waitMillis, cancellation);
    try {
      JsonNode answer =
          attempts.call(leases.request("next", next.with("wait", Duration.ofMillis(waitMillis))));
      reach = answer.path("reach");
      return answer;
    } catch (CancellationException e) {
      ObjectNode answer = Json.object();
      if (attempts.isInDoubt()) { // jobs may have been on their way, and must be given back
        Request again = leases.request("next", next);
        despiteInterrupt(() -> answer.setAll(Attempts.whileStopping(cluster).call(again)));
      }
      return answer;
    }
  }

  private void handle(Job job) {
    try {
      handler.handle(job);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return;
    } catch (TimeLimit.ExceededException e) {
      despiteInterrupt(() -> job.nack(e.getMessage()));
      Cluster.LOG.log(WARNING, "job " + job.event().id() + " has failed", e);
      return;
    } catch (ParkException e) {
      Cluster.LOG.log(WARNING, "job " + job.event().id() + " is given up", e);
      despiteInterrupt(() -> job.park(e.getMessage()));
      return;
    } catch (Exception e) {
      if (!Thread.currentThread().isInterrupted()) { // an interrupt is not the job's fault
        Cluster.LOG.log(WARNING, "job " + job.event().id() + " has failed", e);
        despiteInterrupt(() -> job.nack(e.toString()));
      }
      return;
    } catch (Error e) { // it counts as an attempt, or this job could end workers for ever
      despiteInterrupt(() -> job.nack(e.toString()));
      throw e;
    }
    despiteInterrupt(job::ack);
  }

  /** Runs a request about leases. If it fails, they end by themselves, so that is a warning. */
  private void despiteInterrupt(Runnable request) {
    boolean interrupted = Thread.interrupted();
    try {
      request.run();
    } catch (WeirException | CancellationException e) {
      Cluster.LOG.log(
          WARNING, "a job of " + leases.subscription + " may come again: " + e.getMessage());
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }
}
