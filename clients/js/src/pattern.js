// Matches names against patterns, as a node does from format 5 on. See docs/concepts.md.

const TOKEN = /\*\*\/?|\[!?\]?(?:\\.|[^\]\\])*\]|\\?./gsu;
const RANGE = /\\?(.)(?:-\\?(.))?/gsu;
const WILDCARDS = new Map([["**/", "(?:[^/]*/)*"], ["**", ".*"], ["*", "[^/]*"], ["?", "[^/]"]]);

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
 * Returns an expression for the names that a valid pattern matches, apart from weir's own and
 * those below /.links.
 * @param {string} pattern
 */
export function compilePattern(pattern) {
  if (pattern === "**" || pattern === "/**/*") {
    return /^/;
  }
  const pieces = (pattern.match(TOKEN) ?? []).map((token) =>
    token[0] === "[" ? classOf(token) : WILDCARDS.get(token) ?? literal(token.replace(/^\\/, "")));
  return new RegExp(`^${pieces.join("")}$`, "su");
}
