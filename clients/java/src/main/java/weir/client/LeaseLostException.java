package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.List;

/** The lease has ended, so the job is delivered again or another worker has it. */
public final class LeaseLostException extends ConflictException {
  private static final long serialVersionUID = 1;

  LeaseLostException(ObjectNode problem) {
    super(problem.put("detail", problem.at("/failed/0/detail").asText()));
  }

  List<String> leases() {
    return problem.path("failed").findValuesAsText("lease");
  }
}
