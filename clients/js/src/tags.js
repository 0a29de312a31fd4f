// Tags let the client repeat a plain produce whose answer is lost, so that it is stored once.
//
// Each attempt has a tag: a lane, which only one produce uses at a time, and two numbers that rise
// in that lane. A repeat also names the nodes that may have an earlier attempt, and its node asks
// them.
//
// Two produces with one tag would count as one. So a lane is not used again after a failure, or
// after a pause, in which the process may have been copied.
//
// Some runtimes send a request again by themselves, and a balancer may give that copy to another
// node. So their attempts always name the one node that may store them.

import { randomHex } from "./crypto.js";
import { withParameters } from "./options.js";

export const REPEAT_MS = 10_000;
const LANE_IDLE_MS_MAX = 10_000;
const EARLIER_NODES_MAX = 4;
const BALANCER_CHANGES = 2; // After that many changes of its node, an address counts as a balancer.

/** Browsers, Deno and Bun may send a request again if its connection breaks before the answer. */
export const runtimeResends = () =>
  Boolean(globalThis.origin) || "Deno" in globalThis || "Bun" in globalThis;

/** @typedef {import("./exchange.js").Exchange} Exchange */
/** @typedef {{name: string, number: number, idleSince: number}} Lane */

/** The lanes of a client, and the nodes at its addresses. */
export class Tags {
  /** @type {Lane[]} The newest comes last. */
  idleLanes = [];
  /** @type {Map<string, {node: string, changes: number}>} The URLs that have named a node. */
  addresses = new Map();

  /** @param {Exchange} exchange */
  noteAnswer({ url, node }) {
    if (node && !this.addresses.has(url)) {
      this.addresses.set(url, { node, changes: 0 });
    }
  }

  /**
   * Returns the headers of a tag, with which a page finds out whether it may send them.
   * @param {string} url
   */
  sample(url) {
    const node = this.addresses.get(url)?.node ?? "";
    return { "Weir-Tag": `${"0".repeat(32)}.1.1`, "If-Weir-Node": node };
  }
}

/** The tag of one produce. */
export class Tag {
  #tags;
  /** @type {Lane | undefined} */
  #lane;
  #first = 0;
  /** By both clocks, because one stands still in a suspended machine. */
  #firstSent = [0, 0];
  /** @type {string | undefined} The node that the current attempt names. */
  #expected;
  /** @type {(string | undefined)[]} The nodes of the attempts in doubt; undefined is any node. */
  #earlier = [];
  /** @type {Set<string>} The nodes that have refused an attempt for the named node. */
  #others = new Set();

  /** @param {Tags} tags */
  constructor(tags) {
    this.#tags = tags;
  }

  async takeLane() {
    while (!this.#lane) {
      const lane = this.#tags.idleLanes.pop() ??
        { name: await randomHex(), number: 0, idleSince: Date.now() };
      const idle = Date.now() - lane.idleSince;
      this.#lane = idle >= 0 && idle < LANE_IDLE_MS_MAX ? lane : undefined;
    }
  }

  /**
   * Adds the tag of the next attempt to the headers, and returns its target.
   * @param {string} url @param {string} target @param {Record<string, string>} headers
   */
  mark(url, target, headers) {
    const lane = /** @type {Lane} */ (this.#lane), earlier = this.#earlier;
    const now = [performance.now(), Date.now()], address = this.#tags.addresses.get(url);
    lane.number++;
    if (earlier.length === 0) {
      this.#first = lane.number;
      this.#firstSent = now;
    } else {
      const age = Math.max(now[0] - this.#firstSent[0], now[1] - this.#firstSent[1]);
      const nodes = earlier.every(Boolean) && earlier.length <= EARLIER_NODES_MAX ? earlier : [];
      target = withParameters(target, { repeat: [Math.floor(age), ...nodes].join(".") });
    }
    headers["Weir-Tag"] = `${lane.name}.${this.#first}.${lane.number}`;
    this.#expected = address && address.changes < BALANCER_CHANGES ? address.node : undefined;
    if (this.#expected) {
      headers["If-Weir-Node"] = this.#expected;
    }
    return target;
  }

  /**
   * Returns true if the attempt was refused because it has met another node than it named.
   * @param {Exchange} exchange @param {any} error
   */
  noteOtherNode({ url, node }, error) {
    const address = this.#tags.addresses.get(url), isOther = error?.type === "wrong_node";
    if (!address || !this.#expected || !(isOther || error?.type === "not_implemented")) {
      return false;
    }
    if (address.node !== this.#expected) { // a concurrent call has noted the change
      return true;
    }
    if (!isOther || !node || !runtimeResends()) {
      address.changes += isOther && node ? 1 : BALANCER_CHANGES;
      address.node = node ?? address.node;
    } else if (this.#others.has(node)) {
      address.node = node;
      this.#others.clear();
    } else { // the named node's turn may yet come, and it needs no other node to settle a repeat
      this.#others.add(node);
    }
    return true;
  }

  /** The current attempt may have been stored. */
  noteDoubt() {
    if (!this.#earlier.includes(this.#expected)) {
      this.#earlier.push(this.#expected);
    }
  }

  /** The produce has succeeded. */
  releaseLane() {
    if (this.#lane) {
      this.#lane.idleSince = Date.now();
      this.#tags.idleLanes.push(this.#lane);
    }
  }
}
