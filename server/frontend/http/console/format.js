// Formats numbers and times for people. An unknown value is shown as a dash.

export const UNKNOWN = "–";

/** @typedef {number | null | undefined} Amount */

const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const THREE_DIGITS = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/**
 * @param {Amount} value
 * @returns {value is number}
 */
function isKnown(value) {
  return Number.isFinite(value);
}

/** @param {Amount} value */
export function count(value) {
  return isKnown(value) ? WHOLE.format(value) : UNKNOWN;
}

/**
 * @param {number} value
 * @param {string} noun has a regular plural
 */
export function counted(value, noun) {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** @param {Amount} value */
export function rate(value) {
  return isKnown(value) && value < 10 ? String(Math.round(value * 10) / 10) : count(value);
}

/** @param {Amount} value */
export function bytes(value) {
  if (!isKnown(value)) {
    return UNKNOWN;
  }
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.max(0, units.findIndex((_, index) => value < 999.5 * 1024 ** index));
  return `${(power > 0 ? THREE_DIGITS : WHOLE).format(value / 1024 ** power)} ${units[power]}`;
}

/** @param {Amount} ms */
export function duration(ms) {
  if (!isKnown(ms)) {
    return UNKNOWN;
  }
  /** @type {[number, string][]} */
  const units = [[86400e3, "d"], [3600e3, "h"], [60e3, "min"], [1e3, "s"]];
  const [size, unit] = units.find(([least]) => ms >= least) ?? [1, "ms"];
  const value = ms / size;
  return `${value < 1 ? Number(value.toPrecision(2)) : rate(value)} ${unit}`;
}

/** @param {Amount} ms */
export function elapsed(ms) {
  if (!isKnown(ms)) {
    return UNKNOWN;
  }
  return ms < 5000 ? "just now" : `${duration(ms).replace(/\.\d/, "")} ago`;
}

/** @param {string} timestamp */
export function ago(timestamp) {
  return elapsed(Date.now() - Date.parse(timestamp));
}

const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium" });

/**
 * Returns the local time of day, or the date if it is not today.
 * @param {string | number} timestamp
 */
export function clock(timestamp) {
  const date = new Date(timestamp);
  return (date.toDateString() === new Date().toDateString() ? CLOCK : DAY).format(date);
}

/**
 * Returns the local date and time, such as "2026-11-21 10:00:00".
 * @param {string | number} timestamp
 */
export function dateTime(timestamp) {
  const date = new Date(timestamp);
  const local = new Date(date.getTime() - date.getTimezoneOffset() * 60e3);
  return local.toISOString().slice(0, 19).replace("T", " ");
}

/**
 * Returns the local time in full, such as "2026-11-21 10:00:00.250 +01:00".
 * @param {string} timestamp
 */
export function exactTime(timestamp) {
  const date = new Date(timestamp);
  const zone = date.toTimeString().replace(/.*?GMT(...)(..).*/, "$1:$2");
  return `${dateTime(timestamp)}${date.toISOString().slice(19, 23)} ${zone}`;
}

// Joiners are not listed, because emoji and several scripts need them.
const INVISIBLE = /(?![\t\n\r])[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff]/gu;

/**
 * Writes out the characters that have no glyph or reorder their neighbours, as JSON escapes them.
 * @param {string} text
 */
export function reveal(text) {
  return text.replace(INVISIBLE,
    (letter) => `\\u${letter.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}`);
}

/**
 * Undoes `reveal` in a pattern, where a backslash of the name itself is doubled.
 * @param {string} pattern
 */
export function conceal(pattern) {
  return pattern.replace(/\\(?:u([\dA-F]{4})|.)/g, (escape, digits) => {
    const letter = digits ? String.fromCharCode(parseInt(digits, 16)) : "";
    return reveal(letter) === escape ? letter : escape;
  });
}

/**
 * Returns the halves of a subscription's name, if it has the form GROUP@KEY of a Redis group.
 * @param {string} name
 */
export function redisGroupOf(name) {
  try {
    const [group, key, ...rest] = name.split("@").map(decodeURIComponent);
    return key && rest.length === 0 ? { group, key } : undefined;
  } catch {
    return undefined; // a percent sign that is not an escape, or bytes that are not UTF-8
  }
}

// A name or a path may contain these words, so they count only before a number or after a
// determiner. "Actor 2 belongs to" is about the number itself, and "not a member" about a state.
const NUMBERED = /(?<![^ (])(?:[Aa]ctor|member)(?=s? \d(?!.* belongs to))/g;
const DETERMINED = RegExp("(?<=(?:^| )(?:\\d+|(?<!not |as |is )a|all|(?:an)?other|the|that|no|" +
  "every|most|few|only|linked|missing|slowest) )member(?=s?(?:$|[ ,:;']|\\.(?!\\S)))", "gi");

/**
 * Makes a sentence of a message from the node, which calls a node a member or an actor.
 * @param {string} text
 */
export function sentence(text) {
  return quote(text.replace(NUMBERED, (word) => (word === "Actor" ? "Node" : "node"))
    .replace(DETERMINED, "node").replace(/(?<=weir cluster \w+ )ACTOR/g, "NODE"));
}

/**
 * Makes a sentence of any program's message, with local times.
 * @param {string} text
 */
export function quote(text) {
  return text.replace(/^(?!weir)[a-z]/, (first) => first.toUpperCase()).replace(/[^.]$/, "$&.")
    .replace(/(?<= )\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) => Date.parse(time) ? dateTime(time) : time);
}

/**
 * Returns the beginning of an event's data.
 * @param {{data?: string, data_base64?: string, cut?: boolean}} event
 * @param {number} length
 */
export function preview(event, length) {
  if (event.data === undefined) {
    const base64 = event.data_base64 ?? "";
    const padding = base64.slice(-2).split("=").length - 1;
    const size = bytes((base64.length / 4) * 3 - padding);
    return `(binary, ${event.cut ? "over " : ""}${size})`;
  }
  // The clone lets the browser free a long string, which a slice would keep alive.
  return event.data.length > length
    ? structuredClone(`${event.data.slice(0, length)}…`) : event.data;
}
