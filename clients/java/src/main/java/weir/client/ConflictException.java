package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;

/** The request contradicts the state of a namespace or subscription. */
public class ConflictException extends WeirException {
  private static final long serialVersionUID = 1;

  ConflictException(ObjectNode problem) {
    super(problem);
  }
}
