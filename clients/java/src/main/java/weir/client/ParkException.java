package weir.client;

/** If a {@link Worker.Handler} throws it, the job is parked at once, with its message. */
public class ParkException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Gives a job up for this reason. */
  public ParkException(String reason) {
    super(reason);
  }

  /** Gives a job up for this reason. The cause is only logged. */
  public ParkException(String reason, Throwable cause) {
    super(reason, cause);
  }
}
