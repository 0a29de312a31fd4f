// A processor stores its results and its position in one transaction.
//
// The position is the newest event of a numbered namespace, and each transaction expects that
// namespace's version. So of several copies or attempts that start from one position, one succeeds.
// Only one transaction is under way, and after any refusal the position is read again: the
// processor never guesses which cursor belongs to a version.

import { loads } from "./aggregate.js";
import { TOKEN_FAILURE } from "./credentials.js";
import { randomKey } from "./crypto.js";
import {
  BadRequest, Conflict, Denied, Gone, Unavailable, VersionConflict, goneInProcessor, withNote,
} from "./errors.js";
import { pause } from "./nodes.js";
import { checkOptions, checkText, startOf, textList, withParameters } from "./options.js";
import { compilePattern } from "./pattern.js";
import { NewEvent } from "./produce.js";
import { Reader, readNewest } from "./reader.js";
import { Reporter } from "./reporting.js";
import { Append, commit, dropOld, encodePart } from "./transact.js";

/** @typedef {import("./nodes.js").Nodes} Nodes */
/** @typedef {import("../index.js").Part} Part */
/** @typedef {import("../index.js").WeirEvent} WeirEvent */

const BATCH_EVENTS_MAX = 1000;
const BATCH_LENGTH = 512 * 1024; // too short for the most parts or events of a transaction
const BATCH_MS = 1000;
const STANDBY_MS = 3000;
const RETRY_MS = 1000;
const REFRESH_MS = 300000; // an old cursor makes a restart slow, and notices of removals vague
const POSITIONS_PER_TRIM = 100;

/** The batch was not stored, and the processor goes on from the stored position. */
class Refused extends Error {}

/** The results of the events between the stored position and `cursor`. */
class Batch {
  events = 0;
  lastId = "";
  /** @type {Part[]} */
  parts = [];
  /** @type {string[]} */
  lines = [];
  length = 0;
  deadline = Infinity;
  hasNotice = false;

  /** @param {string} cursor */
  constructor(cursor) {
    this.cursor = cursor;
  }
}

/** @param {Part} part */
const expectOf = (part) => ("expect" in part ? part.expect : undefined);

/** @param {Part} part */
const isConditional = (part) => (expectOf(part) ?? "any") !== "any";

/** @param {Part} part */
const isEmpty = (part) =>
  part instanceof Append && part.events.length === 0 && part.expect === undefined;

/** @param {Part} part */
function destinations(part) {
  const events = part instanceof Append ? part.events : [];
  const own = events.map((item) => (item instanceof NewEvent ? item.options.namespace : undefined));
  return new Set(own.map((namespace) => namespace ?? part.namespace));
}

/** The state of one call of `process`. */
export class Processor {
  /** Tells our own positions from those of another copy. */
  #run = "";
  #version = 0;
  /** The cursor of the position with that version. */
  #cursor;
  #batch;
  #eventsMax = BATCH_EVENTS_MAX;
  #storedAt = 0;
  #handledAt = 0;
  #lastConflict = "";
  #hasStored = false;
  /** An aggregate was loaded during the last call of the handler. */
  #hasLoaded = false;
  /** @type {unknown} Of the handler. */
  #failure;
  /** @type {RegExp[] | undefined} */
  #expressions;

  /**
   * @param {Nodes} nodes @param {string} position @param {string | readonly string[]} patterns
   * @param {import("../index.js").Handler} handler
   * @param {import("../index.js").ProcessOptions} options
   */
  constructor(nodes, position, patterns, handler, options) {
    checkText(position, "the namespace of the position");
    checkOptions(options, "start fromId idle onGone onRestore signal");
    const { idle = Infinity } = options, start = startOf(options) ?? "beginning";
    if (typeof handler !== "function" || !(idle >= 0)) {
      throw new TypeError("process() needs a function, and an idle time of at least 0");
    }
    this.client = nodes;
    this.nodes = idle === Infinity ? nodes.withoutTimeout() : nodes;
    this.position = position;
    this.patterns = [...new Set(textList(patterns, "a pattern"))].sort();
    this.handler = handler;
    this.start = start;
    this.idle = idle;
    this.onGone = options.onGone;
    this.onRestore = options.onRestore;
    this.signal = options.signal;
    this.#cursor = start;
    this.#batch = new Batch(start);
    // A start such as "end" would let the bookmark pass events that are not processed. A cursor
    // does not, and it gives the bookmark the processor's rule for leading dots.
    const storedCursor = () =>
      (this.#version > 0 || /^[c@]/.test(this.#cursor) ? this.#cursor : "beginning");
    this.reporter = new Reporter(nodes, position, this.patterns, storedCursor);
  }

  async run() {
    this.#run = await randomKey();
    try {
      await this.#readPosition().catch((error) => {
        const note = `the processor has tried to read its position in ${this.position}`;
        throw error instanceof Denied ? withNote(error, note) : error;
      });
      // A run with an end may come from a timer, and its pauses must not raise an alert.
      if (this.idle === Infinity) {
        this.reporter.start();
      }
      while (!(await this.#takeTurn())) {
        do {
          await pause(STANDBY_MS, this.signal);
        } while (await this.#readPosition());
      }
    } catch (error) {
      if (!this.signal?.aborted || error !== this.signal.reason) {
        await this.reporter.fail(error);
        throw error;
      }
    } finally {
      this.reporter.close();
    }
  }

  /** Processes events. Returns true when it is idle, and false if another copy is at work. */
  async #takeTurn() {
    while (true) {
      try {
        await this.#process();
        return true;
      } catch (error) {
        // After Gone, another copy may have processed the events before they were removed.
        if ((error instanceof Refused || error instanceof Gone) && await this.#readPosition()) {
          return false;
        }
        if (error instanceof Gone && !this.onGone && error !== this.#failure) {
          throw goneInProcessor(error);
        }
        if (!(error instanceof Refused)) {
          throw error;
        }
      }
    }
  }

  /** Adopts the stored position. Returns true if another copy has moved it. */
  async #readPosition() {
    const current = { linearizable: true, signal: this.signal };
    let missing;
    while (true) {
      const { version, item } = await readNewest(this.nodes, this.position, current);
      if (version === this.#version) {
        return false;
      }
      if (version === 0) { // the cluster was restored from an older backup
        this.#version = 0;
        this.#cursor = this.start;
        return false;
      }
      if (item?.number === version) {
        return this.#adopt(version, item);
      }
      if (version === missing) { // otherwise another copy may have trimmed it during the read
        throw new Gone(`the position in ${this.position} was removed, so it is unknown which ` +
          "events are processed: choose a start, and a new namespace for the position");
      }
      missing = version;
    }
  }

  /** @param {number} version @param {WeirEvent} item */
  #adopt(version, item) {
    let stored;
    try {
      stored = item.json();
    } catch (error) {
      // The event is not a position, which is reported below.
    }
    const { cursor, patterns, run } = stored ?? {};
    if (typeof cursor !== "string" || !Array.isArray(patterns) || !run) {
      throw new Conflict(
        `${this.position} has other events: give the position a namespace of its own`);
    }
    const named = JSON.stringify(patterns.sort());
    if (named !== JSON.stringify(this.patterns)) {
      throw new Conflict(`${this.position} is the position of a processor of ${named}: choose a ` +
        `new namespace. To go on from the same place, pass start: "${cursor}"`);
    }
    this.#version = version;
    this.#cursor = cursor;
    return run !== this.#run;
  }

  async #process() {
    this.#batch = new Batch(this.#cursor);
    this.#storedAt = this.#handledAt = performance.now();
    try {
      while (true) {
        await this.#catchUp();
        const isStale = performance.now() >= this.#storedAt + REFRESH_MS;
        if (this.#batch.events > 0 || this.#batch.hasNotice || isStale || this.#version === 0) {
          await this.#commit();
        }
        const end = this.#handledAt + this.idle;
        if (performance.now() >= end) {
          return await this.#finish();
        }
        await this.#wait(Math.min(end, this.#storedAt + REFRESH_MS));
      }
    } catch (error) {
      if (this.#batch.events > 0 && !this.signal?.aborted) {
        await this.#commit(); // the events before the failure have their effect
      }
      throw error;
    }
  }

  /** Stores a fresh position, so that the next run is not told of harmless removals. */
  async #finish() {
    try {
      if (this.idle > 0 || !this.#hasStored) {
        await this.#commit(true);
      }
    } catch (error) {
      if (!(error instanceof Refused || error instanceof Unavailable)) {
        throw error;
      }
    }
  }

  /** @param {import("../index.js").ConsumeOptions} options */
  #read(options) {
    /** @param {import("../index.js").GoneNotice} notice */
    const note = (notice) => {
      this.onGone?.(notice);
      this.#batch.hasNotice = true;
    };
    const target = withParameters("/events", { namespace: this.patterns });
    const start = this.#batch.cursor;
    const place = /^\d/.test(start) ? { fromId: start } : { start };
    return new Reader(this.nodes, target, { ...place, onGone: this.onGone && note, ...options });
  }

  /**
   * Takes the cursor at the end of a read. A start at an id stays until an event or a notice comes:
   * if the id is ahead of the node, the node's cursor lies before it.
   * @param {string} [cursor]
   */
  #pass(cursor) {
    if (cursor && (this.#batch.hasNotice || !/^\d/.test(this.#batch.cursor))) {
      this.#batch.cursor = cursor;
    }
  }

  /** Handles the events that the node has. */
  async #catchUp() {
    const reader = this.#read({ onRestore: this.onRestore, signal: this.signal });
    for await (const item of reader) {
      await this.#add(item);
    }
    this.#batch.hasNotice ||= reader.wasAhead;
    this.#pass(reader.cursor);
  }

  /**
   * Handles the next event, if it comes in time.
   * @param {number} deadline
   */
  async #wait(deadline) {
    const waiting = new AbortController();
    const stop = () => waiting.abort();
    pause(Math.ceil(deadline - performance.now()) + 1, waiting.signal).then(stop);
    this.signal?.addEventListener("abort", stop);
    const reader = this.#read({ follow: true, limit: 1, signal: waiting.signal });
    const found = [];
    try {
      this.signal?.throwIfAborted();
      for await (const item of reader) {
        found.push(item);
      }
    } catch (error) {
      this.signal?.throwIfAborted();
      if (!waiting.signal.aborted) {
        throw error;
      }
    } finally {
      this.signal?.removeEventListener("abort", stop);
      stop();
    }
    for (const item of found) {
      await this.#add(item);
    }
    this.#pass(reader.cursor);
  }

  /** @param {WeirEvent} item */
  async #call(item) {
    const before = loads.count;
    try {
      const results = await this.handler(item);
      if (!Array.isArray(results)) {
        throw new TypeError("the handler must return an array of parts, which may be empty");
      }
      return results.filter((part) => !isEmpty(part));
    } finally {
      this.#hasLoaded = loads.count !== before;
    }
  }

  /** Returns true if the handler loads states, which would lack the results in the batch. */
  #isBehind() {
    return this.#hasLoaded && this.#batch.parts.length > 0;
  }

  /**
   * Calls the handler until it has seen the results of all earlier events.
   * @param {WeirEvent} item
   */
  async #resultsOf(item) {
    while (true) {
      this.signal?.throwIfAborted();
      if (this.#isBehind()) {
        await this.#commit();
      }
      try {
        const parts = await this.#call(item);
        if (!this.#isBehind()) {
          return parts;
        }
      } catch (error) {
        this.signal?.throwIfAborted();
        const mayPass = error instanceof Unavailable || Object(error).type === TOKEN_FAILURE;
        if (mayPass && this.#hasLoaded && this.idle === Infinity) {
          await pause(RETRY_MS, this.signal);
        } else if (!this.#isBehind()) {
          this.#failure = error;
          this.reporter.blame(error, item.id);
          throw withNote(error, `the processor stops before the event ${item.id}`);
        }
      }
    }
  }

  /** @param {WeirEvent} item */
  async #add(item) {
    const parts = await this.#resultsOf(item);
    const lines = parts.map(encodePart);
    parts.forEach((part) => this.#checkResult(part));
    const batch = this.#batch, now = performance.now();
    batch.cursor = /** @type {string} */ (item.cursor);
    batch.lastId = item.id;
    batch.events++;
    parts.forEach((part, at) => {
      batch.parts.push(part);
      batch.lines.push(lines[at]);
      batch.length += lines[at].length;
    });
    batch.deadline = Math.min(batch.deadline, now + BATCH_MS);
    const isFull = batch.events >= this.#eventsMax || batch.length >= BATCH_LENGTH;
    // A handler with conditions has read a state, and its next call must see these results.
    if (isFull || now >= batch.deadline || parts.some(isConditional)) {
      await this.#commit();
    }
  }

  /** @param {Part} part */
  #checkResult(part) {
    const names = destinations(part);
    if (part.namespace === this.position || names.has(this.position)) {
      throw new TypeError(`${this.position} is for the position: store the results elsewhere`);
    }
    // A processor may read its own timeouts.
    if (part instanceof Append && part.delay === undefined && part.at === undefined) {
      names.forEach((name) => this.#refuseLoop(name));
    }
  }

  /** @param {string} namespace */
  #refuseLoop(namespace) {
    this.#expressions ??= this.patterns.map(compilePattern);
    const at = this.#expressions.findIndex((expression) => expression.test(namespace));
    if (at >= 0) {
      throw new TypeError(`the processor reads ${this.patterns[at]}, so with events in ` +
        `${namespace} it would feed itself for ever: narrow its patterns, or store these events ` +
        "elsewhere");
    }
  }

  async #commit(isOptional = false) {
    const { signal } = this, batch = this.#batch;
    this.#batch = new Batch(batch.cursor);
    this.#refuseLoop(this.position); // only now a node has found the patterns valid
    const content = { cursor: batch.cursor, patterns: this.patterns, run: this.#run };
    const position = encodePart(new Append(this.position, [content], { expect: this.#version }));
    try {
      await commit(this.nodes, [position, ...batch.lines], { isOptional, signal });
    } catch (error) {
      if (error instanceof BadRequest || error instanceof Conflict || error instanceof Denied) {
        if (this.#prepareRetry(batch, error)) {
          throw new Refused();
        }
        if (error.part !== 0 && batch.events > 0) {
          const place = `the processor stops before the event ${batch.lastId}`;
          throw withNote(error, `${place}; part 1 is its position`);
        }
      }
      throw error;
    }
    this.#version++;
    this.#hasStored = true;
    this.#cursor = batch.cursor;
    this.#eventsMax = Math.min(2 * this.#eventsMax, BATCH_EVENTS_MAX);
    this.#storedAt = performance.now();
    if (batch.events > 0) {
      this.#handledAt = this.#storedAt;
    }
    if (this.#version % POSITIONS_PER_TRIM === 0) {
      await dropOld(this.client, this.position, 1, this.position, signal);
    }
  }

  /**
   * Returns false if another attempt would be refused too.
   * @param {Batch} batch @param {import("./errors.js").WeirError} error
   */
  #prepareRetry(batch, error) {
    if (error.part === 0) {
      return error instanceof VersionConflict;
    }
    if (batch.events > 1) { // smaller batches fit, or get as far as the event that is at fault
      this.#eventsMax = batch.events >> 1;
      return true;
    }
    if (!(error instanceof VersionConflict) || !error.part) {
      return false;
    }
    const part = batch.parts[error.part - 1];
    const conflict = JSON.stringify([batch.lastId, part.namespace, expectOf(part)]);
    const isNew = conflict !== this.#lastConflict;
    this.#lastConflict = conflict;
    return isNew;
  }
}
