package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The only code that looks into the text of a node's error. */
final class ErrorTexts {
  private static final Pattern UNKNOWN_PARAMETER = Pattern.compile("unknown parameter '(.*)'");

  /** The refusals of nodes up to 1.1.0, which lack timers and the newer options of queues. */
  private static final Pattern TOO_OLD =
      Pattern.compile(
          "unknown (parameter '(delay|at|attr-any|paused|rate)'|key \"(delay|at|cancel)\")");

  private ErrorTexts() {}

  /** Returns the error for a node that does not know a part of the request, if it is one. */
  static Optional<WeirException> findOldNode(ObjectNode problem) {
    Matcher unknown = TOO_OLD.matcher(problem.path("detail").asText());
    return !problem.has("detail_code") && unknown.find()
        ? Optional.of(tooOld(problem, unknown.group()))
        : Optional.empty();
  }

  /** Tells a path that the node lacks from a missing timer or subscription. */
  static WeirException explainUnknownPath(NotFoundException error) {
    return error.getMessage().startsWith("there is nothing at this path")
        ? tooOld(error.problem, "unknown path")
        : error;
  }

  private static WeirException tooOld(ObjectNode problem, String cause) {
    String text = "this node is too old for this call (" + cause + "): upgrade weir on all nodes";
    return new WeirException(
        problem.deepCopy().put("type", "urn:weir:needs_upgrade").put("detail", text));
  }

  /** Adds the members {@code detail_code} and {@code parameter}, which nodes up to 1.1.0 lack. */
  static ObjectNode withDetailCode(ObjectNode problem) {
    if (problem.has("detail_code")) {
      return problem;
    }
    String text = problem.path("detail").asText();
    Matcher unknown = UNKNOWN_PARAMETER.matcher(text);
    if (problem.path("maybe").asBoolean()) {
      problem.put("detail_code", "maybe_gone");
    } else if (text.startsWith("this node needs a token")) {
      problem.put("detail_code", "needs_token");
    } else if (text.startsWith("this token is not valid here")) {
      problem.put("detail_code", "unknown_token");
    } else if (unknown.matches()) {
      problem.put("detail_code", "unknown_parameter").put("parameter", unknown.group(1));
    }
    return problem;
  }

  /** Replaces the parameters of HTTP in the node's advice with the options of this package. */
  static ObjectNode withOwnOptions(ObjectNode problem) {
    String text = problem.path("detail").asText();
    text = text.replace("on-gone=continue", "the option onGone");
    return problem.put("detail", text.replace("from-number=", "fromNumber "));
  }
}
