package weir.client;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.function.Consumer;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/** Lists, shows and cancels timers. */
final class Timers {
  private static final int PAGE_TIMERS = 1000;

  private final Cluster cluster;

  Timers(Cluster cluster) {
    this.cluster = cluster;
  }

  Stream<WaitingTimer> list(Parameters query) {
    return StreamSupport.stream(new Pages(query.with("limit", PAGE_TIMERS)), false);
  }

  WaitingTimer show(String id, Parameters query) {
    return new WaitingTimer(call("GET", "/timers/" + Parameters.escape(id) + query.toQuery()));
  }

  boolean cancel(String id) {
    return call("DELETE", "/timers/" + Parameters.escape(id)).required("cancelled").asBoolean();
  }

  private JsonNode call(String method, String target) {
    return cluster.call(new Request(method, target, null, new byte[0], null));
  }

  /** Fetches a page when it is needed. A page may be empty although more pages follow. */
  private final class Pages extends Spliterators.AbstractSpliterator<WaitingTimer> {
    private final Queue<WaitingTimer> fetched = new ArrayDeque<>();
    private Parameters query; // null after the last page

    Pages(Parameters query) {
      super(Long.MAX_VALUE, Spliterator.ORDERED | Spliterator.NONNULL);
      this.query = query;
    }

    @Override
    public boolean tryAdvance(Consumer<? super WaitingTimer> action) {
      while (fetched.isEmpty() && query != null) {
        JsonNode page = call("GET", "/timers" + query.toQuery());
        page.path("timers").forEach(row -> fetched.add(new WaitingTimer(row)));
        query = page.hasNonNull("next") ? query.with("from", page.get("next").asText()) : null;
      }
      if (fetched.isEmpty()) {
        return false;
      }
      action.accept(fetched.remove());
      return true;
    }
  }
}
