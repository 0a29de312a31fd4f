package weir.client;

import java.time.Duration;

/** How a subscription delivers jobs. It is immutable: each method returns a changed copy. */
public final class DeliveryOptions {
  final Parameters body;

  private DeliveryOptions(Parameters body) {
    this.body = body;
  }

  /** Returns options that set nothing. */
  public static DeliveryOptions empty() {
    return new DeliveryOptions(Parameters.NONE);
  }

  /** Parks a job after this many failed attempts; 0 means never. */
  public DeliveryOptions attempts(int count) {
    return new DeliveryOptions(body.with("attempts", count));
  }

  /** Sets the time after which the jobs of a silent worker are delivered again. */
  public DeliveryOptions ackWait(Duration time) {
    return new DeliveryOptions(body.with("ack_wait", time));
  }

  /** Lets at most this many workers hold jobs at once. */
  public DeliveryOptions concurrency(int count) {
    return new DeliveryOptions(body.with("concurrency", count));
  }

  /** Sets the delay after a job's first failure, which then doubles. The default is 1 second. */
  public DeliveryOptions retryDelay(Duration delay) {
    return new DeliveryOptions(body.with("retry_delay", delay));
  }

  /** Sets the longest delay. */
  public DeliveryOptions retryDelayMax(Duration delay) {
    return new DeliveryOptions(body.with("retry_delay_max", delay));
  }
}
