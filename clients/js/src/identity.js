// Keeps a client in its own cluster, also if another cluster takes over one of its addresses.
//
// A node names its cluster in each answer, and refuses a request that names another. Versions up to
// 1.0.0 refuse the header itself, so the client compares their /status. fetch hides its
// connections, so a comparison counts for a second.
//
// Unless the uuid was given, the header is sent only after a page could read one in an answer. So a
// proxy with its own list of headers for CORS keeps working.

import { Unavailable } from "./errors.js";
import { Exchange } from "./exchange.js";

const HEADER = "If-Weir-Cluster";
const COMPARISON_MS = 1000;
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

export class Identity {
  #uuid;
  #urls;
  /** @type {Map<string, number>} The old nodes, and until when their last comparison counts. */
  #oldNodes = new Map();

  /** @param {string[]} urls @param {string} [given] */
  constructor(urls, given) {
    if (given !== undefined && !UUID.test(given)) {
      throw new TypeError("cluster is the uuid of a cluster, which weir status shows");
    }
    this.#uuid = given?.toLowerCase();
    this.#urls = urls;
  }

  /**
   * Like the exchange's own `start`, but throws Unavailable at a node of another cluster.
   * @param {Exchange} exchange @param {string} target @param {RequestInit} init
   * @returns {Promise<number>}
   */
  async start(exchange, target, init) {
    const { url } = exchange;
    if (this.#uuid && (this.#oldNodes.get(url) ?? Infinity) <= performance.now()) {
      await this.#compareStatus(exchange, init);
    }
    const headers = new Headers(init.headers);
    if (this.#uuid && !this.#oldNodes.has(url)) {
      headers.set(HEADER, this.#uuid);
    }
    let status;
    try {
      status = await exchange.start(target, { ...init, headers });
    } catch (/** @type {any} */ error) {
      if (error.status === 501 && !exchange.cluster && headers.has(HEADER)) {
        this.#oldNodes.set(url, 0);
        return this.start(exchange, target, init);
      }
      // A refused token may mean a foreign node.
      if (![401, 403, 421].includes(error.status)) {
        this.#noteAnswer(exchange);
      }
      throw error;
    }
    this.#noteAnswer(exchange);
    if (!exchange.cluster && !this.#uuid && !this.#oldNodes.has(url)) {
      await this.#learnFromStatus(exchange, init);
    }
    return status;
  }

  /** @param {string} url The node has failed, so another one may take its address. */
  distrust(url) {
    if (this.#oldNodes.has(url)) {
      this.#oldNodes.set(url, 0);
    }
  }

  /** @param {Exchange} exchange */
  #noteAnswer({ url, cluster }) {
    if (!cluster) {
      return;
    }
    this.#oldNodes.delete(url);
    if (cluster !== "none" && (this.#uuid ??= cluster) !== cluster) {
      throw new Unavailable(this.#describe(url, cluster)); // the request has had its effect
    }
  }

  /** @param {string} url @param {string} found */
  #describe(url, found) {
    return `${url} belongs to cluster ${found}, not to ${this.#uuid}; check the addresses`;
  }

  /** @param {Exchange} exchange @param {RequestInit} init */
  async #compareStatus(exchange, init) {
    const { url } = exchange;
    const found = (await askStatus(exchange, init))?.cluster?.uuid;
    if (found && found !== this.#uuid) {
      throw new Unavailable(this.#describe(url, found), { type: "wrong_cluster" });
    }
    this.#oldNodes.set(url, performance.now() + COMPARISON_MS);
  }

  /**
   * The request has succeeded, so a failure here must not fail it.
   * @param {Exchange} exchange @param {RequestInit} init
   */
  async #learnFromStatus(exchange, init) {
    const status = await askStatus(exchange, init).catch(() => null);
    if (status?.cluster?.uuid && status.events > 0) { // an empty node may join another cluster
      this.#uuid ??= status.cluster.uuid;
      this.#urls.forEach((url) => this.#oldNodes.set(url, 0));
    } else if (status !== null && !status?.cluster) {
      this.#oldNodes.set(exchange.url, 0);
    }
  }
}

/**
 * Returns undefined if the token may not ask. A foreign node refuses that token anyway.
 * @param {Exchange} beside @param {RequestInit} init Of the request that this one accompanies.
 */
async function askStatus({ url, patience, signal }, init) {
  const token = new Headers(init.headers).get("Authorization");
  const exchange = new Exchange(url, patience, signal);
  try {
    await exchange.start("/status", { headers: token ? { Authorization: token } : {} });
    return JSON.parse(await exchange.readAll());
  } catch (/** @type {any} */ error) {
    signal?.throwIfAborted();
    if (error instanceof Unavailable) {
      throw Object.assign(error, { isUnsent: true });
    }
    return undefined;
  } finally {
    exchange.close();
  }
}
