package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * The result of a transaction.
 *
 * @param id the id of the first event
 * @param number the number of the first event
 * @param cursor a position that covers the transaction
 * @param repeated whether an earlier attempt or call with the same key has stored it
 * @param parts the result of each part; empty if the transaction is repeated
 */
public record Committed(
    Optional<String> id,
    OptionalLong number,
    String cursor,
    boolean repeated,
    List<PartResult> parts) {
  /**
   * The result of one part.
   *
   * @param id the id of its first event
   * @param number the number of its first event
   * @param count the number of events that it has stored
   * @param version the version after the part, if it had an {@link Expect}
   * @param removed the number of events that it has trimmed
   */
  public record PartResult(
      Optional<String> id, OptionalLong number, long count, OptionalLong version, long removed) {}

  static Committed of(JsonNode answer) {
    var parts = new ArrayList<PartResult>();
    for (JsonNode part : answer.path("parts")) {
      parts.add(
          new PartResult(
              Json.optionalText(part, "id"),
              Json.optionalLong(part, "number"),
              part.path("count").asLong(),
              Json.optionalLong(part, "version"),
              part.path("removed").asLong()));
    }
    return new Committed(
        Json.optionalText(answer, "id"),
        Json.optionalLong(answer, "number"),
        answer.path("cursor").asText(),
        answer.path("repeated").asBoolean(),
        List.copyOf(parts));
  }
}
