// The loop that reads a namespace, decides, and appends if no other writer was faster.

import { Gone, Unavailable, VersionConflict, goneInUpdate, plainInHistory } from "./errors.js";
import { pause } from "./nodes.js";
import { checkOptions, namespaceTarget } from "./options.js";
import { findKey, produce } from "./produce.js";
import { Reader } from "./reader.js";

/** @typedef {import("./nodes.js").Nodes} Nodes */
/** @typedef {import("../index.js").WeirEvent} WeirEvent */

const CONFLICT_PAUSE_MAX = 200;

/**
 * If an earlier call has stored events with the key, they may be the reason why `decide` now
 * returns no events or throws. So the key is looked up before either outcome is reported.
 * @template State
 * @param {Nodes} nodes @param {string} namespace
 * @param {(reported: number) => Promise<{state: State, version: number}>} read Gets the version of
 *   the last conflict, and returns the current state and version.
 * @param {import("../index.js").Decide<State>} decide
 * @param {{key?: string, signal?: AbortSignal}} options
 */
export async function appendDecided(nodes, namespace, read, decide, { key, signal }) {
  let reported = 0;
  for (let conflicts = 1; ; conflicts++) {
    let expect, decided;
    try {
      const { state, version } = await read(reported);
      expect = version;
      decided = await decide(state);
    } catch (error) {
      const first = error instanceof Unavailable
        ? undefined
        : await findKey(nodes, namespace, key, signal);
      if (first) {
        return first;
      }
      throw error;
    }
    if (!Array.isArray(decided)) {
      throw new TypeError("decide must return an array of new events, which may be empty");
    }
    if (decided.length === 0) {
      return findKey(nodes, namespace, key, signal);
    }
    try {
      return await produce(nodes, namespace, decided, { expect, key, signal });
    } catch (error) {
      if (!(error instanceof VersionConflict) || error.expectation !== "too_low") {
        throw error;
      }
      reported = error.version;
    }
    await pause(Math.random() * Math.min(2 ** conflicts, CONFLICT_PAUSE_MAX), signal);
  }
}

/**
 * @param {Nodes} nodes @param {string} namespace
 * @param {import("../index.js").Decide<WeirEvent[]>} decide
 * @param {import("../index.js").UpdateOptions} options
 */
export async function update(nodes, namespace, decide, options) {
  checkOptions(options, "key fromNumber onGone skipPlain signal");
  const { signal } = options;
  const target = namespaceTarget(namespace);
  /** @type {WeirEvent[]} */
  const events = [];
  let version = (options.fromNumber ?? 1) - 1;
  /** @param {import("../index.js").GoneNotice} notice */
  const noteGone = (notice) => {
    version = Math.max(version, notice.last_number ?? 0);
    options.onGone?.(notice);
  };
  const onGone = options.onGone && noteGone;
  /** @param {number} reported */
  const read = async (reported) => {
    const from = { fromNumber: version + 1, linearizable: true, onGone, signal };
    let hasPlain = false;
    try {
      for await (const item of new Reader(nodes, target, from, () => (hasPlain = true))) {
        events.push(item);
        version = Math.max(version, item.number ?? 0);
      }
    } catch (error) {
      // An error of `onGone` itself is passed on unchanged.
      throw error instanceof Gone && !onGone
        ? goneInUpdate(namespace, error, options.fromNumber ?? 1)
        : error;
    }
    if (hasPlain && !options.skipPlain) {
      throw plainInHistory(namespace);
    }
    version = Math.max(version, reported); // a notice may lack the missing numbers
    return { state: [...events], version };
  };
  return appendDecided(nodes, namespace, read, decide, options);
}
