package weir.client;

/**
 * Describes who answers at an address.
 *
 * @param takesTags whether plain produces get a {@link Tag} there
 * @param uuid the node's uuid; null for a balancer, and for a node that takes no tags
 * @param hasChanged whether another node has answered there before
 */
record Target(boolean takesTags, String uuid, boolean hasChanged) {
  /** Takes the header Weir-Node of an answer, or null. */
  static Target of(String found) {
    return new Target(found != null, found, false);
  }

  /** Returns whether an attempt was refused because it has expected another node. */
  boolean isContradicted(WeirException refusal, String found) {
    return uuid != null
        && (refusal.type().equals("wrong_node") || (refusal.status() == 501 && found == null));
  }

  /** The first other node may be a replacement. A second, or a nameless one, shows a balancer. */
  Target corrected(String found) {
    return new Target(true, hasChanged ? null : found, true);
  }
}
