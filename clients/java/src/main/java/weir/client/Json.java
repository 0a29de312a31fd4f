package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.core.JsonFactoryBuilder;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.StreamReadConstraints;
import com.fasterxml.jackson.core.util.ByteArrayBuilder;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Instant;
import java.util.Base64;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/** Reads and writes the JSON of the HTTP interface. */
final class Json {
  private static final int STRING_LENGTH_MAX = 128 << 20; // above the largest event in base64

  static final ObjectMapper MAPPER =
      new ObjectMapper(
          new JsonFactoryBuilder()
              .rootValueSeparator("\n")
              .streamReadConstraints(
                  StreamReadConstraints.builder().maxStringLength(STRING_LENGTH_MAX).build())
              .build());

  interface Encoder<T> {
    void write(T value, JsonGenerator out) throws IOException;
  }

  private Json() {}

  static ObjectNode object() {
    return MAPPER.createObjectNode();
  }

  static ObjectNode parse(byte[] text) throws IOException {
    if (MAPPER.readTree(text) instanceof ObjectNode object) {
      return object;
    }
    throw new IOException("the answer is not a JSON object");
  }

  static <T> byte[] lines(List<? extends T> values, Encoder<T> encoder) {
    var bytes = new ByteArrayBuilder();
    try (JsonGenerator out = MAPPER.createGenerator(bytes)) {
      for (T value : values) {
        encoder.write(value, out);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return bytes.toByteArray();
  }

  static String encode(Object value) {
    return encode(value, MAPPER);
  }

  static String encode(Object value, ObjectMapper mapper) {
    try {
      return mapper.writeValueAsString(value);
    } catch (IOException e) {
      throw new IllegalArgumentException("cannot write the value as JSON: " + e.getMessage(), e);
    }
  }

  /** Decodes a name or an attribute's value, which is an object if it is not UTF-8. */
  static byte[] bytes(JsonNode value) {
    return value.isObject()
        ? Base64.getDecoder().decode(value.path("base64").asText())
        : value.asText().getBytes(UTF_8);
  }

  static String text(JsonNode value) {
    return value.isObject() ? new String(bytes(value), UTF_8) : value.asText();
  }

  static Optional<String> optionalText(JsonNode object, String field) {
    return Optional.ofNullable(object.path(field).textValue());
  }

  static Optional<Instant> optionalTime(JsonNode object, String field) {
    return optionalText(object, field).map(Instant::parse);
  }

  static OptionalLong optionalLong(JsonNode object, String field) {
    return object.hasNonNull(field)
        ? OptionalLong.of(object.get(field).asLong())
        : OptionalLong.empty();
  }
}
