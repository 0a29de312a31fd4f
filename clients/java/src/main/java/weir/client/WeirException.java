package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.util.OptionalInt;

/**
 * The base of the client's exceptions. A write that throws one has stored nothing, except for
 * {@link UnknownOutcomeException} and {@link NotReplicatedException}.
 */
public class WeirException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** The node's problem document, which is empty if the error arose in the client. */
  final ObjectNode problem;

  WeirException(String message, Throwable cause) {
    super(message, cause);
    problem = Json.object();
  }

  WeirException(ObjectNode problem) {
    super(problem.path("detail").asText());
    this.problem = problem;
  }

  /** Converts an error answer, which may also be the page of a proxy. */
  static WeirException of(int status, byte[] body) {
    ObjectNode problem;
    try {
      problem = Json.parse(body);
    } catch (IOException notJson) {
      problem = Json.object();
    }
    problem.put("status", status);
    if (!problem.path("type").asText().startsWith("urn:weir:")) {
      return new WeirException(
          problem.put("detail", "HTTP status " + status + ", and not from weir: check the URL"));
    }
    return switch (status) {
      case 400, 413, 431 -> new BadRequestException(problem);
      case 401, 403 -> new DeniedException(problem);
      case 404 -> ErrorTexts.notFound(problem);
      case 409 ->
          problem.has("failed") ? new LeaseLostException(problem) : new ConflictException(problem);
      case 410 -> new GoneException(problem);
      case 412 -> new VersionConflictException(problem);
      default -> new WeirException(problem);
    };
  }

  static WeirException needsUpgrade(ObjectNode problem, String text) {
    return new WeirException(problem.put("type", "urn:weir:needs_upgrade").put("detail", text));
  }

  /** Returns the HTTP status, or 0 if this is not a node's answer. */
  public int status() {
    return problem.path("status").asInt();
  }

  /** Returns the node's name for the error, such as {@code not_found}, or an empty string. */
  public String type() {
    return problem.path("type").asText().replace("urn:weir:", "");
  }

  /** Returns the case of that type, such as {@code unknown_token}, or an empty string. */
  public String detailCode() {
    return problem.path("detail_code").asText();
  }

  /** Returns the index, from 0, of the part of a transaction that is at fault. */
  public OptionalInt part() {
    return problem.hasNonNull("part")
        ? OptionalInt.of(problem.get("part").asInt())
        : OptionalInt.empty();
  }
}
