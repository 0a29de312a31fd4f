// Repeats a produce whose answer is lost, also when the user sends it again. The nodes store it
// once by its tag, or by a key if it needs a majority anyway.

import { Problem, request, toProblem, withQuery } from "./api.js";

const FIRST_ATTEMPT_MS = 20_000;
const REPEAT_MS = 10_000;
const PAUSE_MS = 300;
const LASTING = [400, 401, 403, 412, 413, 501];

/**
 * @typedef {object} Produce
 * @property {string} lane
 * @property {number} attempt the number of the latest attempt
 * @property {number} first the number of the first attempt that may be stored
 * @property {number[]} sent the time of that attempt, by two clocks
 * @property {string[]} [earlier] the node that may have the produce; empty if any may
 */

/**
 * The produces that may be stored, by their path and data.
 * @type {Map<string, Produce>}
 */
const doubts = new Map();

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
  const content = `${path} ${data}`;
  const produce = doubts.get(content) ?? { lane, attempt: 0, first: 0, sent: [] };
  const hasTag = node !== "" || (!needsMajority && doubts.has(content));
  // Bytes are sent without a Content-Type, which would become an attribute.
  const body = new TextEncoder().encode(data);
  let deadline = produce.earlier ? performance.now() + REPEAT_MS : Infinity, cause = "";
  while (performance.now() < deadline && !closed.aborted) {
    const now = [performance.now(), Date.now()]; // one stands still in a suspended machine
    const { earlier } = produce;
    const attempt = ++produce.attempt;
    const { first, sent } = Object.assign(produce, !earlier && { first: attempt, sent: now });
    const age = Math.floor(Math.max(now[0] - sent[0], now[1] - sent[1]));
    const headers = {
      ...(hasTag && { "Weir-Tag": `${produce.lane}.${first}.${attempt}` }),
      ...(node && { "If-Weir-Node": node }),
      ...(needsMajority && { "Idempotency-Key": produce.lane }),
    };
    const signal = abortAfter(Math.min(FIRST_ATTEMPT_MS, deadline - now[0]), closed);
    const repeat = hasTag && earlier ? [age, ...earlier].join(".") : "";
    try {
      const answer = await request(withQuery(path, { repeat }),
        { method: "POST", body, headers, signal });
      const fields = await answer.json(); // its end may be lost too
      doubts.delete(content);
      return { ...fields, warning: answer.headers.get("Weir-Warning") ?? fields.remark };
    } catch (error) {
      const { status, type, isInDoubt, message } = toProblem(error);
      cause = message;
      // Another node may have refused only a copy, which the browser has sent after a lost answer.
      if (type === "wrong_node" || isInDoubt) {
        produce.earlier = node && (!earlier || earlier[0] === node) ? [node] : [];
        deadline = Math.min(deadline, performance.now() + REPEAT_MS);
      }
      if (node && (type === "wrong_node" || status === 501)) {
        node = "";
        produce.earlier &&= []; // the browser may send the next attempt to two nodes
        continue;
      }
      if (!produce.earlier) {
        throw error;
      }
      if (!(hasTag || needsMajority) || type === "unsettled" || status === 409) {
        doubts.delete(content);
        throw new Problem(0, `The event may be stored: look before you try again (${cause})`);
      }
      doubts.set(content, produce);
      if (LASTING.includes(status) || closed.aborted) {
        break;
      }
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  throw new Problem(0,
    `The event may be stored. Produce it again unchanged, and it is stored once (${cause})`);
}
