// The nodes of a cluster. Requests go to one node until it fails, and then to the next.

import { binaryString, bytesOfText } from "./bytes.js";
import { Credentials, TOKEN_FAILURE } from "./credentials.js";
import {
  Unavailable, UnknownOutcome, VersionConflict, WeirError, isCutHandshake,
} from "./errors.js";
import { Exchange, isBadCertificate, isSilence } from "./exchange.js";
import { Identity } from "./identity.js";
import { checkOptions, checkText, checkTimeout, textList } from "./options.js";
import { Pool } from "./pool.js";
import { Sharing } from "./sharing.js";
import { REPEAT_MS, Tag, Tags, runtimeResends } from "./tags.js";
import { Tls } from "./tls.js";

/** @typedef {import("./exchange.js").Init} Init */

const PATIENCE_MIN = 1000;
const DOUBLED_PATIENCE_MAX = 120_000;
const PAUSE_MAX = 1000;
const RETRY_AFTER_MAX = 10_000;
const REPLICAS_MS = 5000; // A node holds the answer to a produce with `replicas` for that long.
const UPLOAD_BYTES_PER_MS = 16; // An upload gets the time that it needs at this speed.
const WARNING_PAUSE_MS = 30_000;
const WARNINGS_REMEMBERED = 1000;
const REFUSALS = [
  "no_leader", "busy", "shutting_down", "not_member", "disk_full", "slow", "wrong_cluster",
  "out_of_reach", "wrong_node",
];
const LASTING_STATUSES = [400, 401, 403, 413, 501];

/**
 * @typedef {object} Call
 * @property {string} [method]
 * @property {Uint8Array | string} [body]
 * @property {() => Uint8Array} [lateBody] Makes the body just before an optional call sends it.
 * @property {string} [type] The content type of the body.
 * @property {string} [accept]
 * @property {boolean} [stores] The request stores events, so a retry needs a key or a tag.
 * @property {boolean} [hasTag] It `stores` without the leader, and has a tag where that can work.
 * @property {boolean} [onlyTrims] It `stores`, but has no events, so it cannot have a key.
 * @property {string} [remedy] It `stores` a change, not events: the advice after a lost answer.
 * @property {boolean} [isOptional] It gets one attempt, because the caller has better things to do.
 *   An attempt with a tag is still repeated if it is in doubt.
 * @property {boolean} [isHeld] The node may hold its answer back on purpose.
 * @property {boolean} [isUnpooled] It is a tail, or a request of a worker about its jobs.
 * @property {boolean} [isPatient] It outlasts a token function that fails, as endless calls do.
 * @property {() => boolean} [outwaitsToken] While it holds, the wait for a token has no deadline.
 * @property {() => boolean} [outwaits429] While it holds, each 429 begins the timeout again.
 * @property {() => void} [onFailure] Called after each failed attempt.
 * @property {string} [key]
 * @property {number} [deadline] Ends the attempts, if a part of the timeout has already passed.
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
  return REFUSALS.includes(error.type) || error.isUnsent || error.status === 429 ||
    isCutHandshake(error.cause) ||
    error.cause?.code === "UND_ERR_CONNECT_TIMEOUT" ||
    ["connect", "getaddrinfo"].includes(error.cause?.syscall) || isBadCertificate(error.cause);
}

/** @param {unknown} error */
const isInDoubt = (error) => error instanceof Unavailable && !isRefusal(error);

/**
 * A refusal may concern only the copy that the runtime has sent after a lost answer.
 * @param {any} error
 */
const mayBeResent = (error) =>
  runtimeResends() && error instanceof Unavailable && error.status !== undefined &&
  error.type !== "wrong_cluster";

/** @param {string} target @param {Call} call */
const isHeld = (target, call) => call.isHeld || /[?&](wait-for|replicas)=/.test(target);

/** @param {string | undefined} token @param {Init["headers"]} headers */
const withToken = (token, headers = {}) =>
  (token ? { Authorization: `Bearer ${token}`, ...headers } : headers);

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

/** @param {Call} call @param {any} error @param {string} url Of the first attempt in doubt. */
function unknownOutcome({ remedy, key, hasTag, onlyTrims }, error, url) {
  if (remedy) {
    const doubt = `the change may have been stored (${error.message}); ${remedy}`;
    return new UnknownOutcome(doubt, { ...error, cause: error });
  }
  const local = hasTag ? ` and local at ${url}, because another node may store them again` : "";
  const advice = key ? `repeat it with this error's key${local}` : "a key makes a retry safe";
  const message = onlyTrims
    ? `the trim may have had its effect, or may still have it (${error.message})`
    : `the events may have been stored (${error.message}); ${advice}`;
  return new UnknownOutcome(message, { ...error, cause: error, key });
}

/** The attempts of one call. */
export class Retries {
  count = 0;
  /** @type {WeirError | undefined} The error of the last attempt. */
  failure;
  /** @type {Set<string>} The URLs that last had an invalid certificate or another cluster. */
  hopeless = new Set();
  /** Whether it calls a token function that has failed again. */
  isPatient;
  /** Whether they repeat a tag. */
  areRepeats = false;
  /** @type {string | undefined} Repeats take their own turns, or other calls would follow them. */
  url;
  #tokenFailures = 0;
  #factor = 1;
  /** The failures of this round: how many were timeouts, and their longest Retry-After. */
  #round = { silences: 0, retryAfter: 0 };

  /** @param {Nodes} nodes @param {number} timeout @param {AbortSignal} [signal] */
  constructor(nodes, timeout, signal) {
    this.nodes = nodes;
    this.deadline = performance.now() + timeout;
    this.signal = signal;
    this.isPatient = timeout === Infinity;
  }

  get left() {
    return this.deadline - performance.now();
  }

  /** @param {number} ms */
  extend(ms) {
    this.deadline = this.areRepeats ? this.deadline : performance.now() + ms;
  }

  /** @param {number} deadline Of the call. */
  beginRepeats(deadline) {
    if (!this.areRepeats) {
      this.areRepeats = true;
      this.deadline = Math.min(Math.max(deadline, this.deadline), performance.now() + REPEAT_MS);
    }
  }

  /**
   * Returns the time for which a node may be silent. It doubles after each round of timeouts,
   * because the network may only be slow.
   * @param {number} first
   */
  patience(first) {
    // A repeat gets only its share, so that silent nodes leave time for the others.
    const share = this.left / (this.areRepeats ? this.nodes.urls.length : 1);
    const most = Math.min(this.nodes.timeout, share, DOUBLED_PATIENCE_MAX);
    const least = this.areRepeats ? Math.min(first, Math.max(share, PATIENCE_MIN)) : first;
    return Math.max(least, Math.min(first * this.#factor, most));
  }

  /** @param {number} rounds @param {number} least */
  #pause(rounds, least = 0) {
    const ms = Math.min(25 * 2 ** rounds, PAUSE_MAX, this.left) * (0.5 + Math.random() / 2);
    return pause(Math.max(ms, Math.min(least, RETRY_AFTER_MAX, this.left), 0), this.signal);
  }

  /** @param {unknown} error @returns {error is WeirError} */
  #mayPass(error) {
    if (this.areRepeats && error instanceof WeirError && error.status) {
      return error.type !== "unsettled" && !LASTING_STATUSES.includes(error.status);
    }
    return error instanceof Unavailable;
  }

  /**
   * Prepares the next attempt, or throws the error if there will be none.
   * @param {unknown} error @param {string} url
   */
  async after(error, url) {
    const isAboutToken = error instanceof WeirError && error.type === TOKEN_FAILURE;
    if (isAboutToken && this.isPatient && this.left > 0) {
      this.nodes.warnAtTimes("the token function has failed or hangs; waiting for a token");
      this.nodes.onRetry?.(error, url);
      await this.#pause(++this.#tokenFailures);
      return;
    }
    if (!this.#mayPass(error)) {
      throw error;
    }
    this.failure = error;
    if (!this.url) {
      this.nodes.leave(url);
    }
    if (this.areRepeats) {
      // The first one stays unless the node is silent, because it needs no other node there.
      const { urls } = this.nodes, stays = !this.url && !isSilence(error);
      this.url = stays ? url : urls[(urls.indexOf(url) + 1) % urls.length];
    }
    // Concurrent calls move the current node too, so this call may meet one node repeatedly.
    if (isBadCertificate(error.cause) || error.type === "wrong_cluster") {
      this.hopeless.add(url);
    } else {
      this.hopeless.delete(url);
    }
    if (this.left <= 0 || this.nodes.urls.every((each) => this.hopeless.has(each))) {
      throw error;
    }
    this.nodes.onRetry?.(error, url);
    if (error.status === 429) {
      this.nodes.warnAtTimes(`${error.message}; trying again`);
    }
    const round = this.#round;
    round.silences += Number(isSilence(error));
    round.retryAfter = Math.max(round.retryAfter, Reflect.get(error, "retryAfter") ?? 0);
    const rounds = ++this.count / this.nodes.urls.length;
    if (Number.isInteger(rounds)) {
      this.#factor *= round.silences === this.nodes.urls.length ? 2 : 1;
      this.#round = { silences: 0, retryAfter: 0 };
      await this.#pause(rounds, round.retryAfter);
    }
  }
}

export class Nodes {
  current = 0;
  hasAnswered = false;
  sharing = new Sharing(this);
  tags = new Tags();
  /** @type {Map<string, number>} When each node's first unanswered attempt began. */
  #silentSince = new Map();
  /** @type {Map<string, {snapshots: any, version: number}>} The last refusal in each namespace. */
  refusedSnapshots = new Map();
  /** @type {Map<string, number>} When each warning may be repeated. */
  #warned = new Map();

  /** @param {string | readonly string[]} urls @param {import("../index.js").WeirOptions} options */
  constructor(urls, options) {
    if (typeof options === "string") {
      throw new TypeError("give several URLs as an array: new Weir([url1, url2], options)");
    }
    checkOptions(options, "token tls timeout onRetry cluster maxConnections");
    this.urls = textList(urls, "a node's URL").map(baseUrl);
    this.timeout = options.timeout ?? 30000;
    checkTimeout(this.timeout, "timeout");
    const { maxConnections = 32 } = options;
    if (!Number.isInteger(maxConnections) || maxConnections < 1) {
      throw new RangeError("maxConnections must be a whole number, at least 1");
    }
    this.pools = Object.fromEntries(this.urls.map((url) => [url, new Pool(maxConnections)]));
    this.patience = Math.max(this.timeout / 3, PATIENCE_MIN);
    this.identity = new Identity(this.urls, this.patience, options.cluster);
    this.onRetry = options.onRetry;
    this.credentials = new Credentials(options.token, this.timeout);
    this.tls = options.tls === undefined ? undefined : new Tls(options.tls);
    if (this.tls && this.urls.some((url) => !url.startsWith("https:"))) {
      throw new TypeError("the option tls needs URLs that begin with https://");
    }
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
    nodes.tls = this.tls;
    nodes.pools = this.pools;
    nodes.tags = this.tags;
    return nodes;
  }

  /** @param {AbortSignal} [signal] */
  newRetries(signal) {
    return new Retries(this, this.timeout, signal);
  }

  /** @param {string} subject @param {string} [cause] */
  warnOnce(subject, cause) {
    this.#warn(subject, cause === undefined ? subject : `${subject}: ${cause}`, Infinity);
  }

  /**
   * Warns of a state that may last or come back, and that many calls may meet.
   * @param {string} text
   */
  warnAtTimes(text) {
    this.#warn(text, text, Math.min(this.timeout, WARNING_PAUSE_MS));
  }

  /** @param {string} key @param {string} text @param {number} pauseMs */
  #warn(key, text, pauseMs) {
    if (performance.now() >= (this.#warned.get(key) ?? 0)) {
      if (this.#warned.size >= WARNINGS_REMEMBERED) {
        this.#warned.clear();
      }
      this.#warned.set(key, performance.now() + pauseMs);
      console.warn(`weir: ${text}`); // eslint-disable-line no-console
    }
  }

  /** @param {string} namespace */
  warnOfPlain(namespace) {
    this.warnOnce(`plain events were stored in ${namespace}, which has numbered events`,
      'load, execute and update fail there. Pass an expect, such as "any"');
  }

  /** @param {string} namespace @param {string | undefined} timer */
  warnOfCancelled(namespace, timer) {
    this.warnOnce(
      `no timer was set in ${namespace}, because the key belongs to the cancelled timer ${timer}`,
      "to set another timer, use a new key");
  }

  /** Returns the node for an attempt. Its silence counts across calls, also cancelled ones. */
  choose() {
    const { url } = this, since = this.#silentSince.get(url);
    if (since !== undefined && performance.now() - since >= this.patience) {
      this.warnAtTimes(`${url} has not answered for ${Math.round(this.patience)} ms`);
      this.leave(url);
    }
    return this.url;
  }

  /**
   * Changes to the next node, unless another call has done so.
   * @param {string} url
   */
  leave(url) {
    this.identity.distrust(url);
    this.#silentSince.delete(url);
    if (url === this.url) {
      this.current = (this.current + 1) % this.urls.length;
      this.hasAnswered = false;
    }
  }

  /** @param {string} url */
  changeTo(url) {
    this.#silentSince.clear();
    this.current = this.urls.indexOf(url);
    this.hasAnswered = false;
  }

  /** @param {Call} call */
  headers({ type, accept, key }) {
    /** @type {Record<string, string>} */
    const headers = type ? { "Content-Type": type } : {};
    if (accept) {
      headers.Accept = accept;
    }
    if (key !== undefined) {
      checkText(key, "the key");
      if (/[\0\r\n]/.test(key)) {
        throw new TypeError("the key must not contain a line break or NUL");
      }
      // Without the quotes, a key would lose its own quotes and its outer spaces.
      const quoted = `"${key.replace(/["\\]/g, "\\$&")}"`;
      headers["Idempotency-Key"] = binaryString(bytesOfText(quoted));
    }
    return headers;
  }

  /**
   * Sends a request to one node after the other, and returns the first answer.
   * @param {string} target @param {Call} call
   * @returns {Promise<{status: number, json: any}>}
   */
  async call(target, call) {
    const { signal, key, timeout = this.timeout } = call;
    const headers = this.headers(call), tag = call.hasTag ? new Tag(this.tags) : undefined;
    const isRepeatable = !call.stores || (key !== undefined && !tag);
    const wait = tag && isHeld(target, call) ? REPLICAS_MS : 0;
    const deadline = (call.deadline ?? performance.now() + timeout) + wait;
    const retries = new Retries(this, call.isOptional ? 0 : timeout, signal);
    retries.deadline = call.deadline ?? retries.deadline;
    retries.isPatient ||= Boolean(call.isPatient);
    let { body } = call, doubtUrl = "";
    try {
      while (true) {
        const { url, release } = await this.takePlace(target, call, retries);
        /** @type {Exchange | undefined} Set when the request is sent. */
        let exchange, isTagged = false;
        try {
          isTagged = !isRepeatable && await this.#prepareChange(url, tag, retries, timeout);
          let ms = retries.patience(call.patience ?? Math.min(this.patience, timeout));
          if (isTagged) {
            // A node that is merely slow gets all the time that the repeats do not need.
            ms = Math.max(doubtUrl ? 0 : deadline - performance.now() - REPEAT_MS, wait + ms);
          } else if (!isRepeatable) {
            ms = Math.max(timeout, ms);
          }
          if (call.lateBody && !body) {
            await this.credentials.prepare(signal);
            body = call.lateBody();
          }
          const init = { method: call.method, body, headers, tag: isTagged ? tag : undefined };
          const answer =
            await this.send(exchange = new Exchange(url, ms, signal), target, init, call);
          tag?.releaseLane();
          return answer;
        } catch (error) {
          if (call.stores && exchange && (isInDoubt(error) || (isTagged && mayBeResent(error)))) {
            doubtUrl ||= url;
            if (isTagged) {
              tag?.noteDoubt();
              retries.beginRepeats(deadline);
            } else if (!isRepeatable) {
              this.leave(url);
              throw error;
            }
          }
          const hasTime = !retries.areRepeats || retries.left > 0;
          if (isTagged && exchange && tag?.noteOtherNode(exchange, error) && hasTime) {
            continue;
          }
          if (Object(error).type === TOKEN_FAILURE && call.outwaitsToken?.()) {
            retries.extend(timeout);
          }
          if (Object(error).status === 429 && call.outwaits429?.()) {
            retries.extend(Math.min(Object(error).retryAfter ?? 0, RETRY_AFTER_MAX) + timeout);
          }
          const prepared = retries.after(error, url); // it leaves the node at once
          release();
          call.onFailure?.();
          await prepared;
        } finally {
          release();
        }
      }
    } catch (/** @type {any} */ error) {
      const isSettled = error instanceof VersionConflict && error.expectation === "too_low";
      if (!doubtUrl || (isSettled && key !== undefined) || signal?.aborted) {
        throw error;
      }
      throw unknownOutcome(call, error, doubtUrl);
    }
  }

  /**
   * Returns true if the attempt can have its tag.
   *
   * A browser does not say whether a failed request was sent, and a frozen node accepts
   * connections. So a request that leaves a doubt goes only to a node that answers.
   * @param {string} url @param {Tag | undefined} tag @param {Retries} retries
   * @param {number} timeout
   */
  async #prepareChange(url, tag, retries, timeout) {
    const { signal, areRepeats } = retries;
    const patience = retries.patience(Math.min(this.patience, timeout));
    if (!this.hasAnswered || areRepeats) {
      await this.probe(this.#watched(new Exchange(url, patience, signal), false));
    }
    let isTagged = tag !== undefined && this.tags.addresses.has(url);
    if (isTagged && this.identity.mayRefuse(url)) {
      isTagged = await this.credentials.use((token) => this.identity.allows(
        { url, patience, signal }, { headers: withToken(token), tls: this.tls },
        this.tags.sample(url)), signal);
    }
    if (isTagged) {
      await tag?.takeLane();
    } else if (areRepeats) {
      throw new Unavailable(`${url}: this node is too old to settle a repeat`);
    }
    return isTagged;
  }

  /**
   * Chooses the node for an attempt, and waits for a place in its pool if the call needs one.
   * `release` may be called repeatedly.
   * @param {string} target @param {Call} call @param {Retries} retries
   */
  async takePlace(target, call, retries) {
    const choose = () => retries.url ?? this.choose();
    // A repeat in the pool would hold up other calls.
    if (call.isUnpooled || retries.areRepeats || isHeld(target, call)) {
      return { url: choose(), release() {} };
    }
    const deadline = call.isOptional ? performance.now() + this.patience : retries.deadline;
    while (true) {
      const url = choose(), pool = this.pools[url], ticket = pool.enter();
      const release = () => pool.leave(ticket);
      let isCurrent = true;
      while (isCurrent && !ticket.hasPlace) {
        const ms = Math.min(this.patience, deadline - performance.now());
        if (ms <= 0 || retries.signal?.aborted) {
          release();
          retries.signal?.throwIfAborted();
          throw retries.failure ?? new Unavailable(`${url}: all ${pool.size} connections were ` +
            "busy; make fewer calls at once, or raise maxConnections");
        }
        await pool.wait(ticket, ms, retries.signal);
        isCurrent = choose() === url;
      }
      if (isCurrent) {
        return { url, release };
      }
      release();
    }
  }

  /**
   * Lets the exchange end its node's silence, and begin it unless the answer may be held back.
   * @param {Exchange} exchange @param {boolean} mayBeHeld
   */
  #watched(exchange, mayBeHeld) {
    const { url } = exchange;
    exchange.onAnswer = () => this.#silentSince.delete(url);
    if (!mayBeHeld && url === this.url && !this.#silentSince.has(url)) {
      this.#silentSince.set(url, performance.now());
    }
    return exchange;
  }

  /**
   * fetch hides the progress of an upload, so it gets time for its size. Meanwhile, probes tell a
   * slow network from a frozen node. Returns a function that stops them.
   * @param {Exchange} exchange @param {number} size
   */
  #allowUpload(exchange, size) {
    const { url, patience } = exchange, allowance = size / UPLOAD_BYTES_PER_MS;
    exchange.patience = Math.min(patience + allowance, 2e9);
    if (allowance < patience) {
      return () => {};
    }
    const ending = new AbortController(), { signal } = ending;
    const watch = async () => {
      while (true) {
        await pause(patience / 2, signal);
        const probe = this.#watched(new Exchange(url, patience, signal), true);
        await this.probe(probe).catch((error) => isSilence(error) && Promise.reject(error));
      }
    };
    watch().catch(() => {
      if (!signal.aborted) {
        exchange.patience = patience;
        exchange.abort();
      }
    });
    return () => ending.abort();
  }

  /** @param {Exchange} exchange */
  async probe(exchange) {
    try {
      await exchange.start("/livez", { tls: this.tls });
      await exchange.readAll();
    } catch (error) {
      // Any other status is an answer, too: a proxy need not pass this path on.
      if (error instanceof Unavailable) {
        throw error;
      }
    } finally {
      this.tags.noteAnswer(exchange);
      exchange.close();
    }
  }

  /**
   * Like the exchange's own `start`, but with the token, and only in the client's cluster.
   * @param {Exchange} exchange @param {string} target @param {Init} init
   * @param {Call} [call]
   */
  start(exchange, target, init = {}, call = {}) {
    return this.credentials.use((token) => {
      this.#watched(exchange, isHeld(target, call));
      const { method, body, tag } = init, headers = withToken(token, init.headers);
      return this.identity.start(exchange, target, { method, body, headers, tag, tls: this.tls });
    }, exchange.signal);
  }

  /**
   * @param {Exchange} exchange @param {string} target
   * @param {Init} init @param {Call} call
   */
  async send(exchange, target, init, call) {
    const stopProbes = this.#allowUpload(exchange, init.body?.length ?? 0);
    try {
      const status = await this.start(exchange, target, init, call);
      const text = await exchange.readAll();
      const json = status === 204 ? undefined : exchange.parse(text);
      this.hasAnswered ||= exchange.url === this.url;
      // The package has its own warning about a selection.
      if (exchange.warning && init.method === "POST") {
        this.warnOnce(exchange.warning);
      }
      return { status, json };
    } finally {
      stopProbes();
      this.tags.noteAnswer(exchange);
      exchange.close();
    }
  }
}
