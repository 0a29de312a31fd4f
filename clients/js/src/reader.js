// A read that survives its connection. Each event comes with a cursor, and the next request starts
// at the latest cursor. A read by number starts at its next number instead, which tells the node
// exactly what was read. An answer is complete only if it ends with the mark "end".

import { BadRequest, Unavailable, errorOfProblem, withNote } from "./errors.js";
import { WeirEvent } from "./event.js";
import { Exchange } from "./exchange.js";
import { Retries } from "./nodes.js";
import {
  checkOptions, checkZone, duration, namespaceTarget, selectionParameters, startOf, withParameters,
} from "./options.js";
import { Search } from "./search.js";

export const EMPTY_CURSOR = "@";
const HEARTBEAT_MAX = 2500;
const OPTIONS = "start fromId since last fromNumber latest limit follow attributes " +
  "anyAttributes parent order until before onGone onRestore onCaughtUp waitFor linearizable signal";

/**
 * Yields the parsed lines of an answer, as many at once as have arrived whole.
 * @param {Exchange} exchange
 */
async function* linesOf(exchange) {
  let rest = "";
  for (let piece; (piece = await exchange.read()) !== undefined;) {
    const end = piece.lastIndexOf("\n");
    if (end < 0) {
      rest += piece;
    } else {
      // One call of the parser is much faster than one for each line.
      const lines = rest + piece.slice(0, end).replaceAll("\n", ",");
      yield exchange.parse(`[${lines}]`, lines);
      rest = piece.slice(end + 1);
    }
  }
}

/**
 * Returns the version of a namespace, and its newest numbered event that has not been removed.
 * With `last`, it reads the namespace as if it ended at that number.
 * @param {import("./nodes.js").Nodes} nodes @param {string} namespace
 * @param {import("../index.js").ReadOptions} options @param {number} [last]
 * @returns {Promise<{version: number, item: WeirEvent | undefined}>}
 */
export async function readNewest(nodes, namespace, { linearizable, signal }, last) {
  const target = withParameters(namespaceTarget(namespace), {
    backwards: true, "from-number": last, limit: 1, "on-gone": "continue", linearizable,
  });
  const { json } = await nodes.call(target, { accept: "application/json", signal });
  const item = json.events[0] && new WeirEvent(json.events[0]);
  return { version: Math.max(item?.number ?? 0, json.gone?.last_number ?? 0), item };
}

export class Reader {
  /** @type {string | undefined} */
  cursor = undefined;
  wasAhead = false;
  #nodes;
  #target;
  #options;
  #left;
  #isStarted = false;
  #isCaughtUp = false;
  /** @type {Retries | undefined} The attempts since the read last made progress. */
  #retries;
  #counts;
  /** @type {number | undefined} Where a read by number resumes. */
  #nextNumber;
  /** The numbers of the last notice. */
  #told = { first: 1, last: 0 };
  #keepsCursor = false;
  #onPlain;

  /**
   * @param {import("./nodes.js").Nodes} nodes @param {string} target
   * @param {import("../index.js").ConsumeOptions} options
   * @param {() => void} [onPlain] Replaces the warning that plain events were skipped.
   */
  constructor(nodes, target, options, onPlain) {
    checkOptions(options, OPTIONS);
    if (!["fail", "continue"].includes(options.onRestore ?? "fail")) {
      throw new TypeError('onRestore is "fail" or "continue"');
    }
    checkZone(options.since);
    checkZone(options.until);
    this.#nodes = nodes;
    this.#target = target;
    this.#onPlain = onPlain;
    const start = startOf(options);
    this.#options = { ...options, start };
    // A resumed read of the last events must not go on to newer events.
    const last = options.follow ? undefined : options.last;
    this.#left = Math.min(options.limit ?? Infinity, last || Infinity);
    this.cursor = start?.startsWith("c") ? start : undefined;
    const isFiltered = options.latest || options.attributes || options.anyAttributes ||
      options.parent;
    this.#counts = options.fromNumber !== undefined && !isFiltered;
    const hasStart = start || options.since || options.last;
    this.#nextNumber = this.#counts && !hasStart ? options.fromNumber : undefined;
  }

  /**
   * A generator costs several promises for each value. So it only waits for the batches, and the
   * later events of a batch bypass it.
   */
  [Symbol.asyncIterator]() {
    const { signal } = this.#options;
    /** @type {WeirEvent[]} The rest of the batch, with the next event last. */
    let rest = [];
    let pending = 0;
    const take = () => {
      const item = /** @type {WeirEvent} */ (rest.pop());
      this.cursor = item.cursor ?? this.cursor;
      return item;
    };
    const generator = (async function* (batches) {
      try {
        for await (const events of batches) {
          for (rest = events.reverse(); rest.length > 0;) {
            signal?.throwIfAborted();
            yield take();
          }
        }
      } finally {
        rest = [];
      }
    })(this.#read());
    for (const name of /** @type {const} */ (["next", "return", "throw"])) {
      const resume = /** @type {(value?: any) => Promise<any>} */ (generator[name].bind(generator));
      generator[name] = (/** @type {any} */ value) => {
        if (name === "next" && rest.length > 0 && pending === 0 && !signal?.aborted) {
          return Promise.resolve({ value: take(), done: false });
        }
        pending++;
        return resume(value).finally(() => pending--);
      };
    }
    return generator;
  }

  async *batches() {
    for await (const events of this.#read()) {
      this.#options.signal?.throwIfAborted();
      this.cursor = events[events.length - 1].cursor ?? this.cursor;
      yield events;
    }
  }

  async toArray() {
    const all = [];
    for await (const events of this.batches()) {
      all.push(events);
    }
    return all.flat();
  }

  /** Returns the target of the next request. */
  #nextTarget() {
    const { start, since, last, latest, follow, ...options } = this.#options;
    const isAtStart = this.cursor === undefined || this.cursor === start || this.#onPlain;
    const place = isAtStart ? { from: start, since, last } : { from: this.cursor };
    const number = this.#nextNumber;
    // The new answer's marks may lie before the events that were already yielded.
    this.#keepsCursor = number !== undefined && number !== options.fromNumber;
    // Only the end of an answer tells of plain events, so a resumed history passes all again.
    const from = this.#onPlain && this.#keepsCursor ? EMPTY_CURSOR : undefined;
    return withParameters(this.#target, {
      ...(number === undefined ? place : { from }),
      "from-number": number ?? options.fromNumber,
      limit: this.#left === Infinity ? undefined : this.#left,
      until: options.until,
      before: options.before,
      latest,
      follow,
      heartbeat: follow && duration(Math.min(this.#nodes.patience / 4, HEARTBEAT_MAX)),
      cursors: true,
      ...selectionParameters(this.#nodes, options),
      parent: options.parent,
      order: options.order,
      "on-gone": options.onGone && "continue",
      "wait-for": options.waitFor,
      linearizable: options.linearizable,
    });
  }

  async *#read() {
    if (this.#isStarted) {
      throw new TypeError("a reader can be iterated once; continue with { start: reader.cursor }");
    }
    this.#isStarted = true;
    const nodes = this.#nodes;
    const { follow, signal } = this.#options;
    const newRetries = () => new Retries(nodes, follow ? Infinity : nodes.timeout, signal);
    this.#retries = newRetries();
    while (this.#left !== 0) {
      const target = this.#nextTarget(), retries = this.#retries ?? newRetries();
      const { url, release } = await nodes.takePlace(target, { isUnpooled: follow }, retries);
      if (signal?.aborted) {
        release();
      }
      const exchange = new Exchange(url, retries.patience(nodes.patience), signal);
      const search = new Search(nodes);
      try {
        // The place is free before the caller gets events, because its loop may need one.
        await nodes.start(exchange, target).finally(release);
        if (yield* this.#readAnswer(exchange, search)) {
          return;
        }
      } catch (error) {
        search.stop();
        exchange.close();
        if (error instanceof BadRequest && error.restoredCursor && !this.wasAhead) {
          this.#goOnAfterRestore(error);
          continue;
        }
        if (nodes.credentials.mayHaveExpired(error) && error.status === undefined) {
          continue; // the node has ended the stream with an error mark
        }
        this.#retries ??= newRetries();
        await this.#retries.after(error, exchange.url);
      } finally {
        search.stop();
        exchange.close();
      }
    }
  }

  /** @param {BadRequest} error */
  #goOnAfterRestore(error) {
    if (this.#options.onRestore !== "continue") {
      throw withNote(error, 'onRestore: "continue" goes on from there');
    }
    this.#nodes.warnOnce(`the cursor ${this.cursor} is ahead of the backup that was restored`,
      "its reader may have seen events that are lost, and goes on");
    this.cursor = error.restoredCursor;
    this.wasAhead = true;
  }

  /**
   * Yields the events of one answer, and throws if it is cut off. Returns false if the read is to
   * go on at a better node.
   * @param {Exchange} exchange @param {Search} search
   */
  async *#readAnswer(exchange, search) {
    let hasEnded = false;
    for await (const lines of linesOf(exchange)) {
      let events = [];
      for (const line of lines) {
        if (line.mark === undefined) {
          this.#left--;
          this.#retries = undefined;
          this.#keepsCursor = false;
          this.#nextNumber = this.#counts ? line.number + 1 : undefined;
          events.push(new WeirEvent(line));
          continue;
        }
        if (events.length > 0) {
          yield events;
          events = [];
        }
        this.#takeMark(line);
        hasEnded = line.mark === "end";
        if (line.mark === "heartbeat" && search.changeNode(line.reach)) {
          return false;
        }
      }
      if (events.length > 0) {
        yield events;
      }
    }
    if (!hasEnded) {
      throw new Unavailable(`${exchange.url}: the answer was cut off`);
    }
    return true;
  }

  /** @param {import("../index.js").GoneNotice} notice */
  #tell(notice) {
    const { first_number: first, last_number: last } = notice;
    if (last !== undefined) {
      if ((first ?? last) >= this.#told.first && last <= this.#told.last) {
        return; // a resumed read has met the same gap
      }
      this.#told = { first: first ?? 1, last };
    }
    this.#options.onGone?.(notice);
  }

  /** @param {any} line */
  #takeMark(line) {
    if (line.mark === "error") {
      throw errorOfProblem(line);
    }
    if (line.mark === "gone") {
      this.#tell(line);
    }
    if (line.mixed && this.#onPlain) {
      this.#onPlain();
    } else if (line.mixed) {
      const name = decodeURIComponent(this.#target.replace(/^\/events(\?namespace=)?/, ""));
      this.#nodes.warnOnce(`plain events in ${name} were skipped`,
        "they were stored without an expect, so they have no numbers");
    }
    if (line.cursor !== undefined) {
      if (line.cursor !== this.cursor || line.mark === "heartbeat") {
        this.#retries = undefined;
      }
      this.cursor = this.#keepsCursor ? this.cursor : line.cursor;
    }
    if (line.mark === "caught-up" && !this.#isCaughtUp) {
      this.#isCaughtUp = true;
      this.#options.onCaughtUp?.();
    }
  }
}
