// One HTTP request and its answer. Each wait has a time limit, so a frozen node cannot hold the
// caller. Failures of the network become Unavailable.

import { textOfBytes } from "./bytes.js";
import { Dispatched, closableCopy, findDispatcher } from "./dispatch.js";
import { Unavailable, errorOfAnswer } from "./errors.js";

/**
 * @typedef {object} Init
 * @property {string} [method]
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array | string} [body]
 * @property {import("./tags.js").Tag} [tag]
 * @property {import("./tls.js").Tls} [tls]
 */

/**
 * Returns true if Node.js has refused the node's certificate. A browser does not tell.
 * @param {any} cause
 */
export const isBadCertificate = (cause) => /CERT|LEAF_SIGNATURE|INVALID_CA/.test(cause?.code);

/**
 * Returns true if an exchange has failed because its patience ran out.
 * @param {any} error
 */
export const isSilence = (error) => error.cause?.name === "AbortError";

/** Like Dispatched, but with fetch. */
class Fetched {
  status = 0;
  /** @type {Headers | undefined} */
  #headers;
  #controller = new AbortController();
  /** @type {ReadableStreamDefaultReader<Uint8Array> | undefined} */
  #body;

  /** @param {string} address @param {Init} init */
  async send(address, init) {
    const { signal } = this.#controller, headers = new Headers(init.headers);
    // A redirect would turn a POST into a GET, which succeeds without storing anything.
    const response = await fetch(address, { ...init, headers, signal, redirect: "manual" });
    this.status = response.status;
    this.#headers = response.headers;
    this.#body = response.body?.getReader();
  }

  /** @param {string} name */
  header(name) {
    return this.#headers?.get(name) ?? null;
  }

  read() {
    return this.#body?.read().then(({ value }) => value);
  }

  /** @param {unknown} reason */
  abort(reason) {
    this.#controller.abort(reason);
  }
}

export class Exchange {
  /** @type {Dispatched | Fetched | undefined} */
  #transfer;
  /** @type {DOMException | undefined} */
  #abortion;
  /** @type {TextDecoder | undefined} Needed only after a piece that may end within a character. */
  #decoder;
  /** @type {AbortController | undefined} Ends the connection, if it is not shared. */
  #connection;
  isComplete = false;
  /** @type {string | null} The header Weir-Cluster of the answer. */
  cluster = null;
  /** @type {string | null} The header Weir-Node of the answer. */
  node = null;
  /** The header Weir-Last-Id of the answer. */
  lastId = "";
  /** @type {string | null} The header Weir-Warning of the answer. */
  warning = null;
  /** Called whenever a part of the answer arrives. */
  onAnswer = () => {};
  /** @type {(reason: unknown) => void} */
  onAbort = (reason) => this.#transfer?.abort(reason);
  abort = () => {
    this.#abortion ??= new DOMException("This operation was aborted", "AbortError");
    this.onAbort(this.#abortion);
  };

  /** @param {string} url @param {number} patience @param {AbortSignal} [signal] */
  constructor(url, patience, signal) {
    signal?.throwIfAborted();
    signal?.addEventListener("abort", this.abort);
    this.url = url;
    this.patience = patience;
    this.signal = signal;
  }

  /** Uses a connection of its own, which `close` ends even while it is being made. */
  unshare() {
    this.#connection = new AbortController();
    return this;
  }

  /** @template T @param {Promise<T>} step */
  async wait(step) {
    const timer = setTimeout(this.abort, this.patience);
    try {
      const result = await step;
      this.onAnswer();
      return result;
    } catch (/** @type {any} */ error) {
      this.signal?.throwIfAborted();
      const cause = error.cause?.errors?.[0] ?? error.cause ?? error;
      const reason = this.#abortion
        ? `no answer for ${Math.round(this.patience)} ms`
        : cause.message;
      const advice = isBadCertificate(cause)
        ? "; correct the node's certificate, or name its authority in tls.ca or NODE_EXTRA_CA_CERTS"
        : "";
      throw new Unavailable(`${this.url}: ${reason}${advice}`, { cause });
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Sends the request and returns the status. Throws unless the status is 2xx.
   * @param {string} target @param {Init} init
   */
  async start(target, init) {
    const shared = init.tls ? await init.tls.agent() : findDispatcher();
    const dispatcher =
      shared && this.#connection ? closableCopy(shared, this.#connection.signal) : shared;
    const transfer = this.#transfer = dispatcher ? new Dispatched(dispatcher) : new Fetched();
    await this.wait(
      this.#abortion ? Promise.reject(this.#abortion) : transfer.send(this.url + target, init));
    const { status } = transfer;
    this.cluster = transfer.header("weir-cluster");
    this.node = transfer.header("weir-node");
    this.lastId = transfer.header("weir-last-id") ?? "";
    this.warning = transfer.header("weir-warning");
    this.isComplete = false;
    if (status < 200 || status > 299) {
      const error = errorOfAnswer(this.url, status, await this.readAll());
      if (status === 429) {
        const retryAfter = 1000 * Number(transfer.header("retry-after")) || 0;
        const message = `${this.url} answered 429, too many requests`;
        const refusal = new Unavailable(message, { status: 429, cause: error });
        throw Object.assign(refusal, { retryAfter });
      }
      throw error;
    }
    return status;
  }

  /** Returns the next piece of the answer, undefined at its end, or a promise if it must wait. */
  read() {
    const piece = this.#transfer?.read();
    if (piece && "then" in piece) {
      return this.wait(piece).then((arrived) => this.#decode(arrived));
    }
    this.onAnswer();
    return this.#decode(piece);
  }

  /** @param {Uint8Array | undefined} piece */
  #decode(piece) {
    this.isComplete = !piece;
    if (!piece) {
      return undefined;
    }
    const endsWhole = piece[piece.length - 1] < 0x80;
    if (endsWhole && !this.#decoder) {
      return textOfBytes(piece); // several times as fast as decoding a stream
    }
    const decoder = this.#decoder ?? new TextDecoder("utf-8", { ignoreBOM: true });
    this.#decoder = endsWhole ? undefined : decoder;
    return decoder.decode(piece, { stream: true });
  }

  async readAll() {
    let text = "";
    while (true) {
      const next = this.read(), piece = typeof next === "object" ? await next : next;
      if (piece === undefined) {
        return text;
      }
      text += piece;
    }
  }

  /** @param {string} text @param {string} quoted For the error. */
  parse(text, quoted = text) {
    try {
      return JSON.parse(text);
    } catch (error) {
      throw new Unavailable(`${this.url} did not answer with JSON: ${quoted.slice(0, 80)}`);
    }
  }

  close() {
    this.signal?.removeEventListener("abort", this.abort);
    if (!this.isComplete) {
      this.abort();
    }
    this.#connection?.abort();
  }
}
