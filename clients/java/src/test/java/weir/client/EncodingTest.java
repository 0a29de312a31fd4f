package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class EncodingTest {
  @Test
  void eventKeepsBytesAndRepeatedAttributes() throws IOException {
    byte[] binary = {0, -1};
    var sent = NewEvent.bytes(binary).withAttribute("a", "é").withAttribute("a", binary);
    var fields = Json.parse(Json.lines(List.of(sent), NewEvent::write));
    var event = new Event(Line.of(fields.put("id", "1").put("number", Long.MAX_VALUE)));
    assertArrayEquals(binary, event.data());
    assertArrayEquals(binary, event.attributeBytes("a").get(1));
    assertEquals(Optional.of("é"), event.attribute("a"));
    assertEquals(OptionalLong.of(Long.MAX_VALUE), event.number());
  }

  @Test
  void namesThatWouldChangeOnTheWayAreRefused() {
    assertThrows(IllegalArgumentException.class, () -> Request.postLines("/", new byte[0], "é"));
    assertThrows(IllegalArgumentException.class, () -> Parameters.escape("\ud800"));
  }

  @Test
  void reasonIsCutBetweenCharacters() {
    assertEquals("?" + "é".repeat(99), Job.shorten("\0" + "é".repeat(200)));
  }

  @Test
  void pageOfAProxyIsNotAnAnswerOfWeir() {
    assertEquals(WeirException.class, WeirException.of(404, "<html>".getBytes(UTF_8)).getClass());
  }

  private static String detailCodeOf(String text, String members) {
    String body = "{\"type\":\"urn:weir:a\",\"detail\":\"" + text + "\"" + members + "}";
    return WeirException.of(400, body.getBytes(UTF_8)).detailCode();
  }

  @Test
  void detailCodeDoesNotDependOnTheText() {
    assertEquals("later", detailCodeOf("this node needs a token", ",\"detail_code\":\"later\""));
    assertEquals("", detailCodeOf("this node needs a token: send it", ""));
  }

  @Test
  void lateRefusalDoesNotDiscardTheNewToken() {
    var calls = new AtomicInteger();
    var tokens = new Tokens(() -> "t" + calls.incrementAndGet(), false, 30_000);
    var first = tokens.get(new Cancellation());
    for (int caller = 0; caller < 2; caller++) {
      tokens.discard(first);
      assertEquals("t2", tokens.get(new Cancellation()).secret);
    }
  }
}
