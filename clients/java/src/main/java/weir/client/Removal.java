package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.OptionalLong;

/**
 * A notice that events are gone.
 *
 * @param names their namespace, or a pattern
 * @param lost whether they were given up with a node, and not removed
 * @param maybe whether the node cannot tell if this reader has missed an event
 * @param firstNumber the first missing number of a read by number, if it is known
 * @param lastNumber the last missing number of such a read
 */
public record Removal(
    String names, boolean lost, boolean maybe, OptionalLong firstNumber, OptionalLong lastNumber) {
  static Removal of(JsonNode notice) {
    return new Removal(
        Json.text(notice.path("names")),
        notice.path("lost").asBoolean(),
        notice.path("maybe").asBoolean(),
        Json.optionalLong(notice, "first_number"),
        Json.optionalLong(notice, "last_number"));
  }

  boolean covers(Removal other) {
    long last = other.lastNumber.orElse(Long.MAX_VALUE);
    return firstNumber.orElse(1) <= other.firstNumber.orElse(last) && last <= lastNumber.orElse(0);
  }
}
