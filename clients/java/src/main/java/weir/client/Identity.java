package weir.client;

import java.io.IOException;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Keeps a client in its own cluster, also if another cluster takes over one of its addresses.
 *
 * <p>A node names its cluster in each answer, and refuses a request that names another.
 *
 * <p>Each write also names the client's last id there, so that any node keeps their order. A read
 * of events or timers names it too, so that any node first waits for the client's writes.
 */
final class Identity {
  static final class WrongClusterException extends IOException {
    private static final long serialVersionUID = 1;

    WrongClusterException(String message) {
      super(message);
    }
  }

  private final AtomicReference<String> uuid;
  private final AtomicReference<String> lastId = new AtomicReference<>();

  Identity(String uuid) {
    this.uuid = new AtomicReference<>(uuid);
  }

  /** Returns the cluster's uuid, or null while it is unknown. */
  String uuid() {
    return uuid.get();
  }

  /** Returns the highest Weir-Last-Id, or null before the first write. */
  String lastId() {
    return lastId.get();
  }

  void noteHead(Exchange answer) throws WrongClusterException {
    int status = answer.status();
    String found = answer.header("weir-cluster").orElse("none");
    // A refused token may mean a foreign node.
    if (!found.equals("none") && status != 401 && status != 403 && status != 421) {
      adopt(found);
      answer.header("weir-last-id").ifPresent(this::raiseLastId);
    }
  }

  /** Concurrent or repeated writes may name older events. */
  private void raiseLastId(String found) {
    lastId.updateAndGet(last -> last == null || last.compareTo(found) < 0 ? found : last);
  }

  private void adopt(String found) throws WrongClusterException {
    uuid.compareAndSet(null, found);
    if (!found.equals(uuid())) {
      throw new WrongClusterException(
          "this node belongs to cluster %s, not to %s; check the addresses".formatted(found, uuid));
    }
  }
}
