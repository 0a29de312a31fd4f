// Repeats a plain produce whose answer is lost. Its tag lets the nodes store it once.

import { Problem, request, toProblem, withQuery } from "./api.js";

const FIRST_ATTEMPT_MS = 20_000;
const REPEAT_MS = 10_000;
const PAUSE_MS = 300;
const LASTING = [400, 401, 403, 413, 501];

/** @param {number} ms */
function abortAfter(ms) {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), ms);
  return controller.signal;
}

/**
 * Returns the successful answer, or throws a Problem.
 * @param {string} path
 * @param {Uint8Array} body
 */
export async function produceOnce(path, body) {
  const probe = await fetch("livez", { signal: abortAfter(REPEAT_MS) });
  let node = probe.headers.get("Weir-Node") ?? ""; // empty behind a balancer, or if it is too old
  const hasTag = node !== "";
  const lane = Array.from(crypto.getRandomValues(new Uint32Array(4)),
    (word) => word.toString(16).padStart(8, "0")).join("");
  /** @type {string[] | undefined} The node that may have the produce; empty if any may. */
  let earlier;
  let first = 0, sent = [0, 0], deadline = Infinity, cause = "";
  for (let attempt = 1; performance.now() < deadline; attempt++) {
    const now = [performance.now(), Date.now()]; // one stands still in a suspended machine
    [first, sent] = earlier ? [first, sent] : [attempt, now];
    const age = Math.floor(Math.max(now[0] - sent[0], now[1] - sent[1]));
    const headers = {
      ...(hasTag && { "Weir-Tag": `${lane}.${first}.${attempt}` }),
      ...(node && { "If-Weir-Node": node }),
    };
    const signal = abortAfter(Math.min(FIRST_ATTEMPT_MS, deadline - now[0]));
    const target = withQuery(path, { repeat: earlier ? [age, ...earlier].join(".") : "" });
    try {
      const answer = await request(target, { method: "POST", body, headers, signal });
      await answer.clone().json(); // its end may be lost too
      return answer;
    } catch (error) {
      const { status, type, isTemporary, message } = toProblem(error);
      cause = message;
      // Another node may have refused only a copy, which the browser has sent after a lost answer.
      if (type === "wrong_node" || type === "unknown_outcome" || (isTemporary && !type)) {
        earlier = node ? [node] : [];
        deadline = Math.min(deadline, performance.now() + REPEAT_MS);
      }
      if (node && (type === "wrong_node" || status === 501)) {
        node = "";
        earlier &&= []; // the browser may send the next attempt to two nodes
        continue;
      }
      if (!earlier) {
        throw error;
      }
      if (!hasTag || type === "unsettled" || LASTING.includes(status)) {
        break;
      }
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  throw new Problem(0,
    `No node could tell if the event is stored: look before you try again (${cause})`);
}
