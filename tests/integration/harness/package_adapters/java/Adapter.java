import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import java.util.stream.StreamSupport;
import weir.client.Committed;
import weir.client.DeliveryOptions;
import weir.client.Event;
import weir.client.EventReader;
import weir.client.Expect;
import weir.client.Job;
import weir.client.NewEvent;
import weir.client.ParkException;
import weir.client.Part;
import weir.client.ProduceOptions;
import weir.client.Produced;
import weir.client.ReadOptions;
import weir.client.SubscriptionOptions;
import weir.client.SubscriptionState;
import weir.client.UpdateOptions;
import weir.client.VersionConflictException;
import weir.client.WaitingTimer;
import weir.client.WeirClient;
import weir.client.WeirException;
import weir.client.Worker;

/** Runs the commands of package_client.py with the Java package. Its arguments are URLs. */
final class Adapter {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final HexFormat HEX = HexFormat.of();
  private static final BufferedReader IN =
      new BufferedReader(new InputStreamReader(System.in, UTF_8));
  private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);

  private final WeirClient client;
  private final JsonNode command;
  private final String namespace;
  private Worker worker;
  private int handled;
  private WeirException refusal; // of a park

  private Adapter(WeirClient client, JsonNode command) {
    this.client = client;
    this.command = command;
    namespace = text("namespace");
  }

  public static void main(String[] urls) throws IOException {
    try (WeirClient client = connect(urls)) {
      for (String line = IN.readLine(); line != null; line = IN.readLine()) {
        try {
          say("ok", new Adapter(client, JSON.readTree(line)).run());
        } catch (WeirException
            | IllegalStateException
            | IllegalArgumentException
            | UncheckedIOException e) {
          OUT.println(describe(e));
        }
      }
    }
  }

  private static WeirClient connect(String[] urls) throws IOException {
    Map<String, String> env = System.getenv();
    var builder =
        WeirClient.builder(urls)
            .timeout(seconds(JSON.readTree(env.get("ADAPTER_TIMEOUT"))))
            .token(env.get("WEIR_TOKEN"));
    if (env.containsKey("ADAPTER_TOKEN_FILE")) {
      builder.token(new TokenFile(Path.of(env.get("ADAPTER_TOKEN_FILE"))));
    }
    if (env.containsKey("ADAPTER_MAX_CONNECTIONS")) {
      builder.maxConnections(Integer.parseInt(env.get("ADAPTER_MAX_CONNECTIONS")));
    }
    if (env.containsKey("ADAPTER_CERTIFICATE")) {
      builder.clientCertificate(Path.of(env.get("ADAPTER_CERTIFICATE")), "secret".toCharArray());
    }
    if (env.containsKey("ADAPTER_CA")) {
      builder.trustedCertificates(Path.of(env.get("ADAPTER_CA")));
    }
    if (env.containsKey("ADAPTER_CLUSTER")) {
      builder.cluster(UUID.fromString(env.get("ADAPTER_CLUSTER")));
    }
    return builder.build();
  }

  private Object run() {
    switch (text("do")) {
      case "consume" -> consume();
      case "work" -> work();
      case "subscribe" -> subscribe();
      case "pause" -> pause();
      case "limit_rate" -> limitRate();
      case "change" -> client.changeSubscription(text("name"), delivery());
      default -> {
        return ask();
      }
    }
    return null;
  }

  private Object ask() {
    return switch (text("do")) {
      case "produce", "produce_batch" ->
          command.hasNonNull("cancel_after") ? produceUntilCancelled() : produce();
      case "produce_many" -> produceMany();
      case "pattern_of" -> WeirClient.patternOf(namespace);
      case "increment" ->
          outcome(
                  client
                      .update(namespace, events -> List.of(NewEvent.json(events.size() + 1)))
                      .orElseThrow())
              .retain("number");
      case "timers" -> timers(text("pattern"));
      case "timer" -> timer(text("id"));
      case "cancel_timer" -> client.cancelTimer(text("id"));
      case "state" -> state();
      case "withdraw" -> withdraw();
      case "transact" -> transact();
      default -> throw new UnsupportedOperationException(text("do"));
    };
  }

  private void subscribe() {
    var options =
        SubscriptionOptions.matching(patterns()).delivery(delivery()).update(flag("update"));
    for (var attribute : command.path("attributes").properties()) {
      for (String value : strings(attribute.getValue())) {
        options = options.attribute(attribute.getKey(), value);
      }
    }
    for (var any : command.path("any_attributes").properties()) {
      options = options.anyAttribute(any.getKey(), strings(any.getValue()).toArray(String[]::new));
    }
    client.subscribe(text("name"), options);
  }

  private void pause() {
    if (flag("paused")) {
      client.pauseSubscription(text("name"));
    } else {
      client.resumeSubscription(text("name"));
    }
  }

  private void limitRate() {
    if (integer("per_minute") > 0) {
      client.limitRate(text("name"), integer("per_minute"), Duration.ofMinutes(1));
    } else {
      client.removeRateLimit(text("name"));
    }
  }

  private JsonNode state() {
    SubscriptionState state = client.subscription(text("name"));
    return JSON.createObjectNode()
        .put("paused", state.isPaused())
        .put("rate", state.rate().orElse(null));
  }

  private List<JsonNode> timers(String pattern) {
    var timers = flag("linearizable") ? client.linearizableTimers(pattern) : client.timers(pattern);
    return timers.map(Adapter::row).toList();
  }

  private JsonNode timer(String id) {
    return row(flag("linearizable") ? client.linearizableTimer(id) : client.timer(id));
  }

  private static JsonNode row(WaitingTimer timer) {
    return JSON.createObjectNode()
        .put("id", timer.id())
        .put("namespace", timer.namespace())
        .put("due", timer.due().toString())
        .put("text", timer.text())
        .put("cut", timer.isCut());
  }

  private JsonNode produce() {
    var events = new ArrayList<NewEvent>();
    for (String data : strings(command.get(command.has("hex") ? "hex" : "data"))) {
      NewEvent event =
          command.has("hex") ? NewEvent.bytes(HEX.parseHex(data)) : NewEvent.text(data);
      for (var attribute : command.path("attributes").properties()) {
        for (String value : strings(attribute.getValue())) {
          event = event.withAttribute(attribute.getKey(), value);
        }
      }
      events.add(event);
    }
    var options = ProduceOptions.defaults();
    options = set(options, "key", (o, value) -> o.key(value.asText()));
    options = set(options, "expect", (o, value) -> o.expect(Expect.version(value.asLong())));
    options = set(options, "replicas", (o, value) -> o.replicas(value.asInt()));
    options = set(options, "delay", (o, value) -> o.delay(seconds(value)));
    options = set(options, "at", (o, value) -> o.at(Instant.parse(value.asText())));
    options = flag("local") ? options.local() : options;
    Produced produced = client.produce(namespace, options, events);
    return outcome(produced)
        .put("id", produced.id())
        .put("count", produced.count())
        .put("nodes", produced.nodes().orElse(0))
        .put("timer", produced.timer().orElse(null))
        .put("due", produced.due().map(Instant::toString).orElse(null));
  }

  private JsonNode produceUntilCancelled() {
    var result = new CompletableFuture<JsonNode>();
    Thread caller = start(this::produce, result);
    try {
      caller.join(seconds(command.get("cancel_after")).toMillis());
      boolean cancelled = !result.isDone();
      caller.interrupt();
      caller.join();
      return cancelled && result.isCompletedExceptionally()
          ? JSON.createObjectNode().put("cancelled", true)
          : await(result);
    } catch (InterruptedException e) {
      throw new IllegalStateException(e);
    }
  }

  private List<List<JsonNode>> produceMany() {
    var results = new ArrayList<CompletableFuture<List<JsonNode>>>();
    for (JsonNode events : command.get("callers")) {
      var result = new CompletableFuture<List<JsonNode>>();
      start(
          () -> StreamSupport.stream(events.spliterator(), false).map(this::produceOne).toList(),
          result);
      results.add(result);
    }
    say("item", Map.of("started", true));
    return results.stream().map(Adapter::await).toList();
  }

  private JsonNode produceOne(JsonNode event) {
    try {
      Object result = new Adapter(client, ((ObjectNode) event).put("do", "produce")).run();
      return ((ObjectNode) result).retain("id", "repeated", "nodes", "cancelled");
    } catch (WeirException | UncheckedIOException e) {
      return describe(e);
    }
  }

  private static <T> Thread start(Supplier<T> work, CompletableFuture<T> result) {
    var thread = new Thread(() -> result.completeAsync(work, Runnable::run));
    thread.start();
    return thread;
  }

  private static <T> T await(CompletableFuture<T> result) {
    try {
      return result.join();
    } catch (CompletionException e) {
      throw e.getCause() instanceof RuntimeException cause ? cause : e;
    }
  }

  private void consume() {
    var options = ReadOptions.matching(patterns());
    options = set(options, "start", (o, value) -> o.from(value.asText()));
    options = set(options, "from_id", (o, value) -> o.fromId(value.asText()));
    options = set(options, "until", (o, value) -> o.until(Instant.parse(value.asText())));
    options = set(options, "limit", (o, value) -> o.limit(value.asLong()));
    options = set(options, "last", (o, value) -> o.last(value.asLong()));
    options = flag("follow") ? options.follow() : options;
    options = flag("latest") ? options.latest() : options;
    options = flag("gone") ? options.onGone(removal -> say("item", Map.of("gone", true))) : options;
    for (var attribute : command.path("attributes").properties()) {
      for (String value : strings(attribute.getValue())) {
        options = options.attribute(attribute.getKey(), value);
      }
    }
    for (var any : command.path("any_attributes").properties()) {
      options = options.anyAttribute(any.getKey(), strings(any.getValue()).toArray(String[]::new));
    }
    try (EventReader reader = client.read(options)) {
      for (Event event : reader) {
        say(
            "item",
            item(event)
                .put("namespace", event.namespace())
                .put("hex", HEX.formatHex(event.data()))
                .put("cursor", reader.cursor().orElse(null))
                .putPOJO("attributes", event.attributes()));
      }
    }
  }

  private JsonNode withdraw() {
    var options = set(UpdateOptions.defaults(), "key", (o, value) -> o.key(value.asText()));
    options = flag("skip_plain") ? options.skipPlain() : options;
    return client.update(namespace, options, this::withdrawal).map(Adapter::outcome).orElse(null);
  }

  private List<NewEvent> withdrawal(List<Event> events) {
    if (events.stream().mapToLong(event -> event.json(Long.class)).sum() >= integer("amount")) {
      return List.of(NewEvent.json(-integer("amount")));
    }
    if (flag("raises")) {
      throw new IllegalStateException("not enough money");
    }
    return List.of();
  }

  private JsonNode transact() {
    var parts = new ArrayList<Part>();
    command.get("parts").forEach(part -> parts.add(partOf(part)));
    Committed committed =
        command.hasNonNull("key") ? client.transact(text("key"), parts) : client.transact(parts);
    ObjectNode answer = JSON.createObjectNode().put("repeated", committed.repeated());
    var results = answer.putArray("parts");
    for (var part : committed.parts()) {
      results
          .addObject()
          .put("count", part.count())
          .put("version", orNull(part.version()))
          .put("timer", part.timer().orElse(null))
          .put("due", part.due().map(Instant::toString).orElse(null))
          .put("cancelled", part.cancelled());
    }
    return answer;
  }

  private static Part partOf(JsonNode part) {
    String name = part.get("namespace").asText();
    Expect expect = Expect.version(part.path("expect").asLong());
    if (part.has("cancel")) {
      return Part.cancel(name, part.get("cancel").asText());
    }
    if (!part.has("events")) {
      return part.has("keep")
          ? Part.trimToLast(name, part.get("keep").asLong())
          : Part.check(name, expect);
    }
    var events = strings(part.get("events")).stream().map(NewEvent::text).toList();
    Part all = part.has("expect") ? Part.append(name, events, expect) : Part.append(name, events);
    if (part.has("at")) {
      return all.at(Instant.parse(part.get("at").asText()));
    }
    return part.has("delay") ? all.delay(seconds(part.get("delay"))) : all;
  }

  private DeliveryOptions delivery() {
    var options = DeliveryOptions.empty();
    options = set(options, "attempts", (o, value) -> o.attempts(value.asInt()));
    options = set(options, "concurrency", (o, value) -> o.concurrency(value.asInt()));
    options = set(options, "ack_wait", (o, value) -> o.ackWait(seconds(value)));
    options = set(options, "retry_delay", (o, value) -> o.retryDelay(seconds(value)));
    return set(options, "retry_delay_max", (o, value) -> o.retryDelayMax(seconds(value)));
  }

  private void work() {
    var builder = client.worker(text("subscription"));
    set(builder, "batch", (b, value) -> b.batch(value.asInt()));
    set(builder, "idle", (b, value) -> b.stopWhenIdle(seconds(value)));
    worker = builder.build(this::handle);
    worker.run();
    if (refusal != null) {
      throw refusal;
    }
  }

  private void park(Job job) {
    worker.stop();
    if (text("park").equals("handler")) {
      throw new ParkException("hopeless");
    }
    try {
      job.park("hopeless");
    } catch (WeirException e) {
      refusal = e;
    }
  }

  private void reply(Job job) {
    try {
      job.reply(NewEvent.text(job.event().text().toUpperCase(Locale.ROOT)));
    } catch (WeirException e) {
      refusal = e;
      worker.stop();
      throw e;
    }
  }

  private void handle(Job job) throws IOException {
    say("item", item(job.event()).put("attempt", job.attempt()));
    if (command.has("park")) {
      park(job);
    }
    if (flag("hold")) {
      IN.readLine();
    }
    if (flag("reply")) {
      reply(job);
    }
    if (job.attempt() <= integer("fail")) {
      if (command.hasNonNull("delay")) {
        job.nack("failed", seconds(command.get("delay")));
      } else {
        job.nack("failed");
      }
    }
    if (++handled == integer("stop_after")) {
      worker.stop();
    }
  }

  private <T> T set(T options, String name, BiFunction<T, JsonNode, T> setter) {
    return command.hasNonNull(name) ? setter.apply(options, command.get(name)) : options;
  }

  private String text(String name) {
    return command.path(name).asText();
  }

  private int integer(String name) {
    return command.path(name).asInt();
  }

  private boolean flag(String name) {
    return command.path(name).asBoolean();
  }

  private String[] patterns() {
    return strings(command.get("patterns")).toArray(String[]::new);
  }

  private static List<String> strings(JsonNode value) {
    return value.isArray()
        ? StreamSupport.stream(value.spliterator(), false).map(JsonNode::asText).toList()
        : Collections.singletonList(value.isNull() ? null : value.asText());
  }

  private static Duration seconds(JsonNode value) {
    return Duration.ofMillis(Math.round(value.asDouble() * 1000));
  }

  private static Long orNull(OptionalLong value) {
    return value.isPresent() ? value.getAsLong() : null;
  }

  private static ObjectNode item(Event event) {
    return JSON.createObjectNode().put("id", event.id()).put("text", event.text());
  }

  private static ObjectNode outcome(Produced produced) {
    return JSON.createObjectNode()
        .put("number", orNull(produced.number()))
        .put("repeated", produced.repeated());
  }

  private static JsonNode describe(RuntimeException error) {
    ObjectNode line =
        JSON.createObjectNode().put("error", "WeirError").put("detail", error.getMessage());
    if (error instanceof WeirException typed && error.getClass() != WeirException.class) {
      line.put("error", error.getClass().getSimpleName().replace("Exception", ""));
      typed.part().ifPresent(part -> line.put("part", part));
    }
    if (error instanceof VersionConflictException conflict) {
      line.put("version", conflict.version());
    }
    return line;
  }

  private static void say(String kind, Object value) {
    OUT.println(JSON.createObjectNode().putPOJO(kind, value));
  }
}
