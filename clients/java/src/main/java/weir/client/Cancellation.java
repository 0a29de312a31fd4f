package weir.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;

/** Lets another thread end the requests and pauses of a reader or worker. */
final class Cancellation {
  private final CompletableFuture<Void> cancelled = new CompletableFuture<>();
  private volatile Exchange current;

  /** Restores the thread's interrupt status, and returns the exception to throw. */
  static CancellationException interrupted() {
    Thread.currentThread().interrupt();
    return new CancellationException("the thread was interrupted");
  }

  void cancel() {
    cancelled.complete(null);
    if (current != null) {
      current.close();
    }
  }

  boolean isCancelled() {
    return cancelled.isDone();
  }

  /** Throws CancellationException after a cancellation or an interrupt. */
  void check() {
    if (Thread.currentThread().isInterrupted()) {
      throw interrupted();
    }
    if (isCancelled()) {
      throw new CancellationException("closed");
    }
  }

  Exchange watch(Exchange exchange) {
    current = exchange;
    check();
    return exchange;
  }

  void sleep(long millis) {
    await(new CompletableFuture<>(), millis);
  }

  /** Returns whether the future has ended in time, in whatever way. */
  boolean await(CompletableFuture<?> future, long millis) {
    if (!future.isDone()) {
      var either = CompletableFuture.anyOf(future, cancelled);
      try {
        either.get(millis, MILLISECONDS);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      } catch (ExecutionException | TimeoutException ignored) {
        // The future tells its owner.
      } finally {
        either.complete(null); // lets both futures forget it
      }
    }
    check();
    return future.isDone();
  }
}
