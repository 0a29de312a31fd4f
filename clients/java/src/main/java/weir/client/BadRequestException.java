package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.Optional;

/** The request is invalid or too large. */
public final class BadRequestException extends WeirException {
  private static final long serialVersionUID = 1;

  BadRequestException(ObjectNode problem) {
    super(problem);
  }

  /** Returns the cursor to go on from, if a read began ahead of a backup that was restored. */
  public Optional<String> restoredCursor() {
    return Json.optionalText(problem, "restored_cursor");
  }
}
