package weir.client;

import static java.util.Objects.requireNonNull;

import java.util.function.Consumer;

/** The options of an update. They are immutable: each method returns a changed copy. */
public final class UpdateOptions {
  final String key;
  final long fromNumber;
  final Consumer<Removal> onGone;
  final boolean skipsPlain;

  private UpdateOptions(String key, long fromNumber, Consumer<Removal> onGone, boolean skipsPlain) {
    this.key = key;
    this.fromNumber = fromNumber;
    this.onGone = onGone;
    this.skipsPlain = skipsPlain;
  }

  /** Returns the options for a decision on the whole history. */
  public static UpdateOptions defaults() {
    return new UpdateOptions(null, 1, null, false);
  }

  /** Makes a repeat with this key return the first result, whatever the decision is then. */
  public UpdateOptions key(String key) {
    return new UpdateOptions(requireNonNull(key), fromNumber, onGone, skipsPlain);
  }

  /** Leaves out the events below this number. */
  public UpdateOptions fromNumber(long number) {
    return new UpdateOptions(key, number, onGone, skipsPlain);
  }

  /** Reports removed events to the listener, and decides on the remaining events. */
  public UpdateOptions onGone(Consumer<Removal> listener) {
    return new UpdateOptions(key, fromNumber, requireNonNull(listener), skipsPlain);
  }

  /** Leaves out the namespace's plain events, instead of a {@link ConflictException}. */
  public UpdateOptions skipPlain() {
    return new UpdateOptions(key, fromNumber, onGone, true);
  }
}
