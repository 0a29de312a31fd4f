package weir.client;

import com.fasterxml.jackson.databind.node.ObjectNode;

/** The only code that looks into the text of a node's error. */
final class ErrorTexts {
  private ErrorTexts() {}

  /** Tells a path that the node lacks, which has no detail code, from a missing object. */
  static WeirException notFound(ObjectNode problem) {
    if (!problem.path("detail").asText().startsWith("there is nothing at this path")) {
      return new NotFoundException(problem);
    }
    String text =
        "this node is too old for this call (unknown path): "
            + "upgrade weir on all nodes, or check the URL";
    return WeirException.needsUpgrade(problem, text);
  }

  /** Replaces the parameters of HTTP in the node's advice with the options of this package. */
  static ObjectNode withOwnOptions(ObjectNode problem) {
    String text = problem.path("detail").asText();
    text = text.replace("on-gone=continue", "the option onGone");
    return problem.put("detail", text.replace("from-number=", "fromNumber "));
  }
}
