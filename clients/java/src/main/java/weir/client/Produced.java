package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Instant;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;

/**
 * The result of a produce.
 *
 * @param id the id of the first event
 * @param cursor a position that covers the events, for {@link ReadOptions#waitFor}
 * @param count the number of events
 * @param number the number of the first event, if the produce had an {@link Expect}
 * @param repeated whether an earlier attempt or call with the same key has stored the events
 * @param timer the id of the first timer, if the produce had a delay or a time
 * @param due the time of the timers; empty if the produce is repeated
 * @param cancelled whether the key belongs to a cancelled timer, so that no event will appear
 * @param nodes how many nodes had plain events on disk at the answer, if the node tells that
 */
public record Produced(
    String id,
    String cursor,
    long count,
    OptionalLong number,
    boolean repeated,
    Optional<String> timer,
    Optional<Instant> due,
    boolean cancelled,
    OptionalInt nodes) {
  /** Makes a result without a number of nodes. */
  public Produced(
      String id,
      String cursor,
      long count,
      OptionalLong number,
      boolean repeated,
      Optional<String> timer,
      Optional<Instant> due,
      boolean cancelled) {
    this(id, cursor, count, number, repeated, timer, due, cancelled, OptionalInt.empty());
  }

  /** Makes a result whose timer is not cancelled. */
  public Produced(
      String id,
      String cursor,
      long count,
      OptionalLong number,
      boolean repeated,
      Optional<String> timer,
      Optional<Instant> due) {
    this(id, cursor, count, number, repeated, timer, due, false);
  }

  /** Makes a result without a timer. */
  public Produced(String id, String cursor, long count, OptionalLong number, boolean repeated) {
    this(id, cursor, count, number, repeated, Optional.empty(), Optional.empty());
  }

  static Produced of(JsonNode answer) {
    return new Produced(
        answer.path("id").asText(),
        answer.path("cursor").asText(),
        answer.path("count").asLong(1),
        Json.optionalLong(answer, "number"),
        answer.path("repeated").asBoolean(),
        Json.optionalText(answer, "timer"),
        Json.optionalTime(answer, "due"),
        answer.path("cancelled").asBoolean(),
        answer.has("nodes") ? OptionalInt.of(answer.get("nodes").asInt()) : OptionalInt.empty());
  }

  /** Returns the result for one event of a shared request. */
  Produced forOne(String own) {
    return new Produced(own, cursor, 1, number, repeated, timer, due, cancelled, nodes);
  }
}
