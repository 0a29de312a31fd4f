// Transactions: parts in several namespaces, which are stored together or not at all.

import { bytesOfText } from "./bytes.js";
import { randomKey } from "./crypto.js";
import { WeirError } from "./errors.js";
import { checkOptions, checkText, timerMembers } from "./options.js";
import { BasePart, JSON_LINES, checkBatch, dueOf, encodeEvents } from "./produce.js";

/** @typedef {import("./nodes.js").Nodes} Nodes */
/** @typedef {import("../index.js").Expect} Expect */
/** @typedef {import("../index.js").Part} Part */

/**
 * JSON would turn NaN into null, and leave undefined out. Either could drop the condition.
 * @param {unknown} expect
 */
function checkExpect(expect) {
  if (!Number.isInteger(expect) && typeof expect !== "string") {
    throw new TypeError(`expect must be a version, "none", "exists" or "any", not ${expect}`);
  }
}

export class Append extends BasePart {
  /**
   * @param {string} namespace @param {Iterable<import("../index.js").Data>} events
   * @param {import("../index.js").AppendOptions} [options]
   */
  constructor(namespace, events, options = {}) {
    super();
    checkText(namespace, "the namespace");
    checkBatch(events);
    checkOptions(options, "expect delay at");
    timerMembers(options);
    if ("expect" in options) {
      checkExpect(options.expect);
    }
    this.namespace = namespace;
    this.events = [...events];
    this.expect = options.expect;
    this.delay = options.delay;
    this.at = options.at;
  }
}

export class Check extends BasePart {
  /** @param {string} namespace @param {{expect: Expect}} options */
  constructor(namespace, options) {
    super();
    checkText(namespace, "the namespace");
    checkOptions(options, "expect");
    checkExpect(options.expect);
    this.namespace = namespace;
    this.expect = options.expect;
  }
}

export class Trim extends BasePart {
  /** @param {string} namespace @param {{keep?: number, before?: number}} options */
  constructor(namespace, options) {
    super();
    checkText(namespace, "the namespace");
    checkOptions(options, "keep before");
    const { keep, before } = options;
    if ((keep !== undefined && before !== undefined) || !Number.isInteger(keep ?? before)) {
      throw new TypeError("a Trim needs either keep or before, as a whole number");
    }
    this.namespace = namespace;
    this.keep = keep;
    this.before = before;
  }
}

export class Cancel extends BasePart {
  /** @param {string} namespace @param {string} timer */
  constructor(namespace, timer) {
    super();
    checkText(namespace, "the namespace");
    checkText(timer, "the timer's id");
    this.namespace = namespace;
    this.timer = timer;
  }
}

/**
 * Returns one line of JSON.
 * @param {Part} part
 */
export function encodePart(part) {
  if (part instanceof Trim) {
    const { namespace, keep, before } = part;
    return `${JSON.stringify({ namespace, trim: { keep, before } })}\n`;
  }
  if (part instanceof Cancel) {
    return `${JSON.stringify({ namespace: part.namespace, cancel: part.timer })}\n`;
  }
  if (!(part instanceof Append || part instanceof Check)) {
    throw new TypeError("a part is an Append, a Check, a Trim or a Cancel");
  }
  const { namespace, expect } = part;
  const timer = part instanceof Append && timerMembers(part);
  const start = JSON.stringify({ namespace, expect, ...timer }).slice(0, -1);
  const events = part instanceof Append ? encodeEvents(part.events, {}) : [];
  return events.length > 0 ? `${start},"events":[${events.join(",")}]}\n` : `${start}}\n`;
}

/** @param {string[]} lines @returns {any[]} */
const decodeParts = (lines) => lines.join("").trim().split("\n").map((line) => JSON.parse(line));

/**
 * Names the namespaces of a transaction's plain parts, because the answer does not.
 * @param {string[]} lines
 */
function plainNamespaces(lines) {
  const plain = decodeParts(lines).filter((part) => part.events && part.expect === undefined);
  const names = [...new Set(plain.map((part) => part.namespace))].sort();
  const list = names.slice(0, 3).join(", ") + (names.length > 3 ? " and others" : "");
  return names.length > 1 ? `at least one of ${list}` : list;
}

/** @param {any} json @returns {import("../index.js").Committed} */
function committedOf(json) {
  const first = (/** @type {any} */ { id, number }) =>
    ({ id: id ?? undefined, number: number ?? undefined });
  const parts = (json.parts ?? []).map((/** @type {any} */ part) => ({
    ...part, ...first(part), ...dueOf(part), version: part.version ?? undefined,
    count: part.count ?? 0, removed: part.removed ?? 0,
    ...(part.timer === null ? { timer: undefined } : {}),
  }));
  return { ...json, ...first(json), parts };
}

/**
 * @param {Nodes} nodes @param {string[]} lines
 * @param {import("../index.js").PartResult[]} results
 */
function warnOfCancelled(nodes, lines, results) {
  decodeParts(lines).forEach((part, index) => {
    if (part.events && results[index]?.cancelled) {
      nodes.warnOfCancelled(part.namespace, results[index].timer);
    }
  });
}

/**
 * Sends the encoded parts until a node answers, so a repeat must be harmless. With `stores`, only a
 * key lets it repeat, and an error that follows a lost answer becomes UnknownOutcome.
 * @param {Nodes} nodes @param {string[]} lines
 * @param {import("./nodes.js").Call} options
 */
export async function commit(nodes, lines, options) {
  const body = bytesOfText(lines.join(""));
  const call = { method: "POST", type: JSON_LINES, body, ...options };
  const { json } = await nodes.call("/transactions", call);
  if (json.mixed) {
    nodes.warnOfPlain(plainNamespaces(lines));
  }
  const committed = committedOf(json);
  if (committed.repeated) {
    warnOfCancelled(nodes, lines, committed.parts);
  }
  return committed;
}

/**
 * @param {Nodes} nodes @param {readonly Part[]} parts
 * @param {import("../index.js").TransactOptions} options
 */
export async function transact(nodes, parts, options) {
  if (!Array.isArray(parts)) {
    throw new TypeError("give the parts as an array: transact([part1, part2], options)");
  }
  checkOptions(options, "key signal");
  const lines = parts.map(encodePart);
  const hasEvents = parts.some((part) => part instanceof Append && part.events.length > 0);
  // Without a key, a retry would store the events twice.
  const key = options.key ?? (hasEvents ? await randomKey() : undefined);
  // Trims alone cannot have a key. A second attempt could remove the caller's later events.
  const stores = hasEvents || parts.some((part) => part instanceof Trim);
  return commit(nodes, lines, { stores, onlyTrims: !hasEvents, key, signal: options.signal });
}

/**
 * Trims snapshots or positions. If that fails they only take space, so it is a warning.
 * @param {Nodes} nodes @param {string} namespace @param {number} keep @param {string} topic
 * @param {AbortSignal} [signal]
 */
export async function dropOld(nodes, namespace, keep, topic, signal) {
  try {
    await commit(nodes, [encodePart(new Trim(namespace, { keep }))], { isOptional: true, signal });
  } catch (error) {
    if (!(error instanceof WeirError)) {
      throw error;
    }
    const remedy = `give the token the right to trim, or set a policy with --last ${keep}`;
    nodes.warnOnce(`old events stay in ${topic}`, `${error.message}; ${remedy}`);
  }
}
