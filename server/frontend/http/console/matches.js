// Conditions on attributes, each written as KEY=VALUE. An event needs all of `attr`, and for each
// key of `attr-any` one of its values.

/** @param {string} match */
function keyOf(match) {
  return match.split("=", 1)[0];
}

/**
 * Trims the key and the value that a user has typed.
 * @param {string} match
 */
export function trimMatch(match) {
  return match.trim().replace(/\s*=\s*/, "=");
}

/**
 * Returns one list for each key, without repeats.
 * @param {string[]} matches
 */
export function groupByKey(matches) {
  const distinct = [...new Set(matches)];
  return [...new Set(distinct.map(keyOf))].map(
    (key) => distinct.filter((match) => keyOf(match) === key));
}

/**
 * Finds a key that must have several values at once. That is valid, because an event may repeat a
 * key, but it is seldom meant.
 * @param {string[]} attr
 */
export function findConflict(attr) {
  const matches = groupByKey(attr).find(({ length }) => length > 1);
  return matches && { matches, text: `An event must have both ${matches[0]} and ${matches[1]}.` };
}
