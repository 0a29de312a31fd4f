// A place in the log as people type it: a time, an event's number or an id.

const UNIT_MS = { ms: 1, s: 1e3, m: 60e3, h: 3600e3, d: 86400e3, w: 7 * 86400e3 };
const SPAN = /(\d+)(ms|s|m|h|d|w)/g;
const MOMENT =
  /^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/;
const ACTOR_MAX = 65535;

export const PLACE_FORMS =
  "Write a time (10m, 14:30, 2026-11-21 14:30), a number (57) or an id (1042.1).";

/**
 * @typedef {object} Place
 * @property {"time" | "number" | "id"} kind
 * @property {string} text means the same at any time and in any time zone
 */

/**
 * @param {string} counter
 * @param {string} actor
 */
function idOf(counter, actor) {
  return counter.padStart(20, "0") + actor.padStart(5, "0");
}

/**
 * Returns the lowest id above this one.
 * @param {string} id has 25 digits
 */
export function successorOf(id) {
  const [counter, actor] = [id.slice(0, 20), Number(id.slice(20))];
  return actor < ACTOR_MAX
    ? idOf(counter, String(actor + 1)) : idOf(String(BigInt(counter) + 1n), "1");
}

/**
 * Returns milliseconds since 1970, or NaN. Without a zone, the time is that of the browser.
 * @param {string} text
 */
function parseTime(text) {
  const now = new Date();
  if (text === "today" || text === "yesterday") {
    now.setDate(now.getDate() - Number(text === "yesterday"));
    return now.setHours(0, 0, 0, 0);
  }
  if (text === "now" || text.replace(SPAN, "") === "") {
    return [...text.matchAll(SPAN)].reduce(
      (ms, [, amount, unit]) => ms - Number(amount) * Reflect.get(UNIT_MS, unit), now.getTime());
  }
  const match = MOMENT.exec(text.toUpperCase());
  if (!match?.[1] && !match?.[2]) {
    return NaN;
  }
  const today = new Date(now.getTime() - now.getTimezoneOffset() * 60e3).toISOString().slice(0, 10);
  const [, day = today, hour = "0", rest = ":00", zone = ""] = match;
  const isReal = new Date(day).getUTCDate() === Number(day.slice(8)); // 31 April would become 1 May
  return isReal ? Date.parse(`${day}T${hour.padStart(2, "0")}${rest}${zone}`) : NaN;
}

/**
 * @param {string} text
 * @returns {Place | undefined}
 */
export function parsePlace(text) {
  const id = /^(\d{20})(\d{5})$/.exec(text) ?? /^(\d{1,20})\.(\d{1,5})$/.exec(text);
  if (id) {
    return { kind: "id", text: idOf(id[1], id[2]) };
  }
  if (/^#?\d[\d,]*$/.test(text)) {
    const number = Number(text.replace(/\D/g, ""));
    return number > 0 && Number.isSafeInteger(number)
      ? { kind: "number", text: String(number) } : undefined;
  }
  const time = new Date(text ? Math.max(0, parseTime(text.toLowerCase())) : NaN);
  return Number.isNaN(time.getTime()) ? undefined : { kind: "time", text: time.toISOString() };
}

/**
 * Returns the parameter that makes a timer, or nothing if the text is neither a delay nor a time.
 * A time of day must lie ahead.
 * @param {string} text is empty for an event that appears at once
 * @returns {Query | undefined}
 */
export function parseDue(text) {
  if (text.replace(SPAN, "") === "") {
    return { delay: text };
  }
  // The other forms of a place, such as "15M" or "today", would be in the past.
  const place = /[-:]/.test(text) ? parsePlace(text) : undefined;
  const hasPassed = place && !/^\d{4}-/.test(text) && Date.parse(place.text) < Date.now();
  return place && !hasPassed ? { at: place.text } : undefined;
}

/**
 * Returns the parameter with which a read or a subscription starts at this place.
 * @param {Place} place
 * @returns {Query}
 */
export function startAt({ kind, text }) {
  return { [{ time: "since", number: "from-number", id: "from" }[kind]]: text };
}
