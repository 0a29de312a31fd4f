package weir.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The repeats of plain produces. The shared scenarios have most of their tests. */
@Timeout(120)
class RepeatsTest {
  private static final List<NewEvent> BATCH = List.of(NewEvent.text("x"), NewEvent.text("y"));

  @Test
  void repeatNeitherHoldsUpOtherFuturesNorLeadsThemToTheLostNode() throws Exception {
    try (var lost = new FakeNode();
        var other = new FakeNode();
        var client = WeirClient.builder(lost.url(), other.url()).maxConnections(1).build()) {
      lost.uuid = "lost";
      other.uuid = "other";
      var first = client.produceAsync("/doubt", BATCH);
      lost.expect("doubt").socket().close();
      lost.expect("repeat=", ".lost ", ".1.2\n").socket().close();
      other.expect("repeat=", ".lost ").answer(520, "{'type':'urn:weir:out_of_reach'}");
      var repeat = lost.expect("repeat=", ".lost ", ".1.4\n");

      var later = client.produceAsync("/later", BATCH);
      other.expect("later").answer(201, "{'id':'2'}");
      assertEquals("2", later.get().id());
      repeat.answer(201, "{'id':'1','repeated':true,'nodes':2}");
      assertTrue(first.get().repeated());
      assertEquals(2, first.get().nodes().getAsInt());
    }
  }

  @Test
  void lanesAreAStackAndEndWhenIdle() {
    for (long jump : List.of(-10_000L, 20_000L)) {
      var lanes = new Lanes();
      Lanes.Lane first = lanes.take();
      Lanes.Lane second = lanes.take();
      lanes.keep(first);
      lanes.keep(second);
      first.idleSinceWallMillis += jump;
      assertSame(second, lanes.take());
      assertNotEquals(first.name, lanes.take().name);
    }
  }

  @Test
  void repeatNamesAtMostFourNodes() {
    var tag = new Tag(new Lanes());
    int node = 0;
    for (String query : List.of("", "?.0", "?.0.1", "?.0.1.2", "?.0.1.2.3", "?")) {
      Request stamped = tag.stamp(Request.get(""), Target.of(String.valueOf(node++)));
      assertEquals(query, stamped.target().replaceFirst("repeat=\\d+", ""));
      tag.noteLoss();
    }
  }
}
