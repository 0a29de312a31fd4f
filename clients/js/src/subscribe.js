// Creates a subscription, and brings the settings of an existing one up to date.

import { Conflict, NotFound, withNote } from "./errors.js";
import {
  SETTINGS, checkOptions, checkZone, selectionParameters, settingParameters, startOf,
  subscriptionTarget, textList, withParameters,
} from "./options.js";

/** @typedef {import("./nodes.js").Nodes} Nodes */

const ADVICE = "to change attempts, ack wait, concurrency or retry delays, pass update: true";
/** @type {Record<string, number>} */
const UNITS_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** @param {any} row @returns {Record<string, unknown>} */
const parametersOf = (row) => settingParameters({
  attempts: row.attempts,
  ackWait: row.ack_wait_ms,
  concurrency: row.concurrency,
  retryDelay: row.retry_delay_ms,
  retryDelayMax: row.retry_delay_max_ms,
});

/**
 * Returns the rate with its period in milliseconds, so that "5/s" equals "5/1s".
 * @param {string} rate
 */
function normalRate(rate) {
  const [jobs, period = ""] = String(rate).split("/");
  const terms = [...period.matchAll(/(\d*)(ms|[smhd])/g)];
  const ms = terms.reduce((sum, [, count, unit]) => sum + Number(count || 1) * UNITS_MS[unit], 0);
  return `${jobs}/${ms}`;
}

/**
 * Another rate may be an operator's, so only `update` replaces it.
 * @param {Nodes} nodes @param {string} name @param {string} present
 * @param {import("../index.js").SubscribeOptions} options
 */
function needsRate(nodes, name, present, { rate, update }) {
  if (rate === undefined || normalRate(rate) === normalRate(present)) {
    return false;
  }
  if (present === "none" || update) {
    return true;
  }
  nodes.warnOnce(`the subscription ${name} keeps its rate of ${present}`,
    `to change that to ${rate}, pass update: true`);
  return false;
}

/**
 * Returns the subscription, or undefined if it was deleted meanwhile. With its own settings, only
 * the options that cannot be changed still conflict.
 * @param {Nodes} nodes @param {string} path @param {string} target @param {AbortSignal} [signal]
 */
async function putWithOwnSettings(nodes, path, target, signal) {
  try {
    const { json } = await nodes.call(path, { signal });
    const { attempts, concurrency, ack_wait_ms: ackWait } = json;
    const kept = withParameters(target, settingParameters({ attempts, concurrency, ackWait }));
    return (await nodes.call(kept, { method: "PUT", signal })).json;
  } catch (error) {
    if (error instanceof NotFound) {
      return undefined;
    }
    throw error;
  }
}

/**
 * @param {Nodes} nodes @param {string} name @param {string | readonly string[]} patterns
 * @param {import("../index.js").SubscribeOptions} options
 */
export async function subscribe(nodes, name, patterns, options) {
  checkOptions(options,
    `start fromId since attributes anyAttributes order groupKey ${SETTINGS} rate update signal`);
  const { since, order, rate, update, signal } = options;
  checkZone(since);
  const path = subscriptionTarget(name), given = settingParameters(options);
  const target = withParameters(path, {
    namespace: textList(patterns, "a pattern"),
    from: startOf(options),
    ...selectionParameters(nodes, options),
    "group-key": options.groupKey,
    since, order,
  });
  let row;
  while (row === undefined) {
    try {
      row = (await nodes.call(withParameters(target, given), { method: "PUT", signal })).json;
    } catch (error) {
      if (!(error instanceof Conflict && error.type === "exists")) {
        throw error;
      }
      if (!update) {
        throw withNote(error, ADVICE);
      }
      row = await putWithOwnSettings(nodes, path, target, signal);
    }
  }
  // A PUT compares neither changed settings, nor delays if one side has none. It takes no rate.
  const present = parametersOf(row);
  const changes = Object.entries(given)
    .filter(([key, value]) => update && (value ?? present[key]) !== present[key]);
  if (needsRate(nodes, name, row.rate ?? "none", options)) {
    changes.push(["rate", String(rate)]); // withParameters would leave out false and null
  }
  if (changes.length > 0) {
    const patch = withParameters(path, Object.fromEntries(changes));
    await nodes.call(patch, { method: "PATCH", signal });
  }
}
