package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;

/** The namespace is not at the expected version. */
public final class VersionConflictException extends ConflictException {
  private static final long serialVersionUID = 1;

  VersionConflictException(ObjectNode problem) {
    super(problem);
  }

  /** Returns the actual version. */
  public long version() {
    return problem.path("version").asLong();
  }

  boolean isExpectationTooLow() {
    return problem.path("expectation").asText().equals("too_low");
  }
}
