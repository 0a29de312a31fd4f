package weir.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Function;

/** The loop that reads a namespace, decides, and appends if no other client was faster. */
final class Update {
  private static final long PAUSE_MILLIS_MAX = 100;

  private final Cluster cluster;
  private final Producer producer;
  private final String namespace;
  private final UpdateOptions options;
  private final List<Event> history = new ArrayList<>();
  private long version;
  private boolean hasPlain;

  Update(Cluster cluster, String namespace, UpdateOptions options) {
    this.cluster = cluster;
    this.namespace = namespace;
    this.options = options;
    producer = new Producer(cluster);
    version = options.fromNumber - 1;
  }

  Optional<Produced> run(Function<List<Event>, List<NewEvent>> decide) {
    long reported = 0;
    long deadline = Long.MAX_VALUE; // set after the first read, which may be long
    for (long pause = 2; ; pause = Math.min(2 * pause, PAUSE_MILLIS_MAX)) {
      List<NewEvent> decided;
      try {
        readNewEvents();
        decided = decide.apply(List.copyOf(history));
      } catch (UnavailableException | CancellationException e) {
        throw e;
      } catch (RuntimeException e) {
        return Optional.of(earlierResult().orElseThrow(() -> e));
      }
      if (decided.isEmpty()) {
        return earlierResult();
      }
      version = Math.max(version, reported); // a notice may lack the missing numbers
      deadline = Math.min(deadline, Cluster.nowMillis() + cluster.timeoutMillis);
      try {
        var expecting = new ProduceOptions(Parameters.NONE.with("expect", version), options.key);
        return Optional.of(producer.produce(namespace, decided, expecting));
      } catch (VersionConflictException e) {
        if (e.version() < version || Cluster.nowMillis() >= deadline) {
          throw e;
        }
        reported = e.version();
      }
      new Cancellation().sleep(ThreadLocalRandom.current().nextLong(pause));
    }
  }

  /** The events of an earlier call with the key may be the reason why the decision now differs. */
  private Optional<Produced> earlierResult() {
    return Optional.ofNullable(options.key).flatMap(key -> producer.findKey(namespace, key));
  }

  private void readNewEvents() {
    var read =
        ReadOptions.matching(WeirClient.patternOf(namespace))
            .fromNumber(version + 1)
            .linearizable();
    try (var reader =
        new EventReader(cluster, options.onGone == null ? read : read.onGone(this::skip))) {
      reader.onPlain = () -> hasPlain = true;
      for (Event event : reader) {
        history.add(event);
        version = Math.max(version, event.number().orElse(0));
      }
    }
    if (hasPlain && !options.skipsPlain) {
      String detail =
          namespace
              + " has plain events, which the state would lack: produce them again with an Expect"
              + " and a new key, and remove them with `weir rm ID`, or use UpdateOptions.skipPlain."
              + " If it has only plain events, produce them to a new namespace";
      throw new ConflictException(Json.object().put("detail", detail));
    }
  }

  private void skip(Removal removal) {
    version = Math.max(version, removal.lastNumber().orElse(0));
    options.onGone.accept(removal);
  }
}
