package weir.client;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;
import java.util.function.Supplier;

/** The writes that return a future. Their memory is bounded, and closing waits for them. */
final class Futures {
  private static final int BYTES_MAX = 64 << 20;
  private static final int OVERHEAD_BYTES = 512;

  private final Cluster cluster;
  private final Semaphore room = new Semaphore(BYTES_MAX);

  Futures(Cluster cluster) {
    this.cluster = cluster;
  }

  /** Returns the future of a write of this size. It has failed if the write must not start. */
  <T> CompletableFuture<T> admit(int size) {
    int weight = (int) Math.min((long) size + OVERHEAD_BYTES, BYTES_MAX);
    if (cluster.isClosing()) {
      return CompletableFuture.failedFuture(Cluster.closedError());
    }
    if (!room.tryAcquire(weight)) {
      return CompletableFuture.failedFuture(
          new UnavailableException(
              "64 MiB of writes are unfinished: wait for their futures", null));
    }
    var future = new CompletableFuture<T>();
    future.whenComplete((result, error) -> room.release(weight));
    return future;
  }

  /** Completes the future with a blocking write. Cancelling the future interrupts the write. */
  <T> CompletableFuture<T> run(CompletableFuture<T> future, Supplier<T> write) {
    return execute(future, () -> future.complete(write.get()));
  }

  /** Runs a step of the future's write in one of the client's threads. */
  <T> CompletableFuture<T> execute(CompletableFuture<T> future, Runnable step) {
    Runnable guarded =
        () -> {
          try {
            if (!future.isDone()) {
              step.run();
            }
          } catch (RuntimeException | Error e) {
            future.completeExceptionally(e);
          }
        };
    try {
      Future<?> task = cluster.threads.queued.submit(guarded);
      onCancel(future, () -> task.cancel(true));
    } catch (RejectedExecutionException e) {
      future.completeExceptionally(Cluster.closedError());
    }
    return future;
  }

  static void onCancel(CompletableFuture<?> future, Runnable action) {
    future.whenComplete(
        (result, error) -> {
          if (future.isCancelled()) {
            action.run();
          }
        });
  }

  /** Waits for the unfinished writes, unless the caller is a callback that would hold them up. */
  void awaitAll() {
    try {
      if (!cluster.threads.includeCaller()) {
        room.acquire(BYTES_MAX);
        room.release(BYTES_MAX);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
