package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The only code that looks into the text of a node's error. */
final class ErrorTexts {
  private static final Pattern UNKNOWN_PARAMETER = Pattern.compile("unknown parameter '(.*)'");

  private ErrorTexts() {}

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
