// The nodes of a cluster. Requests go to one node until it fails, and then to the next.

import { binaryString, bytesOfText } from "./bytes.js";
import { Credentials } from "./credentials.js";
import { Unavailable, UnknownOutcome, VersionConflict } from "./errors.js";
import { Exchange, isBadCertificate } from "./exchange.js";
import { Identity } from "./identity.js";
import { checkOptions, checkText, checkTimeout, textList } from "./options.js";

const PATIENCE_MIN = 1000;
const PAUSE_MAX = 1000;
const PROBE_MS = 2000;
const SEARCH_PAUSE_MS = 5000;
const UPLOAD_BYTES_PER_MS = 200; // An upload gets the time that it needs at this speed.
const WARNINGS_REMEMBERED = 1000;
const REFUSALS =
  ["no_leader", "busy", "shutting_down", "not_member", "disk_full", "slow", "wrong_cluster"];

/**
 * @typedef {object} Call
 * @property {string} [method]
 * @property {Uint8Array | string} [body]
 * @property {string} [type] The content type of the body.
 * @property {string} [accept]
 * @property {boolean} [stores] The request stores events, so only a key makes a retry safe.
 * @property {boolean} [onlyTrims] It `stores`, but has no events, so it cannot have a key.
 * @property {string} [remedy] It `stores` a change, not events: the advice after a lost answer.
 * @property {boolean} [isOptional] It gets one attempt, because the caller has better things to do.
 * @property {string} [key]
 * @property {number} [timeout] Replaces the client's timeout.
 * @property {number} [patience] Replaces the time for which one node may be silent.
 * @property {AbortSignal} [signal]
 */

/**
 * Waits for the time, or until the signal aborts.
 * @param {number} ms @param {AbortSignal} [signal]
 */
export function pause(ms, signal) {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve(undefined);
    };
    const timer = setTimeout(end, signal?.aborted ? 0 : ms);
    signal?.addEventListener("abort", end);
  });
}

/**
 * Returns true if the failed request has certainly stored nothing.
 * @param {any} error
 */
function isRefusal(error) {
  return REFUSALS.includes(error.type) || error.isUnsent ||
    error.cause?.code === "UND_ERR_CONNECT_TIMEOUT" ||
    ["connect", "getaddrinfo"].includes(error.cause?.syscall) || isBadCertificate(error.cause);
}

/** @param {string} text */
function baseUrl(text) {
  let url;
  try {
    url = /^https?:\/\//i.test(text) ? new URL(text) : undefined;
  } catch (error) {
    // This error quotes the URL, which may contain a token.
  }
  if (!url || url.username || url.password || url.search || url.hash) {
    throw new TypeError("a node's URL looks like http://db1:3000; pass a token as an option");
  }
  return url.href.replace(/\/+$/, "");
}

/** The attempts of one call. */
export class Retries {
  count = 0;
  /** @type {Set<string>} The URLs that last had an invalid certificate or another cluster. */
  hopeless = new Set();

  /** @param {Nodes} nodes @param {number} timeout @param {AbortSignal} [signal] */
  constructor(nodes, timeout, signal) {
    this.nodes = nodes;
    this.deadline = performance.now() + timeout;
    this.signal = signal;
  }

  /**
   * Prepares the next attempt, or throws the error if there will be none.
   * @param {unknown} error @param {string} url
   */
  async after(error, url) {
    if (!(error instanceof Unavailable)) {
      throw error;
    }
    this.nodes.leave(url);
    const left = this.deadline - performance.now();
    // Concurrent calls move the current node too, so this call may meet one node repeatedly.
    if (isBadCertificate(error.cause) || error.type === "wrong_cluster") {
      this.hopeless.add(url);
    } else {
      this.hopeless.delete(url);
    }
    if (left <= 0 || this.nodes.urls.every((each) => this.hopeless.has(each))) {
      throw error;
    }
    this.nodes.onRetry?.(error, url);
    const rounds = ++this.count / this.nodes.urls.length;
    if (Number.isInteger(rounds)) {
      const longest = Math.min(25 * 2 ** rounds, PAUSE_MAX, left);
      await pause(longest * (0.5 + Math.random() / 2), this.signal);
    }
  }
}

export class Nodes {
  current = 0;
  hasAnswered = false;
  #nextSearch = 0;
  /** @type {Map<string, {snapshots: any, version: number}>} The last refusal in each namespace. */
  refusedSnapshots = new Map();
  /** @type {Set<string>} */
  #warned = new Set();

  /** @param {string | readonly string[]} urls @param {import("../index.js").WeirOptions} options */
  constructor(urls, options) {
    if (typeof options === "string") {
      throw new TypeError("give several URLs as an array: new Weir([url1, url2], options)");
    }
    checkOptions(options, "token timeout onRetry cluster");
    this.urls = textList(urls, "a node's URL").map(baseUrl);
    this.timeout = options.timeout ?? 30000;
    checkTimeout(this.timeout, "timeout");
    this.patience = Math.max(this.timeout / 3, PATIENCE_MIN);
    this.identity = new Identity(this.urls, this.patience, options.cluster);
    this.onRetry = options.onRetry;
    this.credentials = new Credentials(options.token, this.timeout);
  }

  get url() {
    return this.urls[this.current];
  }

  /** Returns the same nodes for calls that try for ever. */
  withoutTimeout() {
    const { urls, timeout, onRetry } = this;
    const nodes = new Nodes(urls, { timeout, onRetry });
    nodes.timeout = Infinity;
    nodes.identity = this.identity;
    nodes.credentials = this.credentials;
    return nodes;
  }

  /** @param {string} subject @param {string} cause */
  warnOnce(subject, cause) {
    if (!this.#warned.has(subject)) {
      if (this.#warned.size >= WARNINGS_REMEMBERED) {
        this.#warned.clear();
      }
      this.#warned.add(subject);
      console.warn(`weir: ${subject}: ${cause}`); // eslint-disable-line no-console
    }
  }

  /** @param {string} namespace */
  warnOfPlain(namespace) {
    this.warnOnce(`plain events were stored in ${namespace}, which has numbered events`,
      'load, execute and update skip them. Pass an expect, such as "any"');
  }

  /**
   * Changes to the next node, unless another call has done so.
   * @param {string} url
   */
  leave(url) {
    this.identity.distrust(url);
    if (url === this.url) {
      this.current = (this.current + 1) % this.urls.length;
      this.hasAnswered = false;
    }
  }

  /**
   * Changes to a node that reaches more members than a node that is cut off has said.
   * @param {number | undefined} reach @param {AbortSignal} [signal]
   * @param {string} [needed] The target of a subscription, which that node must know.
   */
  async findBetterNode(reach, signal, needed) {
    if (reach === undefined || this.urls.length === 1 || performance.now() < this.#nextSearch) {
      return false;
    }
    for (const [index, url] of this.urls.entries()) {
      const isBetter = await this.#probe(url, `/readyz?read&reach=${reach + 1}`, signal);
      if (isBetter && (!needed || (await this.#probe(url, needed, signal)))) {
        this.current = index;
        return true;
      }
    }
    this.#nextSearch = performance.now() + SEARCH_PAUSE_MS;
    return false;
  }

  /** @param {string} url @param {string} target @param {AbortSignal} [signal] */
  async #probe(url, target, signal) {
    const exchange = new Exchange(url, PROBE_MS, signal);
    try {
      await this.start(exchange, target);
      await exchange.readAll();
      return true;
    } catch (error) {
      signal?.throwIfAborted();
      return false;
    } finally {
      exchange.close();
    }
  }

  /** @param {Call} call */
  headers({ type, accept, key }) {
    const headers = new Headers(type ? { "Content-Type": type } : {});
    if (accept) {
      headers.set("Accept", accept);
    }
    if (key !== undefined) {
      checkText(key, "the key");
      // Without the quotes, a key would lose its own quotes and its outer spaces.
      const quoted = `"${key.replace(/["\\]/g, "\\$&")}"`;
      headers.set("Idempotency-Key", binaryString(bytesOfText(quoted)));
    }
    return headers;
  }

  /**
   * Sends a request to one node after the other, and returns the first answer.
   * @param {string} target @param {Call} call
   * @returns {Promise<{status: number, json: any}>}
   */
  async call(target, call) {
    const { method, body, signal, key, timeout = this.timeout } = call;
    const init = { method, body, headers: this.headers(call) };
    const isRepeatable = !call.stores || key !== undefined;
    const shortPatience = call.patience ?? Math.min(this.patience, timeout);
    const upload = (body?.length ?? 0) / UPLOAD_BYTES_PER_MS;
    const patience = (isRepeatable ? shortPatience : timeout) + upload;
    const retries = new Retries(this, call.isOptional ? 0 : timeout, signal);
    let mayBeStored = false;
    try {
      while (true) {
        const url = this.url;
        let isSent = false;
        try {
          // A browser does not say whether a failed request was sent, and a frozen node accepts
          // connections. So a request that cannot be repeated goes only to a node that answers.
          if (!isRepeatable && !this.hasAnswered) {
            await this.probe(new Exchange(url, shortPatience, signal));
          }
          isSent = true;
          return await this.send(new Exchange(url, patience, signal), target, init);
        } catch (error) {
          if (call.stores && isSent && error instanceof Unavailable && !isRefusal(error)) {
            mayBeStored = true;
            if (!isRepeatable) {
              this.leave(url);
              throw error;
            }
          }
          await retries.after(error, url);
        }
      }
    } catch (/** @type {any} */ error) {
      const isSettled = error instanceof VersionConflict && error.expectation === "too_low";
      if (!mayBeStored || (isSettled && key !== undefined) || signal?.aborted) {
        throw error;
      }
      if (call.remedy) {
        const doubt = `the change may have been stored (${error.message}); ${call.remedy}`;
        throw new UnknownOutcome(doubt, { ...error, cause: error });
      }
      const remedy = key ? "repeat it with this error's key" : "a key makes a retry safe";
      const message = call.onlyTrims
        ? `the trim may have had its effect, or may still have it (${error.message})`
        : `the events may have been stored (${error.message}); ${remedy}`;
      throw new UnknownOutcome(message, { ...error, cause: error, key });
    }
  }

  /** @param {Exchange} exchange */
  async probe(exchange) {
    try {
      await exchange.start("/livez", {});
      await exchange.readAll();
    } catch (error) {
      // Any other status is an answer, too: a proxy need not pass this path on.
      if (error instanceof Unavailable) {
        throw error;
      }
    } finally {
      exchange.close();
    }
  }

  /**
   * Like the exchange's own `start`, but with the token, and only in the client's cluster.
   * @param {Exchange} exchange @param {string} target @param {RequestInit} init
   */
  start(exchange, target, init = {}) {
    return this.credentials.use((token) => {
      const headers = new Headers(init.headers);
      if (token) {
        headers.set("Authorization", `Bearer ${token}`);
      }
      return this.identity.start(exchange, target, { ...init, headers });
    }, exchange.signal);
  }

  /** @param {Exchange} exchange @param {string} target @param {RequestInit} init */
  async send(exchange, target, init) {
    try {
      const status = await this.start(exchange, target, init);
      const text = await exchange.readAll();
      const json = status === 204 ? undefined : exchange.parse(text);
      this.hasAnswered ||= exchange.url === this.url;
      return { status, json };
    } finally {
      exchange.close();
    }
  }
}
