package weir.client;

import java.util.LinkedHashSet;
import java.util.Set;

/**
 * Names a plain produce, so that the nodes recognise a repeat and store the events once.
 *
 * <p>A tag has a lane, which one produce uses at a time, and the numbers of the first and the
 * present attempt. A repeat also names the nodes that may have the produce, and its receiver asks
 * them.
 */
final class Tag {
  private static final int NAMED_NODES_MAX = 4;

  private final Lanes lanes;
  private final Set<String> suspects = new LinkedHashSet<>(); // null means any member
  private Lanes.Lane lane; // null unless the last attempt was tagged
  private String latest; // the uuid that the last attempt has expected
  private long first;
  private long firstMillis;
  private long firstWallMillis;

  Tag(Lanes lanes) {
    this.lanes = lanes;
  }

  /** Returns whether a tagged attempt is in doubt. */
  boolean isRepeat() {
    return !suspects.isEmpty();
  }

  /** Returns the request for the next attempt. */
  Request stamp(Request request, Target target) {
    if (!target.takesTags()) {
      lane = null;
      return request;
    }
    lane = lane != null ? lane : lanes.take();
    lane.attempts++;
    latest = target.uuid();
    if (!isRepeat()) {
      first = lane.attempts;
      firstMillis = Cluster.nowMillis();
      firstWallMillis = System.currentTimeMillis();
    }
    String text = lane.name + "." + first + "." + lane.attempts;
    return request.tagged(text, latest, isRepeat() ? describeDoubt() : null);
  }

  /** Records that the last attempt may have been stored. */
  void noteLoss() {
    if (lane != null) {
      suspects.add(latest);
    }
  }

  /** Lets another produce use the lane. */
  void noteSuccess() {
    if (lane != null) {
      lanes.keep(lane);
    }
  }

  /** The monotonic clock may stop while the machine sleeps, and the wall clock may go back. */
  private String describeDoubt() {
    long age =
        Math.max(Cluster.nowMillis() - firstMillis, System.currentTimeMillis() - firstWallMillis);
    boolean namesNodes = suspects.size() <= NAMED_NODES_MAX && !suspects.contains(null);
    return age + (namesNodes ? "." + String.join(".", suspects) : "");
  }
}
