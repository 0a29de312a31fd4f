// A reader's search for a better node, which runs beside its reading. Each address has its own
// probe, so a silent one delays neither the reader nor the others.

import { Exchange } from "./exchange.js";

const PROBE_MS_MIN = 2000;
const PAUSE_MS = 5000;
const POLL_MS = 1000;

export class Search {
  #nodes;
  #needed;
  /** @type {Map<string, AbortController>} The running probes. */
  #probes = new Map();
  /** @type {string | undefined} */
  #found;
  /** @type {number | undefined} Undefined while there is no search. */
  #nextRound;

  /**
   * @param {import("./nodes.js").Nodes} nodes
   * @param {string} [needed] The target of a subscription, which the better node must know.
   */
  constructor(nodes, needed) {
    this.#nodes = nodes;
    this.#needed = needed;
  }

  /**
   * Changes to a node that was found to reach more members, or else searches on. It never waits.
   * @param {number | undefined} reach Of the node's last answer, if it is cut off.
   */
  changeNode(reach) {
    const { urls } = this.#nodes;
    if (reach === undefined || urls.length === 1) {
      this.stop();
    } else if (this.#found) {
      this.#nodes.changeTo(this.#found);
      this.stop();
      return true;
    } else if (performance.now() >= (this.#nextRound ?? 0)) {
      this.#nextRound = performance.now() + PAUSE_MS;
      for (const url of urls) {
        if (!this.#probes.has(url)) {
          this.#probe(url, reach);
        }
      }
    }
    return false;
  }

  /**
   * Shortens a worker's poll during a search, because it changes nodes only between polls.
   * @param {number} ms
   */
  limitWait(ms) {
    return this.#nextRound === undefined ? ms : Math.min(ms, POLL_MS);
  }

  stop() {
    this.#probes.forEach((probe) => probe.abort());
    this.#probes.clear();
    this.#found = this.#nextRound = undefined;
  }

  /** @param {string} url @param {number} reach */
  async #probe(url, reach) {
    const probe = new AbortController(), { signal } = probe;
    this.#probes.set(url, probe);
    const isBetter = await this.#accepts(url, `/readyz?read&reach=${reach + 1}`, signal) &&
      (!this.#needed || await this.#accepts(url, this.#needed, signal));
    if (!signal.aborted) {
      this.#probes.delete(url);
      this.#found ??= isBetter ? url : undefined;
    }
  }

  /** @param {string} url @param {string} target @param {AbortSignal} signal */
  async #accepts(url, target, signal) {
    let exchange;
    try {
      exchange = new Exchange(url, Math.max(PROBE_MS_MIN, this.#nodes.patience), signal).unshare();
      await this.#nodes.start(exchange, target, {}, { isHeld: true });
      await exchange.readAll();
      return true;
    } catch (error) {
      return false;
    } finally {
      exchange?.close();
    }
  }
}
