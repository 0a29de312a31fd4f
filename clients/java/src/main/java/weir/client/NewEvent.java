package weir.client;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.io.SerializedString;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** An event to store. It is immutable: each {@code with} method returns a changed copy. */
public final class NewEvent {
  private static final int SMALL_LENGTH_MAX = 64 << 10;
  private static final SerializedString DATA = new SerializedString("data");

  private final Object data; // a String or a byte[]
  private final Parameters fields;
  private final Map<String, List<?>> attributes;

  private NewEvent(Object data, Parameters fields, Map<String, List<?>> attributes) {
    this.data = requireNonNull(data);
    this.fields = fields;
    this.attributes = attributes;
  }

  /** Returns an event with this text, in UTF-8. */
  public static NewEvent text(String text) {
    return new NewEvent(text, Parameters.NONE, Map.of());
  }

  /** Returns an event with a copy of these bytes. */
  public static NewEvent bytes(byte[] data) {
    return new NewEvent(data.clone(), Parameters.NONE, Map.of());
  }

  /** Returns an event with this value as JSON, written with Jackson's defaults. */
  public static NewEvent json(Object value) {
    return json(value, Json.MAPPER);
  }

  /** Returns an event with this value as JSON, written by the application's mapper. */
  public static NewEvent json(Object value, ObjectMapper mapper) {
    return text(Json.encode(value, mapper));
  }

  /** Adds an attribute. A key may be repeated. A null value adds nothing. */
  public NewEvent withAttribute(String key, String value) {
    return value == null ? this : adding(key, value);
  }

  /** Adds an attribute with a binary value. */
  public NewEvent withAttribute(String key, byte[] value) {
    return value == null ? this : adding(key, Map.of("base64", value.clone()));
  }

  /** Names the event that has caused this event. */
  public NewEvent withParent(String id) {
    return new NewEvent(data, fields.with("parent", id), attributes);
  }

  /** Lets the event expire after this time. */
  public NewEvent withTtl(Duration ttl) {
    return new NewEvent(data, fields.with("ttl_ms", ttl.toMillis()), attributes);
  }

  /** Sends the event to another namespace than the rest of its batch, which must be plain. */
  public NewEvent withNamespace(String namespace) {
    return new NewEvent(data, fields.with("namespace", namespace), attributes);
  }

  /** Returns whether the event has only attributes and a little data. */
  boolean isSmallAndPlain() {
    int length = data instanceof byte[] bytes ? bytes.length : ((String) data).length();
    return fields == Parameters.NONE && length <= SMALL_LENGTH_MAX;
  }

  boolean hasAttribute(String key) {
    return attributes.containsKey(key);
  }

  Optional<String> namespace() {
    return Optional.ofNullable((String) fields.values().get("namespace"));
  }

  void write(JsonGenerator out) throws IOException {
    out.writeStartObject();
    if (data instanceof byte[] bytes) {
      out.writeBinaryField("data_base64", bytes);
    } else {
      out.writeFieldName(DATA);
      out.writeString((String) data);
    }
    if (fields != Parameters.NONE) {
      for (var field : fields.values().entrySet()) {
        out.writeObjectField(field.getKey(), field.getValue());
      }
    }
    if (!attributes.isEmpty()) {
      out.writeObjectField("attributes", attributes);
    }
    out.writeEndObject();
  }

  private NewEvent adding(String key, Object value) {
    var values = new ArrayList<Object>(attributes.getOrDefault(requireNonNull(key), List.of()));
    values.add(requireNonNull(value));
    var copy = new LinkedHashMap<>(attributes);
    copy.put(key, values);
    return new NewEvent(data, fields, copy);
  }
}
