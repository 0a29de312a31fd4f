package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.OptionalLong;

/** Events were removed before they were read. The option {@code onGone} goes on without them. */
public final class GoneException extends WeirException {
  private static final long serialVersionUID = 1;

  GoneException(ObjectNode problem) {
    super(ErrorTexts.withOwnOptions(problem));
  }

  /** Returns whether the node cannot tell if this reader has lost an event. */
  public boolean maybe() {
    return problem.path("maybe").asBoolean();
  }

  /** Returns the first number after the gap, for a read by number. */
  public OptionalLong firstRemainingNumber() {
    return Json.optionalLong(problem, "first_remaining_number");
  }
}
