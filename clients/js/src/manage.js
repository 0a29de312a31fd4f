// The methods of the client that manage tokens, policies and subscriptions, and list namespaces.
// index.d.ts describes them.

import {
  SETTINGS, checkOptions, checkText, checkZone, duration, settingParameters, startOf,
  subscriptionTarget, withParameters,
} from "./options.js";

/** @typedef {import("../index.js").Weir} Declared */

const PAGE_ROWS = 1000;
const ERASE_WAIT_MS = 600_000;
const UNIX_TIME_MS_MIN = 1e12; // the year 2001, or a duration of 31 years
const RIGHTS = "produce read consume trim monitor delegate admin url literal";
const LIMITS = "age events bytes last doneBy keep keepAfterDone";
const TIMES = ["expires", "timestamp", "not_before"];

/**
 * Converts the JSON of a node: keys get camel case, times become dates, and null is undefined.
 * @param {any} value @returns {any}
 */
function converted(value) {
  if (Array.isArray(value)) {
    return value.map(converted);
  }
  if (value === null || typeof value !== "object") {
    return value ?? undefined;
  }
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [
    key.replace(/_(.)/g, (_, letter) => letter.toUpperCase()),
    TIMES.includes(key) && member !== null ? new Date(member) : converted(member),
  ]));
}

/** @param {string} name */
function tokenTarget(name) {
  checkText(name, "the token's name");
  return `/tokens/${encodeURIComponent(name)}`;
}

/**
 * JSON would turn an invalid date into null, and the token would never expire.
 * @param {import("./nodes.js").Nodes} nodes
 * @param {import("../index.js").Expiry | undefined} expires
 */
function expiryText(nodes, expires) {
  checkZone(expires);
  if (typeof expires === "number" && expires >= UNIX_TIME_MS_MIN) {
    nodes.warnOnce("expires looks like a Unix time, but a number is read as milliseconds from now",
      "pass a Date for a time");
  }
  if (expires instanceof Date) {
    return expires.toISOString();
  }
  return typeof expires === "number" ? duration(expires) : expires;
}

/** @param {string} pattern @param {import("../index.js").PolicyOptions} options */
function policyTarget(pattern, options) {
  checkText(pattern, "the pattern");
  checkOptions(options, `${LIMITS} signal`);
  const { age, events, bytes, last, doneBy, keep, keepAfterDone } = options;
  return withParameters("/retention", {
    pattern, age: duration(age), events, bytes, last, "done-by": doneBy, keep: duration(keep),
    "keep-after-done": duration(keepAfterDone),
  });
}

export class Managing {
  #nodes;

  /** @param {import("./nodes.js").Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * Yields the rows of the list at /KIND, which is ordered by their member `key`.
   * @param {string} kind @param {string} key @param {Record<string, unknown>} parameters
   * @param {AbortSignal} [signal]
   */
  async *#list(kind, key, parameters, signal) {
    while (true) {
      const target = withParameters(`/${kind}`, { ...parameters, limit: PAGE_ROWS });
      const { json } = await this.#nodes.call(target, { accept: "application/json", signal });
      yield* converted(json[kind]);
      if (json[kind].length < PAGE_ROWS) {
        return;
      }
      parameters = { ...parameters, after: json[kind].pop()[key] };
    }
  }

  /**
   * Sends a change only once. The members of `options` other than `signal` become its body.
   * @param {string} method @param {string} target @param {import("../index.js").Abortable} options
   */
  async #change(method, target, { signal, ...members }, remedy = "list, or call again") {
    const body = Object.keys(members).length > 0 ? JSON.stringify(members) : undefined;
    const { json } = await this.#nodes.call(target, { method, body, stores: true, remedy, signal });
    if (json.everywhere === false) {
      this.#nodes.warnOnce(json.text, "the change is stored, but not everywhere");
    }
    return converted(json);
  }

  /** @type {Declared["namespaces"]} */
  namespaces(pattern, options = {}) {
    checkOptions(options, "after signal");
    const parameters = { namespace: pattern, after: options.after };
    return this.#list("namespaces", "namespace", parameters, options.signal);
  }

  /** @type {Declared["subscriptions"]} */
  subscriptions(options = {}) {
    checkOptions(options, "signal");
    return this.#list("subscriptions", "name", {}, options.signal);
  }

  /** @type {Declared["subscription"]} */
  async subscription(name, options = {}) {
    checkOptions(options, "signal");
    return converted((await this.#nodes.call(subscriptionTarget(name), options)).json);
  }

  /** @type {Declared["setSubscription"]} */
  async setSubscription(name, options) {
    checkOptions(options, `${SETTINGS} paused rate signal`);
    // As text, because withParameters leaves out false and null.
    const [paused, rate] = [options.paused, options.rate].map((value) =>
      (value === undefined ? undefined : String(value)));
    const parameters = { ...settingParameters(options), paused, rate };
    const target = withParameters(subscriptionTarget(name), parameters);
    return this.#change("PATCH", target, { signal: options.signal }, "call again");
  }

  /** @type {Declared["resetSubscription"]} */
  async resetSubscription(name, options) {
    checkOptions(options, "start fromId since fromNumber signal");
    const { since, fromNumber, signal } = options;
    checkZone(since);
    const place = { from: startOf(options), since, "from-number": fromNumber };
    const target = withParameters(`${subscriptionTarget(name)}/reset`, place);
    return this.#change("POST", target, { signal }, "check the subscription's cursor");
  }

  /** @type {Declared["tokens"]} */
  tokens(options = {}) {
    checkOptions(options, "expired signal");
    return this.#list("tokens", "name", { all: options.expired }, options.signal);
  }

  /** @type {Declared["addToken"]} */
  async addToken(name, options) {
    checkOptions(options, `${RIGHTS} expires signal`);
    const members = { ...options, expires: expiryText(this.#nodes, options.expires) };
    const remedy = "its secret is lost, so remove the token if it exists, and add it again";
    return this.#change("POST", tokenTarget(name), members, remedy);
  }

  /** @type {Declared["setTokenRights"]} */
  async setTokenRights(name, options) {
    checkOptions(options, `${RIGHTS} signal`);
    return this.#change("PUT", `${tokenTarget(name)}/rights`, options);
  }

  /** @type {Declared["setTokenExpiry"]} */
  async setTokenExpiry(name, expires, options = {}) {
    checkOptions(options, "signal");
    const parameters = { expires: expiryText(this.#nodes, expires) };
    const target = withParameters(`${tokenTarget(name)}/expiry`, parameters);
    return this.#change("PUT", target, options);
  }

  /** @type {Declared["removeToken"]} */
  async removeToken(name, options = {}) {
    checkOptions(options, "signal");
    return this.#change("DELETE", tokenTarget(name), options);
  }

  /** @type {Declared["erase"]} */
  async erase(namespace, options = {}) {
    checkOptions(options, "tree before now signal");
    checkText(namespace, "the namespace");
    const { tree = false, before, now, signal } = options;
    if (typeof tree !== "boolean") {
      throw new TypeError(`tree is true or false, not a ${typeof tree}`);
    }
    if ("before" in options && !(before instanceof Date)) {
      checkText(before, "before"); // a missing value must not erase the later events too
    }
    checkZone(before);
    const target = withParameters("/events", { namespace, tree, before, now });
    const call = { method: "DELETE", stores: true, remedy: "call again", signal };
    const waiting = now ? { isHeld: true, patience: ERASE_WAIT_MS } : {};
    const { json } = await this.#nodes.call(target, { ...call, ...waiting });
    if (json.unreached.length > 0) {
      this.#nodes.warnAtTimes(`the members ${json.unreached.join(", ")} still serve the erased ` +
        "events: call again when they are back");
    }
    return converted(json);
  }

  /** @type {Declared["policies"]} */
  async policies(namespace, options = {}) {
    checkOptions(options, "signal");
    const target = withParameters("/retention", { namespace });
    const { json } = await this.#nodes.call(target, { accept: "application/json", ...options });
    return converted(json.policies);
  }

  /** @type {Declared["setPolicy"]} */
  async setPolicy(pattern, options) {
    return this.#change("PUT", policyTarget(pattern, options), { signal: options.signal });
  }

  /** @type {Declared["previewPolicy"]} */
  async previewPolicy(pattern, options) {
    const target = withParameters(policyTarget(pattern, options), { "dry-run": true });
    // A node is silent while it counts.
    const call = { method: "PUT", patience: this.#nodes.timeout, signal: options.signal };
    return converted((await this.#nodes.call(target, { ...call, isHeld: true })).json);
  }

  /** @type {Declared["deletePolicy"]} */
  async deletePolicy(pattern, options = {}) {
    checkOptions(options, "signal");
    return this.#change("DELETE", policyTarget(pattern, {}), options);
  }
}
