// Puts a processor into `weir followers`, with a bookmark that follows its stored position.
//
// The processor never reads the bookmark, and no failure here reaches it. All copies of a processor
// share one bookmark. It moves only while it has a lag, because each move is an event in the log.

import { bytesOfText } from "./bytes.js";
import { Conflict, Denied, NotFound, WeirError } from "./errors.js";
import { pause } from "./nodes.js";
import { subscriptionTarget, withParameters } from "./options.js";

const FIRST_REPORT_MS = 1000; // so that failing at each start never looks well
const INTERVAL_MS = 15000; // until a node names one
const TIMEOUT_MS = 20000;
const LAST_REPORT_MS = 2000;
const LABEL_LENGTH_MAX = 64;
const REASON_LENGTH_MAX = 480;

/**
 * FNV-1a. The Python package must arrive at the same name.
 * @param {string} text
 */
function hash(text) {
  const value = bytesOfText(text).reduce((sum, byte) => Math.imul(sum ^ byte, 0x01000193),
    0x811c9dc5);
  return (value >>> 0).toString(16).padStart(8, "0");
}

/** The reports of one call of `process`. */
export class Reporter {
  /** The last cursor that the bookmark was compared with. */
  #checked = "";
  #interval = INTERVAL_MS;
  #isDenied = false;
  /** Ends the pauses between reports. */
  #stopping = new AbortController();
  /** Ends the requests too. */
  #closing = new AbortController();
  /** @type {Promise<void> | undefined} */
  #repeating;
  /** @type {{error: unknown, id: string} | undefined} */
  #blamed;

  /**
   * @param {import("./nodes.js").Nodes} nodes @param {string} position @param {string[]} patterns
   * @param {() => string} cursor Returns the cursor of the stored position.
   */
  constructor(nodes, position, patterns, cursor) {
    const label = (position.match(/\w+/g) ?? []).join("-").slice(-LABEL_LENGTH_MAX);
    this.name = `process.${label}.${hash(position)}`;
    this.definition = { namespace: patterns, "group-key": `attribute:processor-${hash(position)}` };
    this.cursor = cursor;
    this.nodes = nodes.withoutTimeout(); // a copy, so that the processor keeps its node
    this.nodes.onRetry = undefined;
  }

  start() {
    this.#repeating = this.#repeat();
  }

  /**
   * Notes that the handler has thrown this error.
   * @param {unknown} error @param {string} id
   */
  blame(error, id) {
    this.#blamed = { error, id };
  }

  /**
   * Reports the error that ends the processor, if the reports have started.
   * @param {unknown} error
   */
  async fail(error) {
    if (this.#repeating) {
      pause(LAST_REPORT_MS, this.#closing.signal).then(() => this.close());
      this.#stopping.abort();
      await this.#repeating; // a report that is under way would replace the reason
      await this.#send([...this.#describe(error)].slice(0, REASON_LENGTH_MAX).join(""));
    }
  }

  close() {
    this.#stopping.abort();
    this.#closing.abort();
  }

  /**
   * Leaves out the messages of the application, which may contain secrets.
   * @param {unknown} error
   */
  #describe(error) {
    const kind = error instanceof Error ? error.name : typeof error;
    if (this.#blamed && this.#blamed.error === error) {
      return `the handler has failed with ${kind} at the event ${this.#blamed.id}`;
    }
    return `${kind}: ${error instanceof WeirError ? error.message : "see its log"}`;
  }

  async #repeat() {
    const { signal } = this.#stopping;
    await pause(FIRST_REPORT_MS, signal);
    while (!signal.aborted) {
      await this.#send(null);
      await pause(this.#interval, signal);
    }
  }

  /** @param {string | null} reason */
  async #send(reason) {
    if (this.#isDenied) {
      return;
    }
    try {
      const exists = await this.#report(reason);
      const change = exists ? this.#move().catch((error) => this.#replace(error)) : this.#create();
      if (await change) {
        await this.#report(reason); // a move discards the stored report
      }
    } catch (error) {
      this.#isDenied = error instanceof Denied;
    }
  }

  /** @param {string} method @param {string} target @param {string} [body] */
  async #call(method, target, body) {
    const call = { method, body, timeout: TIMEOUT_MS, signal: this.#closing.signal };
    return (await this.nodes.call(target, call)).json;
  }

  /**
   * Returns false if the bookmark does not exist.
   * @param {string | null} reason
   */
  async #report(reason) {
    const body = JSON.stringify({ reason, ended: reason !== null });
    try {
      const row = await this.#call("POST", `/followers/${this.name}/report`, body);
      this.#interval = row.report_every_ms || INTERVAL_MS;
    } catch (error) {
      if (error instanceof NotFound) {
        return false;
      }
      throw error;
    }
    return true;
  }

  /**
   * Creates or shows the bookmark. Throws if the subscription is not the processor's.
   * @param {string} from
   */
  #put(from) {
    const target = withParameters(subscriptionTarget(this.name), { ...this.definition, from });
    return this.#call("PUT", target);
  }

  async #create() {
    await this.#put(this.cursor());
    return true;
  }

  /**
   * A run that never stored a position may have left a bookmark with other patterns.
   * @param {unknown} error Of a move. It is thrown again if it has another cause.
   */
  async #replace(error) {
    const target = subscriptionTarget(this.name);
    const key = error instanceof Conflict && (await this.#call("GET", target)).group_key;
    if (key !== this.definition["group-key"]) {
      throw error;
    }
    await this.#call("DELETE", target);
    return this.#create();
  }

  async #move() {
    const from = this.cursor();
    const hasLag = from !== this.#checked && (await this.#put(from)).lag_events !== 0;
    if (hasLag) {
      await this.#call("POST", withParameters(`${subscriptionTarget(this.name)}/reset`, { from }));
    }
    this.#checked = from;
    return hasLag;
  }
}
