package weir.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;

/** Lets another thread end the requests and pauses of a reader or worker. */
final class Cancellation {
  private final CountDownLatch cancelled = new CountDownLatch(1);
  private volatile Exchange current;

  /** Restores the thread's interrupt status, and returns the exception to throw. */
  static CancellationException interrupted() {
    Thread.currentThread().interrupt();
    return new CancellationException("the thread was interrupted");
  }

  void cancel() {
    cancelled.countDown();
    if (current != null) {
      current.close();
    }
  }

  boolean isCancelled() {
    return cancelled.getCount() == 0;
  }

  /** Throws CancellationException after a cancellation or an interrupt. */
  void check() {
    sleep(0);
  }

  Exchange watch(Exchange exchange) {
    current = exchange;
    check();
    return exchange;
  }

  void sleep(long millis) {
    try {
      if (cancelled.await(millis, MILLISECONDS)) {
        throw new CancellationException("closed");
      }
    } catch (InterruptedException e) {
      throw interrupted();
    }
  }
}
