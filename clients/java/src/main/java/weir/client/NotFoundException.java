package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;

/** The subscription does not exist. */
public final class NotFoundException extends WeirException {
  private static final long serialVersionUID = 1;

  NotFoundException(ObjectNode problem) {
    super(problem);
  }
}
