// Namespace patterns, with the rules of proto/model/reading/glob.h.

/**
 * Returns the pattern that matches exactly this name.
 * @param {string} name
 */
export function escapeGlob(name) {
  return name.replace(/[*?[\]\\]/g, "\\$&");
}

/**
 * Returns whether the pattern has no wildcard, and so matches one namespace.
 * @param {string} pattern
 */
export function isExact(pattern) {
  return pattern !== "" && !/[*?[]/.test(pattern.replace(/\\./g, ""));
}

/** @param {string} letter */
function literal(letter) {
  return `\\u{${letter.codePointAt(0)?.toString(16)}}`;
}

/** @param {string} token a wildcard, a class, or a letter that may be escaped */
function translateToken(token) {
  if (token === "*" || token === "?") {
    return token === "*" ? "[^/]*" : "[^/]";
  }
  if (!token.startsWith("[")) {
    return literal(token.replace(/^\\/, ""));
  }
  const isNegated = token[1] === "!";
  const letters = token.slice(isNegated ? 2 : 1, -1).replace(/\\?(.)(?:-\\?(.))?/gu,
    (_, first, last) => literal(first) + (last ? `-${literal(last)}` : ""));
  return isNegated ? `[^/${letters}]` : `[${letters}]`;
}

/**
 * Translates the pattern of a policy that the node has accepted.
 * @param {string} pattern
 * @param {DotRule} rule
 */
export function compileGlob(pattern, rule) {
  const sparesLinks = !rule.reaches_links && !pattern.startsWith("/.links");
  const spared = (pattern.startsWith("/$") ? "" : "(?!/\\$)") +
    (sparesLinks ? "(?!/\\.links/)" : "");
  if (pattern === "**" || pattern === "/**/*") {
    return new RegExp(`^${spared}`, "u");
  }
  const noDot = rule.skips_leading_dots ? "(?!\\.)" : "";
  const parts = pattern.split("/").map((part, index, all) => {
    const isLast = index === all.length - 1;
    if (part === "**") {
      return `(?:${noDot}[^/]*/)*${isLast ? `${noDot}[^/]*` : ""}`;
    }
    const source = part.replace(/\\.|\[!?\]?(?:\\.|[^\]\\])*\]|./gu, translateToken);
    return `${/^[*?[]/.test(part) ? noDot : ""}${source}${isLast ? "" : "/"}`;
  });
  return new RegExp(`^${spared}${parts.join("")}$`, "u");
}
