// Repeats a produce whose answer is lost, also when the user sends it again. The nodes store it
// once by its tag, or by a key if it needs a majority anyway. While a produce may be stored, it is
// kept in the tab's storage, which outlasts a reload.

import { Problem, request, toProblem, withQuery } from "./api.js";
import { sentence } from "./format.js";

const FIRST_ATTEMPT_MS = 20_000;
const REPEAT_MS = 10_000;
const PAUSE_MS = 300;
const LASTING = [400, 401, 403, 409, 413, 501];

/**
 * @typedef {object} Produce
 * @property {string} lane
 * @property {number} attempt the number of the latest attempt
 * @property {number} first the number of the first attempt that may be stored
 * @property {number[]} sent the time of that attempt, by two clocks
 * @property {string[]} [earlier] the node that may have the produce; empty if any may
 */

/**
 * Returns a hash, because the storage is too small for large events.
 * @param {string} content
 */
function storageKeyOf(content) {
  return `weir-produce-${new TextEncoder().encode(content).reduce(
    (hash, byte) => (hash * 257n + BigInt(byte)) % (2n ** 127n - 1n), 0n)}`;
}

/**
 * @param {number} ms
 * @param {AbortSignal} signal aborts it sooner
 */
function abortAfter(ms, signal) {
  const controller = new AbortController();
  signal.addEventListener("abort", () => controller.abort());
  setTimeout(() => controller.abort(), ms);
  return controller.signal;
}

/**
 * Returns the fields of the successful answer, or throws a Problem.
 * @param {string} path
 * @param {string} data
 * @param {boolean} needsMajority
 * @param {AbortSignal} closed
 */
export async function produceOnce(path, data, needsMajority, closed) {
  const probe = await fetch("livez", { signal: abortAfter(REPEAT_MS, closed) });
  // It is empty behind a balancer, or if the node is too old for tags.
  let node = needsMajority ? "" : probe.headers.get("Weir-Node") ?? "";
  const lane = Array.from(crypto.getRandomValues(new Uint32Array(4)),
    (word) => word.toString(16).padStart(8, "0")).join("");
  const key = storageKeyOf(`${path} ${data}`);
  const kept = sessionStorage.getItem(key);
  /** @type {Produce} */
  const produce = kept ? JSON.parse(kept) : { lane, attempt: 0, first: 0, sent: [] };
  const hasTag = node !== "" || (!needsMajority && kept !== null);
  // Bytes are sent without a Content-Type, which would become an attribute.
  const body = new TextEncoder().encode(data);
  let deadline = produce.earlier ? performance.now() + REPEAT_MS : Infinity, cause = "";
  while (performance.now() < deadline && !closed.aborted) {
    // The first clock stands still in a suspended machine.
    const now = [performance.timeOrigin + performance.now(), Date.now()];
    const { earlier } = produce;
    const attempt = ++produce.attempt;
    const { first, sent } = Object.assign(produce, !earlier && { first: attempt, sent: now });
    const age = Math.floor(Math.max(now[0] - sent[0], now[1] - sent[1]));
    const headers = {
      ...(hasTag && { "Weir-Tag": `${produce.lane}.${first}.${attempt}` }),
      ...(node && { "If-Weir-Node": node }),
      ...(needsMajority && { "Idempotency-Key": produce.lane }),
    };
    const signal = abortAfter(Math.min(FIRST_ATTEMPT_MS, deadline - performance.now()), closed);
    const repeat = hasTag && earlier ? [age, ...earlier].join(".") : "";
    const holders = node && (!earlier || earlier[0] === node) ? [node] : [];
    sessionStorage.setItem(key, JSON.stringify({ ...produce, earlier: holders }));
    try {
      const answer = await request(withQuery(path, { repeat }),
        { method: "POST", body, headers, signal });
      const fields = await answer.json(); // its end may be lost too
      sessionStorage.removeItem(key);
      return { ...fields, warning: answer.headers.get("Weir-Warning") ?? fields.remark };
    } catch (error) {
      const { status, type, isInDoubt, needsToken, message } = toProblem(error);
      cause = closed.aborted ? "" : `${sentence(message)} `;
      // Another node may have refused only a copy, which the browser has sent after a lost answer.
      if (type === "wrong_node" || isInDoubt) {
        produce.earlier = holders;
        deadline = Math.min(deadline, performance.now() + REPEAT_MS);
      }
      if (node && (type === "wrong_node" || status === 501)) {
        node = "";
        produce.earlier &&= []; // the browser may send the next attempt to two nodes
        continue;
      }
      if (!produce.earlier || status === 412) { // a stored key would have prevented the conflict
        sessionStorage.removeItem(key);
        throw error;
      }
      if (!(hasTag || needsMajority) || type === "unsettled" || LASTING.includes(status)) {
        if (!needsToken) { // another token can still repeat it
          sessionStorage.removeItem(key);
        }
        throw new Problem(status, `${cause}The event may be stored: look before you try again`);
      }
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  throw new Problem(0, `${cause}The event may be stored. ` +
    "Produce it again unchanged in this tab, and it is stored once");
}
