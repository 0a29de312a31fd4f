// Follows the events of a selection, and keeps the beginnings of the newest.

import { Problem, streamLines, toProblem, withQuery } from "./api.js";
import { redraw } from "./dom.js";
import { rowOf } from "./row.js";

export const FIRST_EVENTS = 200;
const KEPT_MAX = 5000;
const REDRAW_MS = 250;
const RETRY_MS = 2000;
const SILENCE_MS = 40000; // the node sends a heartbeat every 15 seconds

/** @typedef {import("./row.js").Row} Row */

export class Tail {
  /**
   * The oldest row comes first.
   * @type {Row[]}
   */
  rows = [];
  /** Counts the new events, also across connections. */
  received = 0;
  /** How often a new connection has skipped an unknown number of events. */
  gaps = 0;
  isLive = false;
  /** The names of the latest notice about removed events. */
  gone = "";
  /** @type {Problem | undefined} */
  problem;
  #controller = new AbortController();
  #timer = 0;
  #redrawTimer = 0;

  /** @param {string} source the path that selects the events */
  constructor(source) {
    this.source = source;
    document.addEventListener("visibilitychange", this.#connect);
    this.#connect();
  }

  // A hidden tab gives up its connection, because a browser opens only six to one node.
  #connect = async () => {
    this.#disconnect();
    if (document.hidden) {
      return;
    }
    const { signal } = this.#controller;
    const problem = await this.#follow(signal).catch(toProblem);
    if (signal.aborted) {
      return;
    }
    this.#disconnect();
    this.problem = problem;
    redraw();
    if (problem.isTemporary) {
      this.#timer = setTimeout(this.#connect, RETRY_MS);
    }
  };

  /**
   * Each connection starts again with the newest events, so the rows never hide a gap.
   * @param {AbortSignal} signal
   * @returns {Promise<Problem>} the reason why the stream ended
   */
  async #follow(signal) {
    const path = withQuery(this.source, { last: FIRST_EVENTS, follow: "true" });
    /** @type {Row[]} */
    const rows = [];
    for await (const batch of streamLines(path, signal)) {
      for (const line of /** @type {(StoredEvent | Mark)[]} */ (batch)) {
        if (!("mark" in line)) {
          rows.push(rowOf(line));
          this.received += Number(this.rows === rows);
        } else if (line.mark === "error") {
          return new Problem(500, line.detail ?? "");
        } else if (line.mark === "gone") {
          this.gone = line.names ?? "";
        } else if (line.mark === "caught-up") {
          this.isLive = true;
        }
      }
      this.isLive ||= rows.length >= FIRST_EVENTS; // on a busy node the page may never catch up
      rows.splice(0, rows.length - KEPT_MAX);
      this.#publish(rows);
    }
    return toProblem(undefined);
  }

  /** @param {Row[]} rows */
  #publish(rows) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#connect, SILENCE_MS);
    if (!this.isLive) {
      return;
    }
    if (this.rows !== rows) {
      const known = new Set(this.rows.map(({ id }) => id));
      const seen = rows.findIndex(({ id }) => known.has(id));
      this.received += rows.slice(seen + 1).filter(({ id }) => !known.has(id)).length;
      this.gaps += Number(seen < 0 && rows.length >= FIRST_EVENTS);
      this.rows = rows;
      this.problem = undefined;
      redraw();
    }
    this.#redrawTimer ||= setTimeout(() => {
      this.#redrawTimer = 0;
      redraw();
    }, REDRAW_MS);
  }

  #disconnect() {
    clearTimeout(this.#timer);
    this.#controller.abort();
    this.#controller = new AbortController();
    this.isLive = false;
  }

  close() {
    document.removeEventListener("visibilitychange", this.#connect);
    this.#disconnect();
  }
}
