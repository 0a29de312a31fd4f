package weir.client;

import java.util.Objects;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

/** Keeps the token of a supplier until a node refuses it. */
final class Tokens {
  /** One result of the supplier. It is compared by identity, and does not print its secret. */
  static final class Token {
    final String secret;

    private Token(String secret) {
      this.secret = secret;
    }
  }

  private final Supplier<String> supplier;
  private final AtomicReference<Token> current = new AtomicReference<>();
  private final ReentrantLock lock = new ReentrantLock(); // held while the supplier runs

  Tokens(Supplier<String> supplier) {
    this.supplier = supplier;
  }

  Token get() {
    try {
      lock.lockInterruptibly();
    } catch (InterruptedException e) {
      throw Cancellation.interrupted();
    }
    try {
      return Objects.requireNonNullElseGet(current.get(), this::renew);
    } finally {
      lock.unlock();
    }
  }

  /** Concurrent requests that were refused with the same token cause only one renewal. */
  void discard(Token refused) {
    current.compareAndSet(refused, null);
  }

  private Token renew() {
    String secret = Objects.requireNonNullElse(supplier.get(), "").strip();
    if (!Request.fitsHeader(secret)) { // the error of HttpClient would quote the token
      throw new IllegalArgumentException("a token must be printable ASCII");
    }
    var token = new Token(secret.isEmpty() ? null : secret);
    current.set(token);
    return token;
  }
}
