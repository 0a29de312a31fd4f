import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.function.Function;
import weir.client.ConflictException;
import weir.client.DeliveryOptions;
import weir.client.Event;
import weir.client.Expect;
import weir.client.NewEvent;
import weir.client.Part;
import weir.client.ProduceOptions;
import weir.client.Produced;
import weir.client.ReadOptions;
import weir.client.SubscriptionOptions;
import weir.client.UpdateOptions;
import weir.client.WeirClient;

/** Tries the options that the shared scenarios do not use, at the empty node with this URL. */
final class OptionChecks {
  private OptionChecks() {}

  public static void main(String[] urls) {
    try (WeirClient client = WeirClient.builder(urls).build()) {
      selectsEvents(client);
      updatesAfterATrim(client);
      closesReadersBesideWrites(client);
      setsARateThatOnlyAnUpdateReplaces(client);
      tellsOfCancelledTimers(client);
      parksAHungJob(client);
      selectsJobs(client);
    }
  }

  private static void selectsEvents(WeirClient client) {
    Produced first =
        client.produce("/a", ProduceOptions.defaults().replicas(1), NewEvent.text("1"));
    Produced rest =
        client.produce(
            "/a",
            NewEvent.text("2").withAttribute("k", "x y"),
            NewEvent.text("é😀").withParent(first.id()).withNamespace("/b"));
    var all = ReadOptions.matching().waitFor(rest.cursor());
    expect(texts(client, all.attribute("k", "x y")), "2");
    expect(texts(client, all.parent(first.id())), "é😀");
    expect(texts(client, all.stableOrder()), "1", "2", "é😀");
    Instant time = client.read("/b").stream().toList().get(0).timestamp();
    expect(texts(client, ReadOptions.matching("/b").since(time)), "é😀");
    expect(texts(client, all.since(time.plusMillis(1))));
  }

  private static void updatesAfterATrim(WeirClient client) {
    client.produce(
        "/n", ProduceOptions.defaults().expect(Expect.ANY), NewEvent.text("a"), NewEvent.text("b"));
    client.transact(List.of(Part.check("/n", Expect.EXISTS), Part.trimBefore("/n", 2)));
    Function<List<Event>, List<NewEvent>> count = events -> List.of(NewEvent.json(events.size()));
    var gone = new ArrayList<String>();
    client.update("/n", UpdateOptions.defaults().fromNumber(2), count);
    client.update(
        "/n", UpdateOptions.defaults().onGone(removal -> gone.add(removal.names())), count);
    expect(gone, "/n");
    expect(texts(client, ReadOptions.matching("/n").fromNumber(2)), "b", "1", "2");
  }

  private static void closesReadersBesideWrites(WeirClient client) {
    var reads =
        CompletableFuture.runAsync(
            () -> {
              for (int i = 0; i < 1000; i++) {
                try (var reader = client.read("/a")) {
                  reader.iterator().next();
                }
              }
            });
    while (!reads.isDone()) {
      client.produce("/beside", NewEvent.text("x"));
    }
    reads.join();
  }

  private static void setsARateThatOnlyAnUpdateReplaces(WeirClient client) {
    var plain = SubscriptionOptions.matching("/limited");
    var faster = plain.rate(7, Duration.ofMillis(1500));
    var rates = new ArrayList<String>();
    for (var options :
        List.of(
            plain.rate(5, Duration.ofMinutes(1)),
            faster,
            plain.update(true),
            faster.update(true))) {
      client.subscribe("limited", options);
      rates.add(client.subscription("limited").rate().orElseThrow());
    }
    expect(rates, "5/1m", "5/1m", "5/1m", "7/1500ms");
  }

  private static void tellsOfCancelledTimers(WeirClient client) {
    var later = ProduceOptions.defaults().delay(Duration.ofHours(1)).key("produce");
    var now = Part.append("/t", List.of(NewEvent.text("")));
    var parts = List.of(now.delay(Duration.ofHours(1)), now);
    String first = client.produce("/t", later, NewEvent.text("")).timer().orElseThrow();
    String second = client.transact("transaction", parts).parts().get(0).timer().orElseThrow();
    Produced repeat = client.produce("/t", later, NewEvent.text(""));
    expect(List.of(repeat.timer().orElseThrow(), "" + repeat.cancelled()), first, "false");
    for (boolean cancelled : List.of(false, true)) {
      var part = client.transact("transaction", parts).parts().get(0);
      expect(List.of(part.timer().orElseThrow(), "" + part.cancelled()), second, "" + cancelled);
      client.cancelTimer(second);
    }
    client.cancelTimer(first);
    try {
      throw new AssertionError("no conflict: " + client.produce("/t", later, NewEvent.text("")));
    } catch (ConflictException conflict) {
      expect(List.of("" + conflict.getMessage().contains(first)), "true");
    }
  }

  private static void parksAHungJob(WeirClient client) {
    var delivery = DeliveryOptions.empty().attempts(2).retryDelay(Duration.ZERO);
    client.subscribe("hung", SubscriptionOptions.matching("/hung").delivery(delivery));
    client.produce("/hung", NewEvent.text(""));
    var builder = client.worker("hung").timeLimit(Duration.ofMillis(20));
    try (var worker = builder.build(job -> new CountDownLatch(1).await());
        var parked = client.read(ReadOptions.matching("/$weir/parked/hung").follow())) {
      new Thread(worker).start();
      List<String> reason = parked.iterator().next().attributes().get("reason");
      expect(reason, "the job has exceeded its time limit of 20 ms");
    }
  }

  private static void selectsJobs(WeirClient client) {
    client.subscribe(
        "s", SubscriptionOptions.matching("/a").from("end").attribute("k", "x y").groupKey("1"));
    client.produce("/a", NewEvent.text("other"), NewEvent.text("job").withAttribute("k", "x y"));
    var handled = new ArrayList<String>();
    client
        .worker("s")
        .build(
            job -> {
              handled.add(job.event().text());
              client.close();
            })
        .run();
    expect(handled, "job");
  }

  private static List<String> texts(WeirClient client, ReadOptions options) {
    return client.read(options).stream().map(Event::text).toList();
  }

  private static void expect(List<String> found, String... expected) {
    if (!found.equals(List.of(expected))) {
      throw new AssertionError(found + " is not " + List.of(expected));
    }
  }
}
