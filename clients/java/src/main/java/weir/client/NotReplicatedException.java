package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;

/** The events are stored, but so far on fewer nodes than requested. Do not produce them again. */
public final class NotReplicatedException extends WeirException {
  private static final long serialVersionUID = 1;

  NotReplicatedException(ObjectNode answer) {
    super(
        answer
            .put("status", 202)
            .put(
                "detail",
                "the events are stored, but so far only on "
                    + answer.path("nodes")
                    + " of the nodes"));
  }

  /** Returns the result of the produce. */
  public Produced produced() {
    return Produced.of(problem);
  }
}
