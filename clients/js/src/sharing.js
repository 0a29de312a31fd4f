// Lets plain produces of single events share requests. Each node has a few slots, and a slot holds
// one attempt. A produce goes alone only if all slots are free. Otherwise it joins a queue, and the
// next free slot takes all that wait. Callers that one answer has woken must not fill the slots
// singly, or the rest of them would wait for a second round trip.
//
// If the first attempt at a shared request has certainly stored nothing, its callers go on singly,
// so each gets its own outcome. But if the node was busy, they pause and share again. A request
// that is in doubt is repeated whole, and frees its slot, so that other produces go on.

import { bytesToSend } from "./bytes.js";
import { Unavailable, UnknownOutcome, WeirError } from "./errors.js";

const SLOTS = 4;
const EVENTS_MAX = 1000;
const BYTES_MAX = 1024 * 1024;
const COUNTER_DIGITS = 20;

/** @typedef {import("./nodes.js").Call} Call */
/** @typedef {{status: number, json: any}} Answer */
/** @typedef {Answer | {busy: unknown, url: string} | undefined} Outcome Undefined: go on singly. */

/**
 * @typedef {object} Waiter
 * @property {string} namespace
 * @property {string} line Its JSON, with the namespace.
 * @property {number} size The bytes of the line, or a few more.
 * @property {number} deadline
 * @property {unknown} [failure] The refusal of its last attempt.
 * @property {(outcome: Outcome) => void} resolve
 * @property {(error: unknown) => void} reject
 * @property {() => void} [onLeave] Tells its request that it was cancelled.
 */

/** @param {string} first @param {number} index */
function idAfter(first, index) {
  const counter = BigInt(first.slice(0, COUNTER_DIGITS)) + BigInt(index);
  return String(counter).padStart(COUNTER_DIGITS, "0") + first.slice(COUNTER_DIGITS);
}

export class Sharing {
  #nodes;
  /** @type {Map<string, number>} The busy slots of each node. */
  #slots = new Map();
  /** @type {Set<Waiter>} The oldest comes first. */
  #queue = new Set();
  /** @type {Map<string, AbortController>} For each node, the slot that is about to take waiters. */
  #gathering = new Map();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {import("./nodes.js").Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * Like the nodes' `call`, for a produce whose body is `line`.
   * @param {string} target @param {Call} call @param {string} namespace @param {string} line
   * @returns {Promise<Answer>}
   */
  async call(target, call, namespace, line) {
    const nodes = this.#nodes;
    call.signal?.throwIfAborted();
    const url = nodes.choose();
    if (this.#queue.size === 0 && !this.#slots.get(url)) {
      const free = this.#occupy(url);
      return nodes.call(target, { onFailure: free, ...call }).finally(free);
    }
    const retries = nodes.newRetries(call.signal), { deadline } = retries;
    const start = `{"namespace":${JSON.stringify(namespace)},`, named = start + line.slice(1);
    const size = 3 * start.length + (call.body?.length ?? 0);
    while (true) {
      const { failure } = retries;
      const outcome = await this.#wait({ namespace, line: named, size, deadline, failure }, call);
      if (!outcome || !("busy" in outcome)) {
        return outcome ?? nodes.call(target, { ...call, deadline });
      }
      await retries.after(outcome.busy, outcome.url);
      call.signal?.throwIfAborted();
    }
  }

  /**
   * @param {Omit<Waiter, "resolve" | "reject">} event @param {Call} call
   * @returns {Promise<Outcome>}
   */
  #wait({ namespace, line, size, deadline, failure }, { signal }) {
    let leave = () => {};
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    let timer;
    const outcome = new Promise((resolve, reject) => {
      /** @type {Waiter} */
      const waiter = { namespace, line, size, deadline, failure, resolve, reject };
      leave = () => {
        reject(signal?.reason);
        this.#queue.delete(waiter);
        waiter.onLeave?.();
        this.#dispatch();
      };
      signal?.addEventListener("abort", leave);
      if (waiter.failure) { // it is older than the waiters before it, so #expire would be late
        const ms = Math.max(waiter.deadline - performance.now(), 1);
        timer = ms > 2e9 ? undefined : setTimeout(() => {
          this.#giveUp(waiter);
          this.#dispatch();
        }, ms);
      }
      this.#queue.add(waiter);
      this.#dispatch();
    });
    return !signal && !failure ? outcome : outcome.finally(() => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", leave);
    });
  }

  /** @param {string} url */
  #hasSlot(url) {
    return (this.#slots.get(url) ?? 0) < SLOTS;
  }

  /**
   * Takes a slot. Returns a function that frees it, and may be called repeatedly.
   * @param {string} url
   */
  #occupy(url) {
    let isHeld = true;
    this.#slots.set(url, (this.#slots.get(url) ?? 0) + 1);
    return () => {
      if (isHeld) {
        isHeld = false;
        this.#slots.set(url, (this.#slots.get(url) ?? 1) - 1);
        this.#dispatch();
      }
    };
  }

  /** Gives the waiters a free slot of the current node, and keeps watch while any remain. */
  #dispatch() {
    const [oldest] = this.#queue;
    if (!oldest) {
      clearTimeout(this.#timer);
      this.#timer = undefined;
      this.#gathering.forEach((unwanted) => unwanted.abort()); // or they keep the program alive
      return;
    }
    this.#timer ??= setTimeout(() => this.#expire(),
      Math.max(Math.min(this.#nodes.patience, oldest.deadline - performance.now()), 1));
    const url = this.#nodes.choose();
    if (this.#hasSlot(url) && !this.#gathering.has(url)) {
      const unwanted = new AbortController(), free = this.#occupy(url);
      this.#gathering.set(url, unwanted);
      this.#send(url, unwanted, free).finally(free);
    }
  }

  #expire() {
    this.#timer = undefined;
    for (const waiter of this.#queue) {
      if (waiter.deadline > performance.now()) {
        break;
      }
      this.#giveUp(waiter);
    }
    this.#dispatch();
  }

  /**
   * Fails the waiter, unless a request has taken it.
   * @param {Waiter} waiter
   */
  #giveUp(waiter) {
    if (this.#queue.delete(waiter)) {
      const { url, timeout } = this.#nodes;
      waiter.reject(waiter.failure ?? new Unavailable(`${url}: earlier calls had no answer for ` +
        `${timeout} ms; check the node, or raise timeout or maxConnections`));
    }
  }

  /** @param {string} url */
  #take(url) {
    const taken = [];
    let size = 0;
    for (const waiter of this.#queue) {
      size += waiter.size;
      if (taken.length === EVENTS_MAX || (size > BYTES_MAX && taken.length > 0)) {
        break;
      }
      this.#queue.delete(waiter);
      taken.push(waiter);
    }
    this.#gathering.delete(url);
    this.#dispatch();
    return taken;
  }

  /**
   * Sends one request, and settles its waiters. It never rejects.
   * @param {string} url @param {AbortController} unwanted @param {() => void} free Its slot.
   */
  async #send(url, unwanted, free) {
    /** @type {Waiter[] | undefined} */
    let taken;
    const lateBody = () => {
      unwanted.signal.throwIfAborted();
      taken = this.#take(url);
      let count = taken.length;
      taken.forEach((waiter) => (waiter.onLeave = () => --count === 0 && unwanted.abort()));
      return bytesToSend(taken.map(({ line }) => line).join(""));
    };
    try {
      const call = { method: "POST", type: "application/x-ndjson", stores: true, isOptional: true };
      const { signal } = unwanted, onFailure = () => taken && free();
      const answer =
        await this.#nodes.call("/events", { lateBody, signal, onFailure, hasTag: true, ...call });
      this.#share(answer, taken ?? []);
    } catch (/** @type {any} */ error) {
      const isRefused = error instanceof WeirError && !(error instanceof UnknownOutcome);
      for (const waiter of taken ?? this.#take(url)) {
        if (isRefused || !taken) {
          waiter.resolve(Object(error).type === "busy" ? { busy: error, url } : undefined);
        } else {
          waiter.reject(new UnknownOutcome(error.message, { ...error, cause: error }));
        }
      }
    }
  }

  /** @param {Answer} answer @param {Waiter[]} waiters */
  #share({ status, json }, waiters) {
    if (json?.count !== waiters.length || !/^\d{25}$/.test(json.id)) {
      throw new UnknownOutcome("the events may have been stored (the answer does not match " +
        "the request); a key makes a retry safe");
    }
    if (json.mixed) {
      const names = [...new Set(waiters.map((waiter) => waiter.namespace))].sort();
      const shown = names.slice(0, 10).join(" or ");
      this.#nodes.warnOfPlain(names.length > 10 ? `${shown} or another namespace` : shown);
    }
    const { cursor, repeated = false, nodes } = json;
    waiters.forEach((waiter, index) =>
      waiter.resolve({ status, json: { id: idAfter(json.id, index), cursor, repeated, nodes } }));
  }
}
