// Reads one page of stored events. Pages are bounded by ids, which mean the same at every node.
//
// The node applies the pattern and the attributes. A search runs here, so a page with a search
// reads on until it is full or has read enough. The next page begins where the reading stopped.

import { checkedLines, getLines, withQuery } from "./api.js";
import { startAt, successorOf } from "./place.js";
import { matching, rowOf } from "./row.js";

export const PAGE_ROWS = 100;

const SEARCH_BATCH = 1000;
const SEARCHED_MAX = 100000;
const SEARCHED_LENGTH_MAX = 64 << 20;

/** @typedef {import("./row.js").Row} Row */

/**
 * @typedef {object} Page
 * @property {Row[]} rows the oldest first
 * @property {number} searched how many events the page covers
 * @property {string} older the id before which the older page ends; empty if there is no such page
 * @property {string} newer the id from which the newer page starts; empty if there is no such page
 * @property {string} [reached] the timestamp of the last event that was read
 * @property {string} gone the names of the latest notice about removed events
 * @property {Row} [target] the first event at or after the place of a jump
 */

export class History {
  #gone = "";

  /**
   * @param {string} source the path that selects the events
   * @param {RegExp | undefined} search
   * @param {AbortSignal} signal
   */
  constructor(source, search, signal) {
    this.source = source;
    this.search = search;
    this.signal = signal;
  }

  /** @param {Query} range */
  async #read(range) {
    /** @type {Row[]} */
    const rows = [];
    let length = 0;
    for await (const batch of checkedLines(withQuery(this.source, range), this.signal)) {
      for (const line of /** @type {(StoredEvent | Mark)[]} */ (batch)) {
        if (!("mark" in line)) {
          rows.push(rowOf(line));
          length += (line.data ?? line.data_base64 ?? "").length;
        } else if (line.mark === "gone") {
          this.#gone = line.names ?? "";
        }
      }
    }
    return { rows, length };
  }

  /**
   * Collects rows in one direction. `next` is the bound that continues, or empty at the log's end.
   * @param {"before" | "from"} direction
   * @param {string} bound
   * @param {number} wanted
   */
  async #collect(direction, bound, wanted) {
    const isBackwards = direction === "before";
    const size = this.search ? SEARCH_BATCH : wanted;
    /** @type {Row[]} */
    const found = [];
    let [next, reached, searched, length] = [bound, "", 0, 0];
    do {
      // The extra event shows whether there are more.
      const range = { [direction]: next, [isBackwards ? "last" : "limit"]: size + 1 };
      const batch = await this.#read(range);
      const rows = isBackwards ? batch.rows.reverse() : batch.rows;
      let taken = 0;
      while (taken < Math.min(size, rows.length) && found.length < wanted) {
        found.push(...matching([rows[taken++]], this.search));
      }
      const last = rows[taken - 1]?.id;
      next = taken === rows.length ? "" : isBackwards ? last : successorOf(last);
      reached = rows[taken - 1]?.timestamp ?? reached;
      searched += taken;
      length += batch.length;
    } while (next && found.length < wanted &&
             searched < SEARCHED_MAX && length < SEARCHED_LENGTH_MAX);
    return { rows: isBackwards ? found.reverse() : found, searched, next, reached };
  }

  /**
   * @param {string} id is empty for the newest events
   * @returns {Promise<Page>}
   */
  async before(id) {
    const { rows, searched, next, reached } = await this.#collect("before", id, PAGE_ROWS);
    return { rows, searched, reached, older: next, newer: id, gone: this.#gone };
  }

  /**
   * @param {string} id or "beginning"
   * @returns {Promise<Page>}
   */
  async from(id) {
    const { rows, searched, next, reached } = await this.#collect("from", id, PAGE_ROWS);
    const older = id === "beginning" ? "" : id;
    return { rows, searched, reached, older, newer: next, gone: this.#gone };
  }

  /**
   * Returns the events on both sides of a place, or the newest events if no event follows it.
   * @param {import("./place.js").Place} place
   * @returns {Promise<Page>}
   */
  async around(place) {
    /** @type {StoredEvent[]} */
    const [first] = await getLines(
      withQuery(this.source, { ...startAt(place), limit: 1 }), this.signal);
    if (!first) {
      return this.before("");
    }
    const [older, newer] = await Promise.all([
      this.#collect("before", first.id, PAGE_ROWS / 2),
      this.#collect("from", first.id, PAGE_ROWS / 2),
    ]);
    return {
      rows: [...older.rows, ...newer.rows],
      searched: older.searched + newer.searched,
      older: older.next,
      newer: newer.next,
      gone: this.#gone,
      target: rowOf(first),
    };
  }
}
