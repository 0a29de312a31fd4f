package weir.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.ProxySelector;
import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The client's HTTP, its pool, its futures and its shared requests. */
@Timeout(120)
class ConnectionsTest {
  private static final ProduceOptions KEYED = ProduceOptions.defaults().key("k");
  private static final NewEvent EVENT = NewEvent.text("x");
  private static final String STORED = "{'id':'0000000000000000000900001'}";
  private static final String SIZED =
      "HTTP/1.1 201 X\r\nWeir-Cluster: a\r\nContent-Length: 10\r\n\r\n{\"id\":\"1\"}";

  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final FakeNode node;
  private final WeirClient client;

  ConnectionsTest() throws IOException {
    node = new FakeNode();
    client = node.client().maxConnections(1).build();
  }

  @AfterEach
  void close() throws IOException {
    threads.shutdownNow();
    node.close();
    client.close();
  }

  @Test
  void closeWaitsForFuturesAndLeavesNoThreadOrConnection() throws Exception {
    var before = Thread.getAllStackTraces().keySet();
    var future = client.produceAsync("/a", EVENT);
    var call = node.expect();
    var started = new ArrayList<>(Thread.getAllStackTraces().keySet());
    started.removeIf(thread -> before.contains(thread) || !thread.getName().startsWith("weir-"));
    var closed = threads.submit(client::close);
    call.write(SIZED.replace("\"1\"", "\"0000000000000000000900001\"").replace(": 10", ": 34"));
    closed.get();
    assertEquals(1, future.getNow(null).count());
    call.expectClosed();
    assertFalse(started.isEmpty() || started.stream().anyMatch(Thread::isAlive));
    assertFails(IllegalStateException.class, client.produceAsync("/a", EVENT));
  }

  @Test
  void connectionIsUsedAgainUnlessTheNodeHasWrittenToIt() throws Exception {
    var first = client.produceAsync("/a", KEYED, EVENT);
    var call = node.expect().write("HTTP/1.1 100 Continue\r\n\r\n" + SIZED);
    first.get();
    var second = client.produceAsync("/b", KEYED, EVENT);
    call.expectNext("%2Fb").write(SIZED + "HTTP/1.1 503 X\r\n\r\n");
    second.get();
    var third = client.transactAsync(List.of(Part.append("/c", List.of(EVENT))));
    node.expect("/transactions").answer(201, STORED);
    third.get();
    call.expectClosed();
  }

  @Test
  void closingAReaderLeavesItsFormerConnectionToTheNextRequest() throws Exception {
    var reader = client.read();
    var peeked = threads.submit(reader.iterator()::hasNext);
    var call = node.expect().write(SIZED.replace("201", "200"));
    assertTrue(peeked.get());
    var write = client.produceAsync("/a", KEYED, EVENT);
    call.expectNext("POST");
    reader.close();
    call.write(SIZED);
    assertFalse(write.get().repeated());
  }

  @Test
  void answerThatIsCutAnywhereIsNoSuccess() throws Exception {
    String chunked =
        "HTTP/1.1 201 X\r\nWeir-Cluster: a\r\nTransfer-Encoding: chunked\r\n\r\n"
            + "4;a=b\r\n{\"id\r\n6\r\n\":\"1\"}\r\n0\r\nTrailer: 1\r\n\r\n";
    for (String answer : List.of(SIZED, chunked)) {
      for (int size = 0; size < answer.length(); size++) {
        var write = client.produceAsync("/a", EVENT, EVENT);
        node.expect().write(answer.substring(0, size)).socket().close();
        assertFails(UnknownOutcomeException.class, write);
      }
    }
    var write = client.produceAsync("/a", EVENT, EVENT);
    node.expect().write(chunked);
    assertEquals("1", write.get().id());
  }

  @Test
  void uploadThatTheNodeDoesNotTakeEnds() throws Exception {
    try (var impatient = node.client().timeout(Duration.ofSeconds(1)).build()) {
      var first = impatient.produceAsync("/a", EVENT); // so that the upload needs no probe
      node.expect().answer(201, STORED);
      first.get();
      var large = NewEvent.bytes(new byte[16 << 20]);
      var error = assertThrows(UnknownOutcomeException.class, () -> impatient.produce("/a", large));
      assertTrue(error.getMessage().contains("silent"), error.getMessage());
    }
  }

  @Test
  void waitingFuturesShareARequestAndACancelledFutureIsLeftOut() throws Exception {
    var holder = client.produceAsync("/holder", KEYED, EVENT);
    var held = node.expect("holder");
    var first = client.produceAsync("/a", EVENT);
    client.produceAsync("/cancelled", EVENT).cancel(true);
    var second = client.produceAsync("/b", EVENT);
    holder.cancel(true);
    held.expectClosed();
    var call = node.expect("POST /events HTTP", "\"/a\"", "\"/b\"");
    assertFalse(call.text().contains("cancelled"));
    call.answer(201, "{'id':'0000000000000000000900001','count':2}");
    assertEquals("0000000000000000000900001", first.get().id());
    assertEquals("0000000000000000001000001", second.get().id());
  }

  @Test
  void sharedRequestIsRepeatedSinglyOnlyIfItWasRefused() throws Exception {
    var refused = client.produceAsync("/a", EVENT);
    node.expect("POST /events HTTP").answer(429, "slow down");
    node.expect("namespace=%2Fa").answer(201, STORED);
    refused.get();
    var miscounted = client.produceAsync("/a", EVENT);
    node.expect().answer(201, "{'id':'0000000000000000000900001','count':2}");
    assertFails(UnknownOutcomeException.class, miscounted);
  }

  @Test
  void unfinishedFuturesTakeBoundedMemory() throws Exception {
    var large = client.produceAsync("/a", NewEvent.text("x".repeat(64 << 20)));
    assertFails(UnavailableException.class, client.produceAsync("/a", EVENT));
    large.cancel(true);
  }

  @Test
  void requestsGoThroughTheProxyOfTheJvm() throws Exception {
    ProxySelector before = ProxySelector.getDefault();
    ProxySelector.setDefault(ProxySelector.of(node.address()));
    try (var plain = WeirClient.builder("http://node.invalid:3000/weir").build();
        var secure = WeirClient.builder("https://node.invalid").build()) {
      var write = plain.produceAsync("/a", KEYED, EVENT);
      node.expect("POST http://node.invalid:3000/weir/events?").answer(201, STORED);
      write.get();
      write = secure.produceAsync("/a", KEYED, EVENT);
      var tunnel = node.expect("CONNECT node.invalid:443 ").write("HTTP/1.1 200 OK\r\n\r\n");
      assertEquals(22, tunnel.socket().getInputStream().read(), "a TLS handshake");
      write.cancel(true);
    } finally {
      ProxySelector.setDefault(before);
    }
  }

  @Test
  void proxyCannotAnswerForANodeWithTls() throws Exception {
    ProxySelector before = ProxySelector.getDefault();
    ProxySelector.setDefault(ProxySelector.of(node.address()));
    try (var secure = WeirClient.builder("https://[::1]:3000").build()) {
      var write = secure.produceAsync("/a", EVENT, EVENT);
      try {
        node.expect("CONNECT [::1]:3000 ").write("HTTP/1.1 200 OK\r\n\r\n" + SIZED).expectClosed();
      } finally {
        write.cancel(true);
      }
    } finally {
      ProxySelector.setDefault(before);
    }
  }

  @Test
  void ambiguousHeadIsNoSuccess() throws Exception {
    for (String header : List.of("Content-Length: 99", "Weir-Last-Id: 1\rA: b")) {
      var write = client.produceAsync("/a", EVENT, EVENT);
      node.expect().write(SIZED.replace("Weir-Cluster", header + "\r\nWeir-Cluster"));
      assertFails(UnknownOutcomeException.class, write);
    }
  }

  @Test
  void anyConnectionHeaderMayAskForTheClose() throws Exception {
    var write = client.produceAsync("/a", EVENT, EVENT);
    String lines = " \u0445\r\nConnection: close\r\nConnection: keep-alive\r\n"; // 0xd1 0x85
    node.expect().write(SIZED.replace(" X\r\n", lines)).expectClosed();
    assertEquals("1", write.get().id());
  }

  @Test
  void forgottenClientLosesItsConnectionsWhenAnotherConnects() throws Exception {
    var write = threads.submit(() -> node.client().build().produce("/a", EVENT));
    var forgotten = node.expect().write(SIZED).socket();
    write.get();
    forgotten.setSoTimeout(10);
    while (true) {
      System.gc();
      var next = client.produceAsync("/a", EVENT, EVENT);
      node.expect().answer(201, STORED);
      next.get();
      try {
        assertEquals(-1, forgotten.getInputStream().read());
        return;
      } catch (SocketTimeoutException stillOpen) {
        // The collector may need another round.
      }
    }
  }

  @Test
  void callbackFindsTheMemoryOfItsFutureFree() throws Exception {
    var large = client.produceAsync("/a", NewEvent.text("x".repeat(64 << 20)));
    var next = large.handle((result, error) -> client.produceAsync("/a", EVENT));
    large.cancel(true);
    assertTrue(next.get().cancel(true), "the next write has failed");
  }

  @Test
  void callbackOfACancelledFutureMayCloseTheClient() throws Exception {
    var write = client.produceAsync("/a", EVENT);
    var closed = write.handle((result, error) -> closeClient());
    var call = node.expect();
    threads.submit(() -> write.cancel(true));
    call.expectClosed();
    closed.get();
  }

  @Test
  void callbackMayCloseTheClientWhileAWorkerRuns() throws Exception {
    var running = threads.submit(client.worker("s").build(Job::ack));
    node.expect("/next");
    var closed = client.produceAsync("/a", EVENT).thenApply(result -> closeClient());
    node.expect("/events").answer(201, STORED);
    node.expect("/next").answer(200, "{}");
    running.get();
    closed.get();
  }

  @Test
  void handlerMayUseFuturesWhileTheClientWaitsForItsJob() throws Exception {
    Worker.Handler handler =
        job -> {
          client.close();
          client.produceAsync("/a", EVENT).get();
        };
    var running = threads.submit(client.worker("s").build(handler));
    node.expect("/next").answer(200, WeirClientTest.JOBS);
    node.expect("/events").answer(201, STORED);
    node.expect("/ack", "L1").answer(200, "{}");
    node.expect("/return", "L2").answer(200, "{}");
    running.get();
  }

  @Test
  void writeGoesOnAfterItsFutureHasTimedOut() throws Exception {
    client.produceAsync("/holder", KEYED, EVENT);
    var held = node.expect("holder");
    client.produceAsync("/late", KEYED, EVENT).completeExceptionally(new TimeoutException());
    var closed = threads.submit(client::close);
    held.answer(201, STORED);
    node.expect("late").answer(201, STORED);
    closed.get();
  }

  private Void closeClient() {
    client.close();
    return null;
  }

  private static void assertFails(Class<?> type, CompletableFuture<?> future) {
    assertInstanceOf(type, assertThrows(CompletionException.class, future::join).getCause());
  }
}
