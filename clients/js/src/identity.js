// Keeps a client in its own cluster, also if another cluster takes over one of its addresses.
//
// A node names its cluster in each answer, and refuses a request that names another.
//
// A page of another origin compares the node's /status instead, unless the uuid was given. A proxy
// may answer its preflights with a list that lacks the header, and the page could not tell that
// refusal from a lost answer. fetch hides its connections, so a comparison counts for a second. If
// the proxy also hides the header of the answers, the page learns its cluster from /status.
//
// Each write also names the client's last id in that cluster, so that any node keeps their order.
// So does each read of events, namespaces or timers, so that any node shows these writes. A page of
// another origin first tries that header, and those of tags, on /status, where a refusal does no
// harm.

import { Unavailable } from "./errors.js";
import { Exchange, isSilence } from "./exchange.js";

/** @typedef {import("./exchange.js").Init} Init */

const HEADER = "If-Weir-Cluster";
const LAST_ID = "Weir-Last-Id";
const READ = /^\/(event|namespaces|timer)/;
const COMPARISON_MS = 1000;
const TRIAL_PAUSE_MS = 10_000;
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

/** @typedef {{cluster?: string, isEmpty?: boolean, failure?: Unavailable}} Status */

/** @param {string} url */
const isCrossOrigin = (url) =>
  Boolean(globalThis.origin) && globalThis.origin !== new URL(url).origin;

export class Identity {
  #uuid;
  #patience;
  /** The URLs that never get the header, because of CORS. */
  #crossOriginNodes;
  /** @type {Set<string>} The URLs whose /status has named no cluster. */
  #unnamedNodes = new Set();
  /** @type {Map<string, number>} Until when the last comparison counts for each URL. */
  #trustedUntil = new Map();
  /** @type {Map<string, Promise<Status>>} */
  #pending = new Map();
  #lastId = "";
  /** The URLs that may refuse headers. */
  #foreignOrigins;
  /** @type {Map<string, number>} When to try headers at a URL again; Infinity if they pass. */
  #trialAt = new Map();

  /** @param {string[]} urls @param {number} patience @param {string} [given] */
  constructor(urls, patience, given) {
    if (given !== undefined && !UUID.test(given)) {
      throw new TypeError("cluster is the uuid of a cluster, which weir status shows");
    }
    this.#uuid = given?.toLowerCase();
    this.#patience = patience;
    this.#crossOriginNodes = new Set(given ? [] : urls.filter(isCrossOrigin));
    this.#foreignOrigins = new Set(urls.filter(isCrossOrigin));
  }

  /**
   * Like the exchange's own `start`, but throws Unavailable at a node of another cluster.
   * @param {Exchange} exchange @param {string} target @param {Init} init
   * @returns {Promise<number>}
   */
  async start(exchange, target, init) {
    const { url } = exchange;
    const headers = Object.assign({}, init.headers); // V8 is slow to extend a spread object
    const usesStatus = this.#crossOriginNodes.has(url);
    if (this.#uuid && !usesStatus) {
      headers[HEADER] = this.#uuid;
    } else if (this.#uuid && (this.#trustedUntil.get(url) ?? 0) <= performance.now()) {
      await this.#compareStatus(exchange, init);
    }
    const namesLastId = this.#lastId && (init.method ? init.method === "POST" : READ.test(target));
    if (namesLastId &&
      (!this.mayRefuse(url) || await this.allows(exchange, init, { [LAST_ID]: this.#lastId }))) {
      headers[LAST_ID] = this.#lastId;
    }
    target = init.tag?.mark(url, target, headers) ?? target;
    let status;
    try {
      const { method, body, tls } = init;
      status = await exchange.start(target, { method, body, headers, tls });
    } catch (/** @type {any} */ error) {
      // A refused token may mean a foreign node.
      if (![401, 403, 421].includes(error.status)) {
        this.#noteAnswer(exchange);
      }
      throw error;
    }
    this.#noteAnswer(exchange);
    if (usesStatus && !exchange.cluster && !this.#uuid && !this.#unnamedNodes.has(url)) {
      await this.#learnFromStatus(exchange, init);
    }
    return status;
  }

  /** @param {string} url The node has failed, so another one may take its address. */
  distrust(url) {
    this.#trustedUntil.delete(url);
  }

  /** @param {Exchange} exchange */
  #noteAnswer({ url, cluster, lastId }) {
    if (!cluster || cluster === "none") {
      return;
    }
    if ((this.#uuid ??= cluster) !== cluster) {
      throw new Unavailable(this.#describe(url, cluster)); // the request has had its effect
    }
    if (lastId > this.#lastId) { // concurrent or repeated writes may name older events
      this.#lastId = lastId;
    }
    this.#trustedUntil.set(url, performance.now() + COMPARISON_MS);
  }

  /** @param {string} url */
  mayRefuse(url) {
    return this.#foreignOrigins.has(url);
  }

  /**
   * Returns true if a page may send these headers to a URL of another origin.
   * @param {{url: string, patience: number, signal?: AbortSignal}} beside
   * @param {Init} init @param {Record<string, string>} headers
   */
  async allows({ url, patience, signal }, init, headers) {
    const subject = `${url} ${Object.keys(headers)}`;
    if ((this.#trialAt.get(subject) ?? 0) <= performance.now()) {
      const trial = new Exchange(url, patience, signal);
      await fetchStatus(trial, init, headers);
      signal?.throwIfAborted();
      if (this.#trialAt.get(subject) !== Infinity) {
        this.#trialAt.set(subject, trial.cluster ? Infinity : performance.now() + TRIAL_PAUSE_MS);
      }
    }
    return this.#trialAt.get(subject) === Infinity;
  }

  /** @param {string} url @param {string} found */
  #describe(url, found) {
    return `${url} belongs to cluster ${found}, not to ${this.#uuid}; check the addresses`;
  }

  /** @param {Exchange} exchange @param {Init} init */
  async #compareStatus(exchange, init) {
    const { url } = exchange;
    const { cluster } = await this.#askStatus(exchange, init);
    if (cluster && cluster !== this.#uuid) {
      throw new Unavailable(this.#describe(url, cluster), { type: "wrong_cluster" });
    }
    this.#trustedUntil.set(url, performance.now() + COMPARISON_MS);
  }

  /**
   * The request has succeeded, so a failure here must not fail it.
   * @param {Exchange} exchange @param {Init} init
   */
  async #learnFromStatus(exchange, init) {
    const status = await this.#askStatus(exchange, init).catch(() => undefined);
    if (status?.cluster && !status.isEmpty) { // an empty node may join another cluster
      this.#uuid ??= status.cluster;
    } else if (status && !status.cluster) {
      this.#unnamedNodes.add(exchange.url);
    }
  }

  /**
   * Concurrent calls share one request, but each waits with its own patience and signal.
   * @param {Exchange} beside @param {Init} init Of the request that this one accompanies.
   */
  async #askStatus({ url, patience, signal }, init) {
    const waiter = new Exchange(url, patience, signal);
    const sharedPatience = Math.max(this.#patience, Math.min(patience, 3 * this.#patience));
    const shared = this.#pending.get(url) ??
      fetchStatus(new Exchange(url, sharedPatience), init).finally(() => this.#pending.delete(url));
    this.#pending.set(url, shared);
    /** @type {Status} */
    const status = await waiter.wait(new Promise((resolve, reject) => {
      shared.then(resolve, reject);
      waiter.onAbort = reject;
    })).catch((failure) => ({ failure })).finally(() => waiter.close());
    signal?.throwIfAborted();
    // A proxy need not let a page read this path. Only silence shows that the node has failed.
    if (status.failure && isSilence(status.failure)) {
      throw Object.assign(status.failure, { isUnsent: true });
    }
    return status;
  }
}

/**
 * The cluster is undefined if the page can read neither the status nor the header of a refusal.
 * @param {Exchange} exchange @param {Init} init @param {Record<string, string>} [extra]
 * @returns {Promise<Status>}
 */
async function fetchStatus(exchange, init, extra = {}) {
  const token = init.headers?.Authorization;
  try {
    const headers = token ? { ...extra, Authorization: token } : extra;
    await exchange.start("/status", { headers, tls: init.tls });
    const { cluster, events } = JSON.parse(await exchange.readAll());
    // A token without --monitor gets no count, but that token is itself an event.
    return { cluster: cluster?.uuid, isEmpty: events === 0 };
  } catch (error) {
    if (exchange.cluster && exchange.cluster !== "none") {
      return { cluster: exchange.cluster };
    }
    return error instanceof Unavailable ? { failure: error } : {};
  } finally {
    exchange.close();
  }
}
