// Sends a request through the dispatcher of Node.js's fetch, without fetch's streams and objects,
// which cost several times as much as the request. Connections, TLS and errors stay those of fetch.
//
// A program that has replaced fetch, or given it anything but a plain Agent, keeps fetch: proxies,
// mocks and interceptors may depend on how fetch calls them.

import { decompress } from "./decompress.js";

/** @typedef {import("./exchange.js").Init} Init */

const QUEUED_BYTES_MAX = 64 * 1024;
const NODE_FETCH = /lazyUndici\(\)\.fetch\(|require\('internal\/deps\/undici\/undici'\)/;
/** After a normalised origin, the parser of URLs would change nothing in these. */
const PLAIN_URL = /^(https?:\/\/[^/]+)(\/[\w/-]*(?:\?[\w%=&.*-]+)?)$/;

const globals = /** @type {any} */ (globalThis);
const undiciVersion = parseInt(globals.process?.versions?.undici);
/** The number in these symbols is the version of the handlers' interface. */
const interfaceVersion = undiciVersion >= 8 ? 2 : 1;
const DISPATCHER = Symbol.for(`undici.globalDispatcher.${interfaceVersion}`);
const UNKNOWN_DISPATCHER = Symbol.for("undici.globalDispatcher.3");

export const hasUndici = undiciVersion >= 5;

/** The last function that was found as fetch. */
let known = { fetch: /** @type {unknown} */ (undefined), isOriginal: false };

/** Returns the global dispatcher if it is a plain Agent. */
export function findAgent() {
  if (!globals[DISPATCHER]) {
    new Headers(); // Node.js makes the dispatcher when it first needs a class of fetch.
  }
  const found = globals[UNKNOWN_DISPATCHER] ? undefined : globals[DISPATCHER];
  const kind = found?.constructor;
  return kind?.name === "Agent" && found.dispatch === kind.prototype.dispatch ? found : undefined;
}

/** Returns the dispatcher, or undefined if this request must use fetch. */
export function findDispatcher() {
  const { fetch } = globalThis;
  if (fetch !== known.fetch) {
    // Only its source tells Node.js's function from one that replaced it before this import.
    const isOriginal = hasUndici && typeof fetch === "function" &&
      NODE_FETCH.test(Function.prototype.toString.call(fetch));
    known = { fetch, isOriginal };
  }
  return known.isOriginal ? findAgent() : undefined;
}

/**
 * Returns a copy of the Agent with further options for its sockets. Returns undefined if it has its
 * own function to connect, or if its options cannot be read.
 * @param {any} agent @param {(connect: object) => object} addition Gets the present options.
 */
export function copyAgent(agent, addition) {
  const [options, factory] = ["options", "factory"].map((name) =>
    agent[/** @type {any} */ (Object.getOwnPropertySymbols(agent)
      .find((symbol) => symbol.description === name))]);
  if (!options || !factory || typeof options.connect === "function") {
    return undefined;
  }
  const connect = { ...options.connect, ...addition(options.connect) };
  return new agent.constructor({ ...options, factory, connect });
}

/**
 * Returns a copy of the Agent, whose sockets the signal destroys. Aborting a request leaves a
 * connecting socket open, which keeps Node.js from exiting until it times out. Returns the Agent
 * itself if it cannot be copied.
 * @param {any} agent @param {AbortSignal} signal
 */
export function closableCopy(agent, signal) {
  const copy = copyAgent(agent, () => ({ signal }));
  if (!copy) {
    return agent;
  }
  // An Agent connects again after an aborted request, and a socket ignores an earlier abort.
  signal.addEventListener("abort", () => copy.destroy().catch(() => {}));
  return copy;
}

/**
 * Returns names and values in turn, with the defaults of fetch that a proxy may look at.
 * @param {Init} init
 */
function headerList({ headers = {}, body }) {
  const list = ["User-Agent", "node", "Accept-Encoding", "gzip, deflate"];
  for (const name in headers) {
    list.push(name, headers[name]);
  }
  if (!headers.Accept) {
    list.push("Accept", "*/*");
  }
  if (typeof body === "string" && !headers["Content-Type"]) {
    list.push("Content-Type", "text/plain;charset=UTF-8");
  }
  return list;
}

/** @param {string} address */
function split(address) {
  const [, origin, path] = PLAIN_URL.exec(address) ?? [];
  if (path) {
    return { origin, path };
  }
  const url = new URL(address);
  return { origin: url.origin, path: url.pathname + url.search };
}

/** A request and its answer. The methods named on... are undici's interface for handlers. */
export class Dispatched {
  status = 0;
  /** @type {any[]} Names and values in turn, as text or bytes. Most are never decoded. */
  #headers = [];
  /** @type {string | null} */
  #encoding = null;
  /** @type {Uint8Array[]} */
  #pieces = [];
  #queuedBytes = 0;
  #hasEnded = false;
  /** @type {unknown} */
  #failure;
  /** @type {AsyncIterator<Uint8Array> | undefined} */
  #decompressed;
  /** @type {((reason: unknown) => void) | undefined} */
  #abort;
  #resume = () => {};
  #wake = () => {};

  /** @param {any} dispatcher */
  constructor(dispatcher) {
    this.dispatcher = dispatcher;
  }

  /** @param {string} address @param {Init} init */
  send(address, init) {
    const { dispatcher } = this, { origin, path } = split(address);
    const { method = "GET", body = null } = init, headers = headerList(init);
    return new Promise((resolve, reject) => {
      this.#wake = () => (this.status ? resolve(undefined) : reject(this.#failure));
      // With HTTP/2, an aborted request leaves its dead connection in use for all later ones.
      const request = { origin, path, method, headers, body, maxRedirections: 0, allowH2: false };
      dispatcher.dispatch(request, interfaceVersion === 1 ? this : new SecondInterface(this));
    });
  }

  /** @param {string} name In lower case. @returns {string | null} */
  header(name) {
    const list = this.#headers;
    let found = null;
    for (let at = 0; at < list.length; at += 2) {
      if (list[at].length === name.length && list[at].toString("latin1").toLowerCase() === name) {
        found = (found === null ? "" : `${found}, `) + list[at + 1].toString("latin1");
      }
    }
    return found;
  }

  /** Returns the next piece of the body, undefined at its end, or a promise if it must wait. */
  read() {
    if (!this.#encoding) {
      return this.#readRaw();
    }
    this.#decompressed ??= decompress(this.#encoding, () => this.#readRaw());
    return this.#decompressed.next().then(({ value }) =>
      (this.#failure ? Promise.reject(this.#failure) : value));
  }

  /** @returns {Uint8Array | undefined | Promise<Uint8Array | undefined>} */
  #readRaw() {
    if (this.#pieces.length === 0) {
      if (this.#failure) { // only now, because a node's last line may say why it has hung up
        return Promise.reject(this.#failure);
      }
      return this.#hasEnded ? undefined : new Promise((resolve) => {
        this.#wake = () => resolve(undefined);
      }).then(() => this.#readRaw());
    }
    const pieces = this.#pieces, isPaused = this.#queuedBytes >= QUEUED_BYTES_MAX;
    this.#pieces = [];
    this.#queuedBytes = 0;
    if (isPaused && !this.#hasEnded && !this.#failure) {
      this.#resume();
    }
    return pieces.length === 1 ? pieces[0] : globals.Buffer.concat(pieces);
  }

  /** @param {unknown} reason */
  abort(reason) {
    const isUnderWay = !this.#hasEnded && !this.#failure;
    this.#failure ??= reason;
    this.#pieces = [];
    this.#wake();
    this.#decompressed?.return?.();
    if (isUnderWay) {
      this.#abort?.(reason);
    }
  }

  /** @param {(reason: unknown) => void} abort */
  onConnect(abort) {
    this.#abort = abort;
    if (this.#failure) {
      abort(this.#failure);
    }
  }

  /** @param {number} status @param {any[]} list Names and values. @param {() => void} resume */
  onHeaders(status, list, resume) {
    if (status === 407) {
      this.abort(new Error("a proxy demands authentication")); // fetch fails here too
    } else if (status >= 200) {
      this.#headers = list;
      this.#encoding = this.header("content-encoding");
      this.status = status;
      this.#resume = resume;
      this.#wake();
    }
    return true;
  }

  /** @param {Uint8Array} piece @returns {boolean} False pauses the connection. */
  onData(piece) {
    if (piece.length > 0) {
      this.#pieces.push(piece);
      this.#queuedBytes += piece.length;
      this.#wake();
    }
    return this.#queuedBytes < QUEUED_BYTES_MAX;
  }

  onComplete() {
    this.#hasEnded = true;
    this.#wake();
  }

  /** @param {unknown} cause */
  onError(cause) {
    this.#failure ??= new TypeError("the request has failed", { cause });
    this.#wake();
  }
}

/** Translates the calls of undici 8 and later. */
class SecondInterface {
  /** @param {Dispatched} transfer */
  constructor(transfer) {
    this.transfer = transfer;
  }

  /** @param {any} controller */
  onRequestStart(controller) {
    this.transfer.onConnect((reason) => controller.abort(reason));
  }

  /** @param {any} controller @param {number} status @param {any} headers */
  onResponseStart(controller, status, headers) {
    const list = [];
    for (const name in headers) {
      list.push(name, Array.isArray(headers[name]) ? headers[name].join(", ") : headers[name]);
    }
    this.transfer.onHeaders(status, list, () => controller.resume());
  }

  /** @param {any} controller @param {Uint8Array} piece */
  onResponseData(controller, piece) {
    if (!this.transfer.onData(piece)) {
      controller.pause();
    }
  }

  onResponseEnd() {
    this.transfer.onComplete();
  }

  /** @param {unknown} _ @param {unknown} cause */
  onResponseError(_, cause) {
    this.transfer.onError(cause);
  }
}
