package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.Optional;

/** A durable subscription, as a node has described it. It is immutable. */
public final class SubscriptionState {
  private final JsonNode fields;

  SubscriptionState(JsonNode fields) {
    this.fields = fields;
  }

  /** Returns the position up to which all jobs are finished. */
  public String cursor() {
    return fields.path("cursor").asText();
  }

  /** Returns whether the deliveries are paused. */
  public boolean isPaused() {
    return fields.path("paused").asBoolean();
  }

  /** Returns the limit of the deliveries, such as {@code 100/1s}. */
  public Optional<String> rate() {
    return Json.optionalText(fields, "rate");
  }
}
