package weir.client;

import java.security.SecureRandom;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HexFormat;

/** The lanes that no {@link Tag} uses. They are a stack, so a node has to remember only a few. */
final class Lanes {
  /** A process that is restored from a snapshot must not share a lane with its other copies. */
  private static final long IDLE_MILLIS_MAX = 10_000;

  /** A random name, and a counter of the attempts that have used it. */
  static final class Lane {
    final String name;
    long attempts;
    long idleSinceWallMillis;

    private Lane() {
      var bytes = new byte[16];
      new SecureRandom().nextBytes(bytes);
      name = HexFormat.of().formatHex(bytes);
    }
  }

  private final Deque<Lane> idle = new ArrayDeque<>();

  synchronized Lane take() {
    Lane lane = idle.poll();
    if (lane != null
        && Math.abs(System.currentTimeMillis() - lane.idleSinceWallMillis) < IDLE_MILLIS_MAX) {
      return lane;
    }
    idle.clear();
    return new Lane();
  }

  synchronized void keep(Lane lane) {
    lane.idleSinceWallMillis = System.currentTimeMillis();
    idle.push(lane);
  }
}
