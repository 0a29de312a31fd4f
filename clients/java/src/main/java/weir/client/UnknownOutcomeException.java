package weir.client;

import java.util.Optional;

/** A write has got no answer. It may have been stored, or may still be. */
public final class UnknownOutcomeException extends WeirException {
  private static final long serialVersionUID = 1;

  private final String key;

  UnknownOutcomeException(String message, String key, Throwable cause) {
    super(message, cause);
    this.key = key;
  }

  /** Returns the idempotency key with which the write is safe to repeat, if it had a key. */
  public Optional<String> key() {
    return Optional.ofNullable(key);
  }
}
