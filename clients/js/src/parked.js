// Retries or discards the parked events of a subscription.

import { checkOptions, textList, withParameters } from "./options.js";

const IDS_PER_REQUEST = 100;
// A second node would retry the same events while the first is still at work.
const PATIENCE_MS = 600_000;

/**
 * Resolves to the number of events. Without `ids`, all parked events are meant.
 * @param {import("./nodes.js").Nodes} nodes
 * @param {string} target
 * @param {readonly string[] | undefined} ids
 * @param {import("../index.js").Abortable} options
 */
export async function unpark(nodes, target, ids, options) {
  checkOptions(options, "signal");
  if (ids !== undefined && !Array.isArray(ids)) {
    throw new TypeError("ids must be an array of ids, or undefined for all parked events");
  }
  const targets = ids === undefined ? [target] : [];
  for (let at = 0; ids !== undefined && at < ids.length; at += IDS_PER_REQUEST) {
    const id = textList(ids.slice(at, at + IDS_PER_REQUEST), "an id");
    targets.push(withParameters(target, { id }));
  }
  let count = 0;
  for (const part of targets) {
    const call = { method: "POST", isHeld: true, patience: PATIENCE_MS, ...options };
    const { json } = await nodes.call(part, call);
    count += json.retried ?? json.discarded;
  }
  return count;
}
