package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Instant;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/** A stored event. It is immutable, and equal to events with the same id. */
public final class Event {
  private final Line line;

  Event(Line line) {
    this.line = line;
  }

  /** Returns the id, which is unique in the cluster. */
  public String id() {
    return line.id;
  }

  /** Returns the namespace. Bytes that are not UTF-8 become U+FFFD. */
  public String namespace() {
    return line.namespace != null ? line.namespace : Json.text(line.get("namespace"));
  }

  /** Returns the time at which the event was produced. */
  public Instant timestamp() {
    return Instant.parse(line.timestamp);
  }

  /** Returns the id of the event that has caused this event. */
  public Optional<String> parent() {
    return Optional.ofNullable(line.get("parent").textValue());
  }

  /** Returns the number in the namespace, if the event was produced with an {@link Expect}. */
  public OptionalLong number() {
    return line.number == 0 ? OptionalLong.empty() : OptionalLong.of(line.number);
  }

  /** Returns the values of each attribute, as text. */
  public Map<String, List<String>> attributes() {
    var all = new LinkedHashMap<String, List<String>>();
    line.get("attributes")
        .fieldNames()
        .forEachRemaining(key -> all.put(key, values(key).map(Json::text).toList()));
    return Collections.unmodifiableMap(all);
  }

  /** Returns the first value of an attribute, as text. */
  public Optional<String> attribute(String key) {
    return values(key).findFirst().map(Json::text);
  }

  /** Returns the values of an attribute, as they are stored. */
  public List<byte[]> attributeBytes(String key) {
    return values(key).map(Json::bytes).toList();
  }

  /** Returns a copy of the data. */
  public byte[] data() {
    return line.binary != null ? line.binary.clone() : line.text.getBytes(UTF_8);
  }

  /** Returns the data as text. Bytes that are not UTF-8 become U+FFFD. */
  public String text() {
    return line.binary != null ? new String(line.binary, UTF_8) : line.text;
  }

  /**
   * Parses the data with Jackson's defaults, which refuse unknown fields and {@code java.time}.
   *
   * @throws UncheckedIOException if the data is not JSON of this type
   */
  public <T> T json(Class<T> type) {
    return json(type, Json.MAPPER);
  }

  /**
   * Parses the data with the application's mapper.
   *
   * @throws UncheckedIOException if the data is not JSON of this type
   */
  public <T> T json(Class<T> type, ObjectMapper mapper) {
    try {
      return mapper.readValue(data(), type);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Event event && id().equals(event.id());
  }

  @Override
  public int hashCode() {
    return id().hashCode();
  }

  @Override
  public String toString() {
    return "Event[id=" + id() + ", namespace=" + namespace() + "]";
  }

  private Stream<JsonNode> values(String key) {
    JsonNode value = line.get("attributes").get(key);
    return value != null && value.isArray()
        ? StreamSupport.stream(value.spliterator(), false)
        : Stream.ofNullable(value);
  }
}
