package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;

/** The token is missing or invalid, or lacks a right. */
public final class DeniedException extends WeirException {
  private static final long serialVersionUID = 1;

  DeniedException(ObjectNode problem) {
    super(problem);
  }
}
