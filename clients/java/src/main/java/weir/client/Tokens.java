package weir.client;

import java.util.Objects;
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
  private Token current;

  Tokens(Supplier<String> supplier) {
    this.supplier = supplier;
  }

  synchronized Token get() {
    if (current == null) {
      String secret = Objects.requireNonNullElse(supplier.get(), "").strip();
      if (!Request.fitsHeader(secret)) { // the error of HttpClient would quote the token
        throw new IllegalArgumentException("a token must be printable ASCII");
      }
      current = new Token(secret.isEmpty() ? null : secret);
    }
    return current;
  }

  /** Concurrent requests that were refused with the same token cause only one renewal. */
  synchronized void discard(Token refused) {
    if (current == refused) {
      current = null;
    }
  }
}
