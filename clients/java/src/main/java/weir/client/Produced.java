package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.OptionalLong;

/**
 * The result of a produce.
 *
 * @param id the id of the first event
 * @param cursor a position that covers the events, for {@link ReadOptions#waitFor}
 * @param count the number of events
 * @param number the number of the first event, if the produce had an {@link Expect}
 * @param repeated whether an earlier attempt or call with the same key has stored the events
 */
public record Produced(
    String id, String cursor, long count, OptionalLong number, boolean repeated) {
  static Produced of(JsonNode answer) {
    return new Produced(
        answer.path("id").asText(),
        answer.path("cursor").asText(),
        answer.path("count").asLong(1),
        Json.optionalLong(answer, "number"),
        answer.path("repeated").asBoolean());
  }
}
