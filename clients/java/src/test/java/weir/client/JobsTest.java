package weir.client;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class JobsTest {
  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final FakeNode node;
  private final WeirClient client;

  JobsTest() throws IOException {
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
  void timeLimitFailsAHungJobAndFreesTheWorker() throws Exception {
    var release = new CompletableFuture<Void>();
    var late = new CompletableFuture<Job>();
    Worker.Handler hung =
        job -> {
          assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
          late.complete(job);
          release.join();
        };
    threads.submit(client.worker("s").timeLimit(Duration.ofMillis(20)).build(hung));
    try {
      deliver();
      node.expect("/nack", "time limit of 20 ms").answer(200, "{}");
      node.expect("/next");
      assertThrows(CancellationException.class, () -> late.get().reply(NewEvent.text("")));
      late.get().ack(); // it would wait for the node, if it sent anything
    } finally {
      release.complete(null);
    }
  }

  @Test
  void verdictThatTheTimeLimitProvokesIsIgnored() throws Exception {
    Worker.Handler handler =
        job -> {
          assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
          job.ack();
        };
    threads.submit(client.worker("s").timeLimit(Duration.ofMillis(20)).build(handler));
    deliver();
    node.expect("/nack", "time limit").answer(200, "{}");
    node.expect("/next");
  }

  @Test
  void handlerWithinItsTimeLimitMayParkAndCloseTheClient() throws Exception {
    Worker.Handler handler =
        job -> {
          if (job.event().id().equals("1")) {
            throw new ParkException("hopeless");
          }
          client.close();
        };
    var running = threads.submit(client.worker("s").timeLimit(Duration.ofDays(1)).build(handler));
    node.expect("/next").answer(200, WeirClientTest.JOBS);
    node.expect("/park", "L1", "hopeless").answer(200, "{}");
    node.expect("/ack", "L2").answer(200, "{}");
    running.get();
  }

  @Test
  void interruptReachesAHandlerWithATimeLimit() throws Exception {
    var started = new CountDownLatch(1);
    Worker.Handler handler =
        job -> {
          started.countDown();
          new CountDownLatch(1).await();
        };
    var running = threads.submit(client.worker("s").timeLimit(Duration.ofDays(1)).build(handler));
    node.expect("/next").answer(200, WeirClientTest.JOBS);
    started.await();
    threads.shutdownNow();
    node.expect("/return", "L1", "L2").answer(200, "{}");
    running.get();
  }

  private void deliver() throws IOException {
    String job = "{'id':'9','namespace':'/orders/1','lease':'L'}";
    node.expect("/next").answer(200, "{'ack_wait_ms':900000,'events':[" + job + "]}");
  }
}
