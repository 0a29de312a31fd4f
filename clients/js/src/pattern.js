// Matches names against patterns, as a node does. See docs/concepts.md.

const TOKEN = /\*\*\/?|\[!?\]?(?:\\.|[^\]\\])*\]|\\?./gsu;
const RANGE = /\\?(.)(?:-\\?(.))?/gsu;
const NO_DOT = "(?!\\.)";
const PART = `${NO_DOT}[^/]*`;
const WILDCARDS = new Map([
  ["**/", `(?:${PART}/)*`], ["**", `${PART}(?:/${PART})*`], ["*", "[^/]*"], ["?", "[^/]"],
]);

/** @param {string} character */
const literal = (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`;

/** @param {string} token */
function classOf(token) {
  const negation = token[1] === "!" ? "^" : "";
  const members = token.slice(1 + negation.length, -1)
    .replace(RANGE, (_, low, high = low) => `${literal(low)}-${literal(high)}`);
  return `(?!/)[${negation}${members}]`;
}

/**
 * Returns an expression for the names that a valid pattern matches, apart from weir's own.
 * @param {string} pattern
 */
export function compilePattern(pattern) {
  if (pattern === "**" || pattern === "/**/*") {
    return /^/;
  }
  const pieces = (pattern.match(TOKEN) ?? []).map((token, at, tokens) => {
    const wildcard = token[0] === "[" ? classOf(token) : WILDCARDS.get(token);
    if (!wildcard) {
      return literal(token.replace(/^\\/, ""));
    }
    const beginsPart = at === 0 || tokens[at - 1].endsWith("/");
    const namesDot = token === "*" && tokens[at + 1]?.endsWith(".");
    return beginsPart && !token.startsWith("**") && !namesDot ? NO_DOT + wildcard : wildcard;
  });
  return new RegExp(`^${pieces.join("")}$`, "u");
}
