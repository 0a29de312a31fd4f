package weir.client;

import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;

/** The delays that a client's nacks carry if their subscription has no retry delay. */
record Backoff(long firstMillis, long mostMillis) {
  static final Backoff DEFAULT = new Backoff(1000, 300_000);
  private static final double JITTER = 0.25;

  /** Returns a copy with the delays that these options of a subscription name. */
  Backoff with(Parameters options) {
    return new Backoff(
        options.millis("retry_delay", firstMillis), options.millis("retry_delay_max", mostMillis));
  }

  Duration after(int attempt) {
    double doubled = Math.min(Math.scalb((double) firstMillis, attempt - 1), mostMillis);
    double factor = ThreadLocalRandom.current().nextDouble(1, 1 + JITTER);
    return Duration.ofMillis(Math.round(Math.max(firstMillis, doubled) * factor));
  }
}
