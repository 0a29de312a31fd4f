package weir.client;

import static java.lang.System.Logger.Level.WARNING;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.net.SocketTimeoutException;
import java.security.cert.CertificateException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.StringJoiner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Supplier;

/** The attempts at one request: chooses the node, and decides whether to send the request again. */
final class Attempts {
  static final long FOREVER = Long.MAX_VALUE / 4;
  private static final long SILENCE_MILLIS_MAX = 10_000;
  private static final long PAUSE_MILLIS_MAX = 1000;
  private static final long FIRST_CONNECT_MILLIS_MAX = 5000;
  private static final long RETRY_AFTER_SECONDS_MAX = 10;
  private static final long UPLOAD_BYTES_PER_MILLI = 16;
  private static final long SETTLE_MILLIS = 10_000;
  private static final long REPEAT_MILLIS_MIN = 1000;
  private static final long STOP_SILENCE_MILLIS = 5000;
  private static final long STOP_RETRY_MILLIS = 2000;

  /** After these errors nothing is stored, and another node or a later attempt may succeed. */
  private static final Set<String> REFUSALS =
      Set.of(
          "no_leader",
          "busy",
          "shutting_down",
          "not_member",
          "disk_full",
          "slow",
          "wrong_cluster",
          "out_of_reach");

  /** After these statuses, a further repeat would be refused too. */
  private static final Set<Integer> LASTING_STATUSES = Set.of(400, 401, 403, 413, 501);

  private static final Request PROBE = Request.get("/livez");

  private final Cluster cluster;
  private final long timeoutMillis;
  private final long waitMillis;
  private final Cancellation cancellation;
  private final Map<Node, Exception> failures = new LinkedHashMap<>();
  private long deadline;
  private long count;
  private long silenceMillis;
  private long timeoutsInARow;
  private long retryAfterMillis;
  private Runnable slot; // frees the slot that the first attempt holds
  private Tag tag; // of a plain produce
  private Node next; // of the next repeat
  private String answeredBy; // the header Weir-Node of the last answer
  private boolean isLease;
  private boolean repeatable = true;
  private Node suspect; // of the first attempt in doubt
  private boolean hasWidened; // another thread replaces this one while it repeats a produce
  private Optional<String> warning = Optional.empty();

  private interface Decoder<T> {
    T decode(Exchange answer) throws IOException;
  }

  /** The node of an attempt. The ticket is null if the attempt is outside the pool. */
  private record Place(Node node, CompletableFuture<Void> ticket) implements AutoCloseable {
    @Override
    public void close() {
      if (ticket != null) {
        node.release(ticket);
      }
    }
  }

  /** The node may stay silent for {@code waitMillis} on purpose. */
  Attempts(Cluster cluster, long timeoutMillis, long waitMillis, Cancellation cancellation) {
    this.cluster = cluster;
    this.timeoutMillis = timeoutMillis;
    this.waitMillis = waitMillis;
    this.cancellation = cancellation;
    reset();
  }

  /** A stopping worker waits for a slow node, but not for an outage. */
  static Attempts whileStopping(Cluster cluster) {
    var attempts = new Attempts(cluster, 2 * STOP_SILENCE_MILLIS, 0, new Cancellation());
    attempts.deadline = Cluster.nowMillis() + STOP_RETRY_MILLIS;
    return attempts.forLease();
  }

  /** A request about leases needs no place, and outlasts failures of the token function. */
  Attempts forLease() {
    isLease = true;
    return this;
  }

  /** Continues a call that has already waited elsewhere. */
  Attempts until(long callDeadline) {
    deadline = callDeadline;
    if (Cluster.nowMillis() >= deadline) {
      throw busy();
    }
    return this;
  }

  Attempts inSlot(Runnable free) {
    slot = free;
    return this;
  }

  /** Lets a plain produce be repeated. */
  Attempts tagged() {
    tag = new Tag(cluster.lanes);
    return this;
  }

  static long pauseMillis(long round) {
    long longest = Math.min(PAUSE_MILLIS_MAX, 25L << Math.min(round, 10));
    return ThreadLocalRandom.current().nextLong(longest / 2, longest);
  }

  static UnknownOutcomeException unknownOutcome(Throwable cause, String key, String advice) {
    return new UnknownOutcomeException(
        "the write may have been stored: " + cause.getMessage() + "; " + advice, key, cause);
  }

  static long silenceMillis(long timeoutMillis) {
    return Math.min(SILENCE_MILLIS_MAX, timeoutMillis / 2);
  }

  /** Starts the timeout again. */
  void reset() {
    deadline = Cluster.nowMillis() + waitMillis + timeoutMillis;
    failures.clear();
    count = 0;
    timeoutsInARow = 0;
    silenceMillis = silenceMillis(Math.min(timeoutMillis, cluster.timeoutMillis));
  }

  /** Returns whether an attempt without an answer may have had its effect. */
  boolean isInDoubt() {
    return suspect != null;
  }

  /** Returns the header Weir-Warning of the successful answer. */
  Optional<String> warning() {
    return warning;
  }

  /** Returns a successful answer, which the caller reads and closes. */
  Exchange open(Request request) {
    return send(request, answer -> answer);
  }

  ObjectNode call(Request request) {
    return send(request, answer -> Json.parse(answer.document()));
  }

  /** Sends a write, which only a key or tag makes safe to repeat. The advice is for no key. */
  ObjectNode write(Request request, String advice) {
    repeatable = request.key() != null && tag == null;
    try {
      return send(request, Attempts::receipt);
    } catch (RuntimeException e) {
      // An earlier attempt may still be stored, unless the version is already too high for it.
      if (!isInDoubt()
          || (e instanceof VersionConflictException conflict && conflict.isExpectationTooLow())) {
        throw e;
      }
      throw unknownOutcome(e, request.key(), request.key() == null ? advice : keyAdvice(request));
    }
  }

  private String keyAdvice(Request request) {
    String local = " and local() at " + suspect + ", because another node may store it again";
    return "try again with the key " + request.key() + (tag == null ? "" : local);
  }

  /**
   * Sends a shared request, and repeats it only if its first attempt is in doubt. It asks for the
   * request once it has a place and a token, and returns null if it gets no request or token. After
   * an exception, see isInDoubt. The caller calls freeSlot afterwards.
   */
  ObjectNode writeShared(Supplier<Request> source) {
    repeatable = false;
    Request request = null;
    Place place = takePlace(true);
    try (place) {
      Tokens.Token token = cluster.tokens.peek();
      request = token == null ? null : source.get();
      return request == null ? null : attemptTagged(place.node, request, token, Attempts::receipt);
    } catch (IOException | WeirException e) {
      cancellation.check();
      if (e instanceof WeirException answer && !mayPass(answer)) {
        throw answer;
      }
      leave(place.node, e); // before the next request takes the slot
      if (!isRepeat()) {
        throw unavailable(null, e);
      }
      freeSlot();
      failed(place.node, e);
    }
    return send(request, Attempts::receipt);
  }

  /** Decodes the answer to a write, so that another service's JSON is not a success. */
  private static ObjectNode receipt(Exchange answer) throws IOException {
    ObjectNode fields = Json.parse(answer.document());
    if (!fields.path("id").isTextual() && !fields.path("cursor").isTextual()) {
      throw new IOException("the answer is not from weir: check the URL or proxy");
    }
    return fields;
  }

  /** Moves on to the next node, after a pause if all have failed; or throws if it must give up. */
  void failed(Node node, Exception error) {
    cancellation.check();
    leave(node, error);
    if (isRepeat()) {
      // The first one stays unless the node is silent, because it needs no other node there.
      boolean stays = next == null && !(error instanceof SocketTimeoutException);
      next = stays ? node : cluster.after(node);
    }
    int nodes = cluster.nodes.size();
    long left = deadline - Cluster.nowMillis();
    boolean hopeless = failures.values().stream().filter(Attempts::isPermanent).count() == nodes;
    if (left <= 0 || hopeless || (isInDoubt() && !repeatable && !isRepeat())) {
      throw unavailable(null, error);
    }
    timeoutsInARow = error instanceof SocketTimeoutException ? timeoutsInARow + 1 : 0;
    if (timeoutsInARow == nodes) { // the network may just be slow
      timeoutsInARow = 0;
      silenceMillis = Math.min(2 * silenceMillis, cluster.timeoutMillis);
    }
    if (++count % nodes == 0) {
      cancellation.sleep(Math.min(left, Math.max(pauseMillis(count / nodes), retryAfterMillis)));
      retryAfterMillis = 0;
    }
  }

  private void leave(Node node, Exception error) {
    Exception earlier = failures.put(node, error);
    if (earlier == null || !Objects.equals(earlier.getMessage(), error.getMessage())) {
      Cluster.LOG.log(WARNING, node + " has failed: " + error.getMessage());
    }
    // Repeats take their own turns, or they would lead other calls back to the failed node.
    if (next == null) {
      cluster.leave(node);
    }
  }

  private boolean isRepeat() {
    return tag != null && tag.isRepeat();
  }

  /** The refusal of a repeat says nothing about the earlier attempts. */
  private boolean mayPass(WeirException answer) {
    return !answer.type().equals("unsettled")
        && (isNodesFault(answer) || (isRepeat() && !LASTING_STATUSES.contains(answer.status())));
  }

  private UnavailableException unavailable(String firstCause, Exception error) {
    var message = new StringJoiner("; ", "no node has served the request (", ")");
    if (firstCause != null) {
      message.add(firstCause);
    }
    failures.forEach((node, failure) -> message.add(node + ": " + failure.getMessage()));
    return new UnavailableException(message.toString(), error);
  }

  private UnavailableException busy() {
    return unavailable(
        "all " + cluster.places + " connections were busy: see maxConnections", null);
  }

  private static boolean isRefusal(WeirException answer) {
    return answer.status() == 429 || REFUSALS.contains(answer.type());
  }

  private static boolean leavesDoubt(WeirException answer) {
    return !isRefusal(answer) && answer.status() >= 500 && answer.status() != 501;
  }

  private static boolean isNodesFault(WeirException answer) {
    return isRefusal(answer) || leavesDoubt(answer);
  }

  private static boolean isPermanent(Throwable error) {
    return error instanceof CertificateException
        || error instanceof Identity.WrongClusterException
        || (error instanceof WeirException refusal && refusal.status() == 421)
        || (error != null && isPermanent(error.getCause()));
  }

  private <T> T send(Request request, Decoder<T> decoder) {
    deadline += isRepeat() ? 0 : uploadMillis(request);
    try {
      return sendToEach(request, decoder);
    } finally {
      if (hasWidened) {
        cluster.threads.widen(-1);
      }
    }
  }

  private <T> T sendToEach(Request request, Decoder<T> decoder) {
    int lastDenial = 0;
    while (true) {
      if (isRepeat() && !hasWidened && cluster.threads.includeCaller()) {
        hasWidened = true;
        cluster.threads.widen(1);
      }
      Tokens.Token token;
      Place place;
      try {
        token = token();
        // A repeat in the pool would hold up other calls.
        place = isRepeat() ? new Place(next, null) : takePlace(!isLease && !isHeld(request));
      } catch (RuntimeException | Error e) {
        freeSlot();
        throw e;
      }
      token = Objects.requireNonNullElse(cluster.tokens.peek(), token); // the wait may be long
      Node node = place.node;
      Exception failure;
      try (place) {
        return tag == null
            ? attempt(node, request, token, decoder, repeatable)
            : attemptTagged(node, request, token, decoder);
      } catch (IOException e) {
        failure = e;
      } catch (WeirException e) {
        // A token that expires during a request gets 403, and only the repeat gets 401.
        boolean rechecks = repeatable || (isRepeat() && !cluster.tokens.isConstant);
        if (e.status() != lastDenial && (e.status() == 401 || (e.status() == 403 && rechecks))) {
          lastDenial = e.status();
          continue;
        }
        if (!mayPass(e)) {
          throw e;
        }
        failure = e;
      } finally {
        freeSlot();
      }
      failed(node, failure);
      lastDenial = 0; // the new token may expire during an outage
    }
  }

  void freeSlot() {
    Runnable free = slot;
    slot = null;
    if (free != null) {
      free.run();
    }
  }

  private Tokens.Token token() {
    cluster.checkOpen();
    return isLease || timeoutMillis == FOREVER
        ? cluster.tokens.insist(deadline, cancellation)
        : cluster.tokens.get(cancellation);
  }

  /** The answer to such a request is late on purpose, so it does not show that a node is silent. */
  private boolean isHeld(Request request) {
    return waitMillis > 0 || request.waitsForCursor();
  }

  private Place takePlace(boolean pooled) {
    while (pooled) {
      Node node = cluster.current();
      var place = new Place(node, node.requestPlace());
      boolean kept = false;
      try {
        kept = awaitPlace(place);
        if (kept) {
          return place;
        }
      } finally {
        if (!kept) {
          place.close();
        }
      }
    }
    return new Place(cluster.current(), null);
  }

  /** Returns false if the client has left the node in the meantime. */
  private boolean awaitPlace(Place place) {
    while (true) {
      long left = deadline - Cluster.nowMillis();
      boolean granted = cancellation.await(place.ticket, Math.min(left, silenceMillis + 1));
      cluster.checkOpen();
      if (!granted && Cluster.nowMillis() >= deadline) {
        throw busy();
      }
      boolean isCurrent = cluster.current() == place.node;
      if (granted || !isCurrent) {
        return isCurrent;
      }
    }
  }

  private <T> T attemptTagged(Node node, Request request, Tokens.Token token, Decoder<T> decoder)
      throws IOException {
    Target known = node.target.get();
    if (known == null || (!known.takesTags() && isRepeat())) {
      askForNode(node, token);
      node.target.compareAndSet(known, Target.of(answeredBy));
    }
    while (true) {
      known = node.target.get();
      if (!known.takesTags() && isRepeat()) {
        throw new IOException("this node is too old to recognise a repeat");
      }
      try {
        T result = attempt(node, tag.stamp(request, known), token, decoder, known.takesTags());
        tag.noteSuccess();
        return result;
      } catch (WeirException e) {
        if (!known.isContradicted(e, answeredBy)) {
          throw e;
        }
        node.target.compareAndSet(known, known.corrected(answeredBy));
      } finally {
        if (!known.takesTags() && answeredBy != null) { // it has been upgraded
          node.target.compareAndSet(known, Target.of(answeredBy));
        }
      }
    }
  }

  /** Sets answeredBy. A proxy may refuse this path and still pass produces. */
  private void askForNode(Node node, Tokens.Token token) throws IOException {
    try {
      attempt(node, PROBE, token, Exchange::document, true);
    } catch (WeirException e) {
      if (isNodesFault(e)) {
        throw e;
      }
    }
  }

  private void noteLoss(Node node) {
    suspect = suspect == null ? node : suspect;
    if (tag != null) {
      tag.noteLoss();
      deadline = Math.min(deadline, Cluster.nowMillis() + SETTLE_MILLIS);
    }
  }

  private <T> T attempt(
      Node node, Request request, Tokens.Token token, Decoder<T> decoder, boolean isSafe)
      throws IOException {
    answeredBy = null;
    if (!isHeld(request)) {
      node.expectAnswer();
    }
    // Without a second attempt, there is nothing to save time for.
    long patience = waitMillis + uploadMillis(request) + (isSafe ? silence() : timeoutMillis);
    if (request.tag() != null) { // a slow node gets the time that the repeats do not need
      patience = Math.max(patience, deadline - Cluster.nowMillis() - SETTLE_MILLIS);
    }
    Exchange exchange = newExchange(node, patience);
    try {
      exchange.start(request, token.secret, cluster.identity.uuid(), cluster.identity.lastId());
      if (request != PROBE) { // it checks no token, so it must not choose the cluster
        cluster.identity.noteHead(exchange);
      }
      answeredBy = exchange.header("weir-node").orElse(null);
      if (exchange.status() == 401) {
        cluster.tokens.discard(token);
      }
      if (exchange.status() >= 300) {
        throw refusal(exchange);
      }
      warning = exchange.header("weir-warning");
      return decoder.decode(exchange);
    } catch (IOException | RuntimeException | Error e) {
      if (request != PROBE
          && (e instanceof WeirException answer ? leavesDoubt(answer) : exchange.wasSent())) {
        noteLoss(node);
      }
      exchange.close();
      throw e;
    }
  }

  /** The status 429 means that nothing has happened, whatever follows it. */
  private WeirException refusal(Exchange answer) throws IOException {
    if (answer.status() != 429) {
      return WeirException.of(answer.status(), answer.document());
    }
    long seconds =
        answer
            .header("retry-after")
            .filter(text -> text.matches("\\d{1,18}"))
            .map(Long::valueOf)
            .orElse(0L);
    retryAfterMillis =
        Math.max(retryAfterMillis, 1000 * Math.min(seconds, RETRY_AFTER_SECONDS_MAX));
    return new WeirException(
        Json.object().put("status", 429).put("detail", "HTTP status 429, too many requests"));
  }

  /** The end of an upload waits unseen in the system's buffers, so it gets time by its size. */
  private long uploadMillis(Request request) {
    return Math.min(request.body().length / UPLOAD_BYTES_PER_MILLI, silenceMillis);
  }

  /** A repeat gets only its share of the time, so that silent nodes leave some for the others. */
  private long silence() {
    long share = (deadline - Cluster.nowMillis()) / cluster.nodes.size();
    return isRepeat() ? Math.min(silenceMillis, Math.max(share, REPEAT_MILLIS_MIN)) : silenceMillis;
  }

  private Exchange newExchange(Node node, long answerMillis) {
    // Only in the first round may another node be the faster choice.
    boolean hurries = cluster.nodes.size() > Math.max(count, 1);
    long connect = hurries ? Math.min(silence(), FIRST_CONNECT_MILLIS_MAX) : silence();
    return cancellation.watch(
        new Exchange(node, new Exchange.Limits(connect, silence(), answerMillis)));
  }
}
