package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** A waiting timer, with the event that it will store. It is immutable. */
public final class WaitingTimer {
  private final JsonNode fields;
  private final Event event;

  WaitingTimer(JsonNode fields) {
    this.fields = fields;
    event = new Event(Line.of(fields));
  }

  /** Returns the id, which the event will have as its attribute {@code timer}. */
  public String id() {
    return event.id();
  }

  /** Returns the namespace of the event. */
  public String namespace() {
    return event.namespace();
  }

  /** Returns the time at which the event appears. */
  public Instant due() {
    return Instant.parse(fields.path("due").asText());
  }

  /** Returns whether the event will get a number. */
  public boolean isNumbered() {
    return fields.path("numbered").asBoolean();
  }

  /** Returns the time for which the event will live. */
  public Optional<Duration> ttl() {
    return Optional.ofNullable(fields.get("ttl_ms")).map(ms -> Duration.ofMillis(ms.asLong()));
  }

  /** Returns the id of the event's parent. */
  public Optional<String> parent() {
    return event.parent();
  }

  /** Returns the values of each attribute, as text. */
  public Map<String, List<String>> attributes() {
    return event.attributes();
  }

  /** Returns a copy of the data. */
  public byte[] data() {
    return event.data();
  }

  /** Returns the data as text. Bytes that are not UTF-8 become U+FFFD. */
  public String text() {
    return event.text();
  }

  /** Returns whether the data is incomplete. A list has at most 1 KiB of it. */
  public boolean isCut() {
    return fields.path("cut").asBoolean();
  }

  @Override
  public String toString() {
    return "WaitingTimer[id=" + id() + ", namespace=" + namespace() + ", due=" + due() + "]";
  }
}
