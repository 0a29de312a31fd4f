package weir.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class WeirClientTest {
  static final String JOBS =
      "{'ack_wait_ms':900000,'events':" + "[{'id':'1','lease':'L1'},{'id':'2','lease':'L2'}]}";
  private static final String DENIED = "{'type':'urn:weir:denied','detail':'no'}";

  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final FakeNode node;
  private final WeirClient client;

  WeirClientTest() throws IOException {
    node = new FakeNode();
    client = node.client().build();
  }

  @AfterEach
  void close() throws IOException {
    threads.shutdownNow();
    node.close();
    client.close();
  }

  @Test
  void closingTheClientEndsATailAndItsConnection() throws Exception {
    var caughtUp = new CountDownLatch(1);
    var reader = client.read(ReadOptions.matching().follow().onCaughtUp(caughtUp::countDown));
    var count = threads.submit(() -> reader.stream().count());
    var call = node.expect("follow").begin(200, "{'id':'1'}\n{'mark':'caught-up'}\n");
    caughtUp.await();
    client.close();
    assertEquals(1, count.get());
    call.expectClosed();
    assertThrows(IllegalStateException.class, () -> client.produce("/a", NewEvent.text("")));
  }

  @Test
  void cursorDoesNotPassAnEventThatWasOnlyPeekedAt() throws Exception {
    var reader = client.read(ReadOptions.matching().from("c0"));
    var peeked = threads.submit(reader.iterator()::hasNext);
    node.expect().answer(200, "{'id':'1','cursor':'c1'}\n");
    assertTrue(peeked.get());
    assertEquals(Optional.of("c0"), reader.cursor());
    reader.iterator().next();
    assertEquals(Optional.of("c1"), reader.cursor());
  }

  @Test
  void readByNumberResumesAndReportsAGapOnce() throws Exception {
    var removals = new ArrayList<Removal>();
    var reader = client.read(ReadOptions.matching("/a").fromNumber(1).onGone(removals::add));
    var ids = threads.submit(() -> reader.stream().map(Event::id).toList());
    String gap = "{'mark':'gone','names':'/a','first_number':2,'last_number':3}\n";
    node.expect("from-number=1").answer(200, "{'id':'1','number':1}\n" + gap + "{'id':'4");
    node.expect("from-number=2").answer(200, gap + "{'id':'4','number':4}\n{'mark':'end'}\n");
    assertEquals(List.of("1", "4"), ids.get());
    assertEquals(1, removals.size());
  }

  @Test
  void closedReadNeverLooksComplete() {
    var events = client.read().iterator();
    client.close();
    assertThrows(CancellationException.class, events::hasNext);
  }

  @Test
  void failedReadNeverLooksComplete() throws Exception {
    var events = client.read().iterator();
    var first = failure(GoneException.class, events::hasNext);
    node.expect().answer(200, "{'mark':'error','type':'urn:weir:gone','maybe':true}\n");
    assertTrue(first.get().maybe());
    assertThrows(GoneException.class, events::hasNext);
  }

  @Test
  void interruptedWriteHasAnUnknownOutcomeAndAKey() throws Exception {
    var options = ProduceOptions.defaults().expect(Expect.NONE);
    var error =
        failure(
            UnknownOutcomeException.class, () -> client.produce("/a", options, NewEvent.text("")));
    var call = node.expect("expect=none");
    threads.shutdownNow();
    assertTrue(call.text().contains(error.get().key().orElseThrow()));
    call.expectClosed();
  }

  @Test
  void tooFewReplicasAreAnErrorWithTheResult() throws Exception {
    var options = ProduceOptions.defaults().replicas(2);
    var error =
        failure(
            NotReplicatedException.class, () -> client.produce("/a", options, NewEvent.text("")));
    node.expect("replicas=2").answer(202, "{'id':'7','nodes':1}");
    assertEquals("7", error.get().produced().id());
  }

  @Test
  void expiredTokenIsRenewedOnce() throws Exception {
    var calls = new AtomicInteger();
    try (var renewing = node.client().token(() -> "t" + calls.incrementAndGet()).build()) {
      var error = failure(DeniedException.class, renewing.read().iterator()::hasNext);
      node.expect("Bearer t1").answer(403, DENIED);
      node.expect("Bearer t1").answer(401, DENIED);
      node.expect("Bearer t2").answer(401, DENIED);
      assertEquals(401, error.get().status());
    }
  }

  @Test
  void errorsDoNotQuoteTokens() {
    try (var bad = node.client().token("secret\nx").build()) {
      assertFalse(
          assertThrows(IllegalArgumentException.class, bad.read().iterator()::hasNext)
              .toString()
              .contains("secret"));
    }
    assertFalse(
        assertThrows(IllegalArgumentException.class, () -> WeirClient.builder("http://a:secret b"))
            .toString()
            .contains("secret"));
  }

  @Test
  void stoppedWorkerReturnsTheJobsThatWereOnTheirWay() throws Exception {
    Worker worker = client.worker("s").build(Job::ack);
    var running = threads.submit(worker);
    var poll = node.expect("/next");
    worker.stop();
    poll.expectClosed();
    String id = poll.text().replaceAll("(?s).*\"request\":\"([^\"]+).*", "$1");
    node.expect("/next", id).answer(200, JOBS);
    node.expect("/return", "L1", "L2").answer(200, "{}");
    running.get();
  }

  @Test
  void exceptionFailsAJobAndAnInterruptReturnsIt() throws Exception {
    var running =
        threads.submit(
            client
                .worker("s")
                .build(
                    job -> {
                      throw job.event().id().equals("1")
                          ? new IOException("broken")
                          : new InterruptedException();
                    }));
    node.expect("/next").answer(200, JOBS);
    var nack = node.expect("/nack", "L1", "broken");
    assertFalse(nack.text().contains("delay"));
    nack.answer(200, "{}");
    node.expect("/return", "[\"L2\"]").answer(200, "{}");
    running.get();
    for (Thread thread : Thread.getAllStackTraces().keySet()) {
      if (thread.getName().equals("weir-leases")) {
        thread.join();
      }
    }
  }

  @Test
  void handlerMayCloseTheClient() throws Exception {
    var running = threads.submit(client.worker("s").build(job -> client.close()));
    node.expect("/next").answer(200, JOBS);
    node.expect("/ack", "L1").answer(200, "{}");
    node.expect("/return", "L2").answer(200, "{}");
    running.get();
    assertThrows(IllegalStateException.class, client.read().iterator()::hasNext);
  }

  @Test
  void interruptDoesNotLoseAnAck() throws Exception {
    Worker.Handler handler =
        job -> {
          Thread.currentThread().interrupt();
          job.ack();
        };
    var running = threads.submit(client.worker("s").build(handler));
    node.expect("/next").answer(200, JOBS);
    node.expect("/ack", "L1").answer(200, "{}");
    node.expect("/return", "[\"L2\"]").answer(200, "{}");
    running.get();
  }

  @Test
  void interruptEndsTheWaitForAnotherThreadsToken() throws Exception {
    var asked = new CountDownLatch(1);
    var issued = new Semaphore(0);
    Supplier<String> slow =
        () -> {
          asked.countDown();
          issued.acquireUninterruptibly();
          return "t";
        };
    var tokens = new Tokens(slow, false, 30_000);
    threads.submit(() -> tokens.get(new Cancellation()));
    asked.await();
    Callable<?> interrupted =
        () -> {
          Thread.currentThread().interrupt();
          return tokens.get(new Cancellation());
        };
    try {
      failure(CancellationException.class, interrupted).get();
    } finally {
      issued.release();
    }
  }

  @Test
  void workerStopsWhileItsTokenFunctionIgnoresInterrupts() throws Exception {
    var interrupted = new CountDownLatch(1);
    var issued = new Semaphore(0);
    var calls = new AtomicInteger();
    Supplier<String> stuck =
        () -> {
          calls.incrementAndGet();
          assertThrows(InterruptedException.class, issued::acquire);
          interrupted.countDown();
          issued.acquireUninterruptibly();
          return "late";
        };
    try (var waiting = node.client().token(stuck).timeout(Duration.ofSeconds(1)).build()) {
      Worker worker = waiting.worker("s").build(Job::ack);
      var running = threads.submit(worker);
      interrupted.await();
      worker.stop();
      running.get();
      threads.submit(waiting.worker("s").build(Job::ack));
      issued.release();
      node.expect("Bearer late");
      assertEquals(1, calls.get());
      node.close();
    }
  }

  @Test
  void applicationsMapperWritesAndReadsEvents() throws Exception {
    record Order(String item) {}
    var mapper =
        new ObjectMapper()
            .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
            .registerModule(
                new SimpleModule().addSerializer(Instant.class, ToStringSerializer.instance));
    NewEvent written = NewEvent.json(Map.of("item", "eggs", "at", Instant.EPOCH), mapper);
    ObjectNode fields = Json.parse(Json.lines(List.of(written), NewEvent::write));
    var event = new Event(Line.of(fields.put("id", "1")));
    assertTrue(event.text().contains("1970-01-01T00:00:00Z"));
    assertEquals(new Order("eggs"), event.json(Order.class, mapper));
  }

  @Test
  void answerWithoutAnIdIsNoSuccess() throws Exception {
    var error =
        failure(UnknownOutcomeException.class, () -> client.produce("/a", NewEvent.text("")));
    node.expect().answer(200, "{'ok':true}");
    error.get();
  }

  private <T extends Throwable> Future<T> failure(Class<T> type, Callable<?> call) {
    return threads.submit(() -> assertThrows(type, call::call));
  }
}
