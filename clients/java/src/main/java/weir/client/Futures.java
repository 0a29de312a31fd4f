package weir.client;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/** The writes that return a future. Their memory is bounded, and closing waits for them. */
final class Futures {
  private static final int BYTES_MAX = 64 << 20;
  private static final int OVERHEAD_BYTES = 512;

  /**
   * The future of a write. The write ends before the application's callbacks run, because they may
   * start the next write or close the client. If the application completes the future, as {@code
   * orTimeout} does, the write goes on.
   */
  final class Write<T> extends CompletableFuture<T> {
    private final int weight;
    private final AtomicBoolean ended = new AtomicBoolean();
    private final CompletableFuture<Void> cancelled = new CompletableFuture<>();

    private Write(int weight) {
      this.weight = weight;
    }

    void succeed(T result) {
      if (end()) {
        complete(result);
      }
    }

    void fail(Throwable error) {
      if (end()) {
        completeExceptionally(error);
      }
    }

    boolean hasEnded() {
      return ended.get();
    }

    void onCancel(Runnable action) {
      cancelled.thenRun(action);
    }

    @Override
    public boolean cancel(boolean mayInterrupt) {
      if (end()) {
        cancelled.complete(null);
      }
      return super.cancel(mayInterrupt);
    }

    private boolean end() {
      boolean isFirst = ended.compareAndSet(false, true);
      if (isFirst) {
        release(weight);
      }
      return isFirst;
    }
  }

  private final Cluster cluster;
  private int bytes;
  private boolean closed;

  Futures(Cluster cluster) {
    this.cluster = cluster;
  }

  /** Returns the future of a write of this size. It has failed if the write must not start. */
  synchronized <T> Write<T> admit(int size) {
    int weight = (int) Math.min((long) size + OVERHEAD_BYTES, BYTES_MAX);
    if (!closed && bytes + weight <= BYTES_MAX) {
      bytes += weight;
      return new Write<>(weight);
    }
    var refused = new Write<T>(0);
    refused.fail(
        closed
            ? Cluster.closedError()
            : new UnavailableException(
                "64 MiB of writes are unfinished: wait for their futures", null));
    return refused;
  }

  /** Completes the future with a blocking write. Cancelling the future interrupts the write. */
  <T> CompletableFuture<T> run(Write<T> future, Supplier<T> write) {
    return execute(future, () -> future.succeed(write.get()));
  }

  /** Runs a step of the future's write in one of the client's threads. */
  <T> CompletableFuture<T> execute(Write<T> future, Runnable step) {
    Runnable guarded =
        () -> {
          try {
            if (!future.hasEnded()) {
              step.run();
            }
          } catch (RuntimeException | Error e) {
            future.fail(e);
          }
        };
    try {
      if (!future.hasEnded()) {
        Future<?> task = cluster.threads.queued.submit(guarded);
        future.onCancel(() -> task.cancel(true));
      }
    } catch (RejectedExecutionException e) {
      future.fail(Cluster.closedError());
    }
    return future;
  }

  /** Waits for the unfinished writes, unless the caller is a callback that would hold them up. */
  synchronized void close() {
    closed = true;
    try {
      while (bytes > 0 && !cluster.threads.includeCaller()) {
        wait();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private synchronized void release(int weight) {
    bytes -= weight;
    if (bytes == 0) {
      notifyAll();
    }
  }
}
