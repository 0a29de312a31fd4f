// Checks the options of callers, and turns them into the targets of requests.

// The forms of a time that a node reads in its own zone: a day's name, a clock, or a date.
const WITHOUT_ZONE = /^(today|yesterday|\d+:[\d:]+|\d+-\d+-\d+([T\s]+[\d:]+)?)$/;

/**
 * Object.keys does not see the entries of a Map, a Set or Headers, so they would be dropped.
 * @param {any} value
 */
const hasHiddenEntries = (value) => typeof value?.has === "function" && Symbol.iterator in value &&
  !value[Symbol.iterator]().next().done;

/**
 * Refuses unknown options: a misspelled `expect` or `key` must not pass in silence.
 * @param {object} options @param {string} known The names, separated by spaces.
 */
export function checkOptions(options, known) {
  if (typeof options !== "object" || options === null || hasHiddenEntries(options)) {
    throw new TypeError(`the options must be an object, with any of these keys: ${known}`);
  }
  const { attributes, anyAttributes } = /** @type {any} */ (options);
  if (hasHiddenEntries(attributes) || hasHiddenEntries(anyAttributes)) {
    throw new TypeError("the attributes must be an object, such as Object.fromEntries(map)");
  }
  const unknown = Object.keys(options).find((key) => !known.split(" ").includes(key));
  if (unknown !== undefined) {
    throw new TypeError(`there is no option "${unknown}"; the options are: ${known}`);
  }
}

/** @param {unknown} value @param {string} subject */
export function checkText(value, subject) {
  if (typeof value !== "string" || value === "") {
    throw new TypeError(`${subject} must be a string that is not empty`);
  }
}

/**
 * Checks a duration that goes to setTimeout.
 * @param {number} ms @param {string} subject
 */
export function checkTimeout(ms, subject) {
  if (typeof ms !== "number" || !(ms > 0 && ms <= 2e9)) {
    throw new RangeError(`${subject} must be a number of milliseconds, above 0 and up to 2e9`);
  }
}

/** @param {string | readonly string[]} value @param {string} subject @returns {string[]} */
export function textList(value, subject) {
  const list = Array.isArray(value) && value.length > 0 ? value : [value];
  list.forEach((text) => checkText(text, subject));
  return list;
}

/**
 * Returns the value of the parameter `from`.
 * @param {{start?: string, fromId?: string}} options
 */
export function startOf({ start, fromId }) {
  if (start && fromId) {
    throw new TypeError("start and fromId both say where to start: pass one of them");
  }
  if (/^\d/.test(start ?? "")) {
    throw new TypeError("start does not take an id, which would miss events that arrive late: " +
      "continue from an event's cursor, or pass fromId for a range of ids");
  }
  return start ?? fromId;
}

/** @param {number | undefined} ms */
export const duration = (ms) => (ms === undefined ? undefined : `${Math.ceil(ms)}ms`);

/**
 * Returns the values of the parameter `attr` or `attr-any`.
 * @param {import("../index.js").Attributes} [attributes]
 */
export const attributeList = (attributes = {}) =>
  Object.entries(attributes).flatMap(([key, values]) => [values].flat().map((value) => {
    if (key.includes("=") || !["string", "number", "boolean"].includes(typeof value)) {
      throw new TypeError(
        `the attribute "${key}" needs a key without "=", and a string, number or boolean`);
    }
    return `${key}=${value}`;
  }));

/**
 * Returns the parameters that select events by their attributes, and warns of a likely mistake.
 * @param {import("./nodes.js").Nodes} nodes
 * @param {import("../index.js").Selection} selection
 */
export function selectionParameters(nodes, { attributes = {}, anyAttributes = {} }) {
  for (const [key, values] of Object.entries(attributes)) {
    if (new Set([values].flat()).size > 1) {
      nodes.warnOnce(`an event must have all the given values of the attribute ${key}`,
        "for any of them, use anyAttributes");
    }
  }
  for (const [key, values] of Object.entries(anyAttributes)) {
    // The node would not hear of the condition, and deliver all events.
    if ([values].flat().length === 0) {
      throw new TypeError(`anyAttributes needs at least one value for "${key}"`);
    }
  }
  return { attr: attributeList(attributes), "attr-any": attributeList(anyAttributes) };
}

/** @param {unknown} time */
export function checkZone(time) {
  if (typeof time === "string" && WITHOUT_ZONE.test(time.trim())) {
    throw new TypeError(`"${time}" needs a time zone, because the node's may not be yours: ` +
      "write it like 2030-01-31T10:00:00Z, or pass a Date");
  }
}

/**
 * Returns what makes timers of events. A null must not pass, or the events would appear at once.
 * @param {import("../index.js").TimerOptions} options
 */
export function timerMembers({ delay, at }) {
  if (delay !== undefined && !Number.isFinite(delay)) {
    throw new TypeError(`delay must be a number of milliseconds, not ${delay}`);
  }
  if (at !== undefined && !(at instanceof Date && Number.isFinite(at.getTime()))) {
    throw new TypeError(`at must be a valid Date, not ${at}`);
  }
  return { delay: duration(delay), at: at?.toISOString() };
}

/**
 * Appends parameters to a target. A list repeats its parameter, and `true` is a flag.
 * @param {string} target @param {Record<string, unknown>} parameters
 */
export function withParameters(target, parameters) {
  for (const key of Object.keys(parameters)) {
    const values = parameters[key];
    if (values === undefined) {
      continue;
    }
    for (const value of Array.isArray(values) ? values : [values]) {
      if (value !== undefined && value !== null && value !== false) {
        const text = value instanceof Date ? value.toISOString() : String(value);
        target += (target.includes("?") ? "&" : "?") + key;
        target += value === true ? "" : `=${encodeURIComponent(text)}`;
      }
    }
  }
  return target;
}

/**
 * Returns the pattern that matches only this namespace.
 * @param {string} namespace
 */
export function patternOf(namespace) {
  checkText(namespace, "the namespace");
  return namespace.replace(/[*?[\]{}\\]/g, "\\$&");
}

/**
 * Returns the target that reads exactly this namespace.
 * @param {string} namespace
 */
export function namespaceTarget(namespace) {
  const escaped = patternOf(namespace);
  const [root, ...parts] = namespace.split("/");
  if (root === "" && escaped === namespace && !parts.some((part) => /^\.{0,2}$/.test(part))) {
    return `/events/${parts.map(encodeURIComponent).join("/")}`;
  }
  return withParameters("/events", { namespace: escaped });
}

/** @param {string} name */
export function subscriptionTarget(name) {
  checkText(name, "the subscription's name");
  return `/subscriptions/${encodeURIComponent(name)}`;
}

/** The options of a subscription that can be changed in place. */
export const SETTINGS = "attempts ackWait concurrency retryDelay retryDelayMax";

/** @param {import("../index.js").SubscriptionSettings} settings */
export const settingParameters = (settings) => ({
  attempts: settings.attempts,
  "ack-wait": duration(settings.ackWait),
  concurrency: settings.concurrency,
  "retry-delay": duration(settings.retryDelay),
  "retry-delay-max": duration(settings.retryDelayMax),
});
