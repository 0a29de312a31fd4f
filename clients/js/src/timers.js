// Lists, shows and cancels timers.

import { WeirEvent } from "./event.js";
import { checkOptions, checkText, withParameters } from "./options.js";

/** @typedef {import("./nodes.js").Nodes} Nodes */
/** @typedef {import("../index.js").ReadOptions} ReadOptions */

const PAGE_TIMERS = 1000;

class Timer extends WeirEvent {
  /** @param {any} line */
  constructor(line) {
    super(line);
    this.due = new Date(line.due);
    /** @type {boolean} */
    this.numbered = line.numbered;
    /** @type {number | undefined} */
    this.ttl = line.ttl_ms;
    /** @type {boolean} */
    this.cut = line.cut ?? false;
  }
}

/** @param {string} id */
function timerTarget(id) {
  checkText(id, "the timer's id");
  return `/timers/${encodeURIComponent(id)}`;
}

/** @param {Nodes} nodes @param {string} target @param {ReadOptions} options */
async function read(nodes, target, options) {
  checkOptions(options, "waitFor linearizable signal");
  const { waitFor, linearizable, signal } = options;
  const whole = withParameters(target, { "wait-for": waitFor, linearizable });
  return (await nodes.call(whole, { signal })).json;
}

/** @param {Nodes} nodes @param {string | undefined} pattern @param {ReadOptions} options */
export async function* listTimers(nodes, pattern, options) {
  let from;
  do {
    const target = withParameters("/timers", { namespace: pattern, from, limit: PAGE_TIMERS });
    const page = await read(nodes, target, options);
    yield* /** @type {any[]} */ (page.timers).map((line) => new Timer(line));
    from = page.next;
  } while (from !== null);
}

/** @param {Nodes} nodes @param {string} id @param {ReadOptions} options */
export async function showTimer(nodes, id, options) {
  return new Timer(await read(nodes, timerTarget(id), options));
}

/**
 * @param {Nodes} nodes @param {string} id @param {import("../index.js").Abortable} options
 * @returns {Promise<boolean>}
 */
export async function cancelTimer(nodes, id, options) {
  checkOptions(options, "signal");
  const call = { method: "DELETE", ...options };
  return (await nodes.call(timerTarget(id), call)).json.cancelled;
}
