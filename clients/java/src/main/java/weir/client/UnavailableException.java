package weir.client;

/** No node has served the request in time. A produce or transaction has stored nothing. */
public final class UnavailableException extends WeirException {
  private static final long serialVersionUID = 1;

  UnavailableException(String message, Throwable cause) {
    super(message, cause);
  }
}
