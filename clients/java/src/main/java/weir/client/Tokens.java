package weir.client;

import static java.lang.System.Logger.Level.WARNING;

import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;

/**
 * Keeps the token of a supplier until a node refuses it. The supplier runs in a helper thread. Its
 * calls overlap only if a call is abandoned, because it has ignored its interrupt for a timeout.
 */
final class Tokens {
  private static final int FAILURES_PER_WARNING = 10;
  private static final int TIMEOUTS_MAX = 16;

  /** One result of the supplier. It is compared by identity, and does not print its secret. */
  static final class Token {
    final String secret;

    private Token(String secret) {
      this.secret = secret;
    }
  }

  /** A call of the supplier. */
  private static final class Run {
    final CompletableFuture<Void> ended = new CompletableFuture<>();
    Thread helper;
    volatile Throwable failure;
    long overdueAtMillis;
    boolean overdue;
  }

  private final Supplier<String> supplier;
  final boolean isConstant;
  private final long timeoutMillis;
  private final AtomicReference<Token> current = new AtomicReference<>();
  private Run running;
  private long limitMillis;
  private int abandoned; // runs since the last that has ended

  Tokens(Supplier<String> supplier, boolean isConstant, long timeoutMillis) {
    this.supplier = supplier;
    this.isConstant = isConstant;
    this.timeoutMillis = timeoutMillis;
    limitMillis = timeoutMillis;
  }

  /** Returns the token, or null if the supplier must be asked. */
  Token peek() {
    return current.get() == null && isConstant ? renew() : current.get();
  }

  /** Asks the supplier if necessary, and throws its exception. Waits for the timeout at most. */
  Token get(Cancellation cancellation) {
    long deadline = Cluster.nowMillis() + timeoutMillis;
    Token token;
    while ((token = peek()) == null) {
      var own = new Run();
      if (!await(begin(own), deadline, cancellation)) {
        throw new UnavailableException("the token function has timed out", null);
      }
      if (own.failure != null) {
        Tokens.<RuntimeException>rethrow(own.failure);
      }
    }
    return token;
  }

  /** A supplier in another language of the JVM may throw checked exceptions. */
  @SuppressWarnings("unchecked")
  private static <T extends Throwable> void rethrow(Throwable failure) throws T {
    throw (T) failure;
  }

  /** Asks the supplier until it succeeds or the deadline has passed. */
  Token insist(long deadline, Cancellation cancellation) {
    Token token = peek();
    for (long failures = 0; token == null; failures++) {
      if (failures > 0) {
        cancellation.sleep(
            Math.min(Attempts.pauseMillis(failures), deadline - Cluster.nowMillis()));
      }
      await(begin(new Run()), deadline, cancellation);
      token = peek();
      if (token == null && Cluster.nowMillis() >= deadline) {
        throw new UnavailableException("the token function has failed or timed out", null);
      }
      if (token == null && failures % FAILURES_PER_WARNING == 0) {
        Cluster.LOG.log(WARNING, "the token function has failed, and is called again");
      }
    }
    return token;
  }

  /** Concurrent requests that were refused with the same token cause only one renewal. */
  void discard(Token refused) {
    current.compareAndSet(refused, null);
  }

  synchronized void close() {
    if (running != null) {
      running.helper.interrupt();
    }
  }

  /** Returns the run in progress, which is the given run if there was none. */
  private synchronized Run begin(Run run) {
    if (running == null) {
      run.overdueAtMillis = Cluster.nowMillis() + limitMillis;
      run.helper = Threads.daemon("weir-token", () -> perform(run));
      run.helper.start();
      running = run;
    }
    return running;
  }

  private void perform(Run run) {
    try {
      if (current.get() == null) {
        renew();
      }
    } catch (Throwable failure) { // it is never logged, because it may contain a secret
      synchronized (this) {
        run.failure = run.overdue ? null : failure;
      }
    } finally {
      synchronized (this) {
        if (running == run) {
          running = null;
          abandoned = 0;
        }
      }
      run.ended.complete(null);
    }
  }

  /** Returns whether the run has ended before the deadline. */
  private boolean await(Run run, long deadline, Cancellation cancellation) {
    while (true) {
      long until = Math.min(deadline, interruptIfOverdue(run));
      if (cancellation.await(run.ended, until - Cluster.nowMillis())) {
        return true;
      }
      if (Cluster.nowMillis() >= deadline) {
        return false;
      }
    }
  }

  /** Returns the time of the next check. */
  private synchronized long interruptIfOverdue(Run run) {
    if (run == running && Cluster.nowMillis() >= run.overdueAtMillis) {
      Cluster.LOG.log(WARNING, "the token function has not returned in time");
      if (run.overdue) {
        abandoned++;
        running = null;
        run.ended.complete(null);
      } else { // it may just be slow, so the next run gets longer
        limitMillis = limitMillis / TIMEOUTS_MAX < timeoutMillis ? 2 * limitMillis : limitMillis;
        run.overdue = true;
        run.helper.interrupt();
        // The doubling keeps the number of stuck threads small.
        run.overdueAtMillis = Cluster.nowMillis() + (timeoutMillis << abandoned);
      }
    }
    return run.overdueAtMillis;
  }

  private Token renew() {
    String secret = Objects.requireNonNullElse(supplier.get(), "").strip();
    if (!Request.fitsHeader(secret)) {
      throw new IllegalArgumentException("a token must be printable ASCII");
    }
    var token = new Token(secret.isEmpty() ? null : secret);
    // The late token of an abandoned run must not replace a newer token.
    return Objects.requireNonNullElse(current.compareAndExchange(null, token), token);
  }
}
