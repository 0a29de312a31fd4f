// Workers of durable subscriptions. A worker fetches a batch of jobs, and extends the leases of the
// unsettled jobs until it leaves the batch.

import { shorten } from "./bytes.js";
import { TOKEN_FAILURE } from "./credentials.js";
import { randomKey } from "./crypto.js";
import { LeaseLost, Park, WeirError } from "./errors.js";
import { WeirEvent } from "./event.js";
import { checkOptions, checkTimeout, duration, subscriptionTarget } from "./options.js";
import { produce } from "./produce.js";
import { Search } from "./search.js";

/** @typedef {import("./nodes.js").Nodes} Nodes */

const WORK_OPTIONS = "batch idle signal onGone retryDelay retryDelayMax timeLimit";
const POLL_MS = 10000;
const RETURN_MS = 2000;
const REASON_BYTES_MAX = 200;
const JITTER = 0.25;
const REFUSED = "it was refused";
const DELAY_MS_MAX = 2e9; // with jitter, this stays below the 49 days that a node takes

/**
 * Returns the delay after a failed attempt, or undefined to let the node decide.
 * @typedef {(attempt: number) => number | undefined} Backoff
 */

/** @param {import("../index.js").WorkOptions} options @returns {Backoff} */
function backoffOf(options) {
  if (options.retryDelay === undefined && options.retryDelayMax === undefined) {
    return () => undefined;
  }
  const { retryDelay = 1000, retryDelayMax = 300000 } = options;
  const isValid = (/** @type {unknown} */ ms) =>
    typeof ms === "number" && ms >= 0 && ms <= DELAY_MS_MAX;
  if (!isValid(retryDelay) || !isValid(retryDelayMax)) {
    throw new RangeError("retryDelay and retryDelayMax must be numbers of milliseconds, 0 to 2e9");
  }
  return (attempt) => {
    const doubled = retryDelay * 2 ** Math.min(attempt - 1, 64);
    return Math.max(retryDelay, Math.min(doubled, retryDelayMax)) * (1 + JITTER * Math.random());
  };
}

/**
 * Ignores the failure of a request about leases. They then end by themselves, so their jobs still
 * come again.
 * @param {unknown} error
 */
function leaveToExpire(error) {
  if (!(error instanceof WeirError)) {
    throw error;
  }
}

/**
 * A node refuses a reason that is long, or contains NUL.
 * @param {string | undefined} reason
 */
const shortReason = (reason) => reason && shorten(reason, REASON_BYTES_MAX).replace(/\0/g, "?");

/** The leases of one batch. */
class Leases {
  /** @type {Map<string, AbortController>} The unsettled leases. */
  held = new Map();
  /** @type {Set<string>} The leases whose ack or nack has no answer yet. */
  settling = new Set();
  hasEnded = false;
  #stopExtending = () => {};

  /**
   * @param {Nodes} nodes @param {string} subscription
   * @param {import("../index.js").WorkOptions} options
   */
  constructor(nodes, subscription, { idle = Infinity, signal }) {
    this.isRunning = () => !signal?.aborted;
    this.isEndless = () => idle === Infinity && this.isRunning();
    this.nodes = nodes;
    this.subscription = subscription;
  }

  /** @param {string} action @param {object} options @param {import("./nodes.js").Call} [call] */
  send(action, options, call) {
    const target = `${subscriptionTarget(this.subscription)}/${action}`;
    const body = JSON.stringify(options), manner = { isUnpooled: true, isPatient: true };
    return this.nodes.call(target, { method: "POST", body, ...manner, ...call });
  }

  /**
   * Tells the cluster that the run has ended as planned, or it would call the worker silent.
   * @param {AbortSignal} [signal]
   */
  async reportEnd(signal) {
    const target = `/followers/${encodeURIComponent(this.subscription)}/report?ended=true`;
    const call = { method: "POST", isUnpooled: true, isOptional: true, signal };
    await this.nodes.call(target, call).catch(() => {}); // the work is done in any case
  }

  /**
   * Waits for jobs, and returns the node's answer. An aborted wait may return jobs too.
   * @param {number} limit @param {number} wait @param {import("./nodes.js").Call} call
   * @returns {Promise<any>}
   */
  async poll(limit, wait, call) {
    const { credentials, patience } = this.nodes;
    // A retry with the same `request` gets the jobs of a lost answer, and counts no attempt.
    const options = { limit, wait: duration(wait), request: await randomKey() };
    call.signal?.throwIfAborted();
    try {
      const waiting = { patience: wait + patience, isHeld: wait > 0, ...call };
      return (await this.send("next", options, waiting)).json;
    } catch (error) {
      if (call.signal?.aborted) {
        // The node may have answered just then, as with a job that another loop has given back.
        const repeat = { ...options, wait: duration(0) };
        return (await this.send("next", repeat, { timeout: RETURN_MS, isOptional: true })).json;
      }
      if (wait > 0 && credentials.mayHaveExpired(error) && error.status === 403) {
        return this.poll(limit, 0, call); // the wait may have outlasted the new token too
      }
      throw error;
    }
  }

  /** @param {string} action @param {string} lease @param {object} [options] */
  async settle(action, lease, options) {
    this.held.delete(lease);
    this.settling.add(lease);
    try {
      await this.send(action, { leases: [lease], ...options }, { outwaits429: this.isRunning });
    } catch (cause) {
      if (!(cause instanceof WeirError && (cause.type === TOKEN_FAILURE || cause.status === 429))) {
        throw cause;
      }
      const detail = `the job comes again when its lease ends: ${cause.message}`;
      this.nodes.warnAtTimes(`${this.subscription}: ${detail}`);
      throw new LeaseLost(detail, { cause, type: cause.type });
    } finally {
      this.settling.delete(lease);
    }
  }

  /**
   * Extends the leases until the batch ends.
   * @param {number} ackWait
   */
  keep(ackWait) {
    const interval = Math.min(ackWait / 3, 60000);
    const timer = setTimeout(async () => {
      const leases = [...this.held.keys(), ...this.settling];
      if (leases.length > 0) {
        await this.#extend(leases, interval);
        if (!this.hasEnded) {
          this.keep(ackWait);
        }
      }
    }, interval);
    this.#stopExtending = () => clearTimeout(timer);
  }

  /** @param {string[]} leases @param {number} interval */
  async #extend(leases, interval) {
    const ending = new AbortController(), { signal } = ending;
    this.#stopExtending = () => ending.abort();
    try {
      await this.send("extend", { leases }, { signal, timeout: 2 * interval, patience: interval });
    } catch (/** @type {any} */ error) {
      const failed = error instanceof LeaseLost
        ? error.failed
        : leases.map((lease) => ({ lease, detail: `the lease has ended: ${error.message}` }));
      for (const { lease, detail } of signal.aborted ? [] : failed) {
        this.held.get(lease)?.abort(new LeaseLost(detail, { cause: error }));
      }
    }
  }

  /** Ends the batch, and gives its unsettled jobs back without an attempt. */
  async end() {
    this.hasEnded = true;
    this.#stopExtending();
    const leases = [...this.held.keys()];
    this.held.clear();
    if (leases.length > 0) {
      await this.send("return", { leases }, { timeout: RETURN_MS }).catch((error) => {
        leaveToExpire(error);
        if (!(error instanceof LeaseLost)) {
          this.nodes.warnAtTimes(
            `the jobs of ${this.subscription} come again when their leases end: ${error.message}`);
        }
      });
    }
  }
}

class Job extends WeirEvent {
  #leases;
  #lease;
  #correlation;
  #backoff;
  #controller = new AbortController();
  #isSettled = false;
  /** @type {LeaseLost | undefined} Set if the time limit has failed the job. */
  #timeout;
  /** @type {(error: LeaseLost) => void} Called when the time limit has passed. */
  onTimeLimit = () => {};

  /** @param {any} line @param {Leases} leases @param {Backoff} backoff */
  constructor(line, leases, backoff) {
    super(line);
    leases.held.set(line.lease, this.#controller);
    this.#leases = leases;
    this.#lease = line.lease;
    this.#correlation = line.correlation; // as the node spelled it, so binary values stay intact
    this.#backoff = backoff;
    /** @type {number} */
    this.attempt = line.attempt;
    this.signal = this.#controller.signal; // a getter would be missing from a copy of the job
  }

  get isSettled() {
    return this.#isSettled;
  }

  /**
   * Fails the job unless it is settled, and gives the rest of its batch back.
   * @param {number} limit
   */
  async expire(limit) {
    const reason = `the job has exceeded its time limit of ${limit} ms`;
    const error = new LeaseLost(reason, { type: "time_limit" });
    const failing = this.#isSettled ? undefined : this.nack({ reason }).catch(leaveToExpire);
    this.#timeout = failing && error;
    const ending = this.#leases.end();
    this.onTimeLimit(error);
    this.#controller.abort(error);
    await Promise.all([failing, ending]);
  }

  #refuseLateResult() {
    if (this.#timeout) {
      throw this.#timeout;
    }
  }

  async ack() {
    this.#refuseLateResult();
    this.#isSettled = true;
    await this.#leases.settle("ack", this.#lease);
  }

  /** @type {import("../index.js").Job["nack"]} */
  async nack(options = {}) {
    checkOptions(options, "reason delay");
    this.#refuseLateResult();
    // A delay without a reason only postpones the job, so the backoff needs a reason.
    const isPostponed = options.delay !== undefined;
    const reason = shortReason(options.reason) || (isPostponed ? undefined : REFUSED);
    const delay = duration(options.delay ?? this.#backoff(this.attempt));
    this.#isSettled = true;
    await this.#leases.settle("nack", this.#lease, { reason, delay });
  }

  /** @type {import("../index.js").Job["park"]} */
  async park(options = {}) {
    checkOptions(options, "reason");
    this.#refuseLateResult();
    const reason = shortReason(options.reason);
    this.#isSettled = true;
    await this.#leases.settle("park", this.#lease, { reason });
  }

  /** @type {import("../index.js").Job["reply"]} */
  async reply(data, options = {}) {
    checkOptions(options, "error namespace attributes once signal");
    this.#refuseLateResult();
    const { namespace = `${this.namespace}/reply`, error, once = true, signal } = options;
    const { nodes, subscription, isEndless, isRunning } = this.#leases;
    if (this.#correlation === undefined) {
      const message = "the node that gave this job is too old for replies: " +
        "upgrade weir on all nodes";
      throw new WeirError(message, { type: "needs_upgrade" });
    }
    const failure = error === undefined ? undefined : { error: String(error) };
    const attributes = { correlation: this.#correlation, ...options.attributes, ...failure };
    const key = once ? `reply-${subscription}-${this.id}` : undefined;
    return produce(nodes, namespace, [data], { parent: this.id, attributes, key, signal },
      { isPatient: true, outwaitsToken: isEndless, outwaits429: isRunning }, subscription);
  }
}

/** @param {string} subscription @param {import("../index.js").GoneNotice} notice */
function warnOfGone(subscription, { names, maybe }) {
  const text = `weir: ${subscription} ${maybe ? "may have" : "has"} missed removed events of`;
  console.warn(text, names); // eslint-disable-line no-console
}

/**
 * Returns the next batch, or undefined if the worker is idle or told to stop.
 * @param {Leases} leases @param {import("../index.js").WorkOptions} options
 * @param {Search} search
 * @param {number | undefined} reach Of the last answer, if the node is cut off.
 */
async function fetchBatch(leases, { batch = 1, idle = Infinity, signal, onGone }, search, reach) {
  const deadline = performance.now() + idle;
  const timeout = idle === Infinity ? Infinity : idle + leases.nodes.timeout;
  try {
    do {
      // Only now, because the better node may lack the last jobs.
      search.changeNode(reach);
      const wait = Math.max(0, Math.min(POLL_MS, deadline - performance.now()));
      const json = await leases.poll(batch, search.limitWait(wait), { signal, timeout });
      reach = json.reach;
      if (json.gone && onGone) {
        onGone(json.gone);
      } else if (json.gone) {
        warnOfGone(leases.subscription, json.gone);
      }
      if (json.events.length > 0) {
        return json;
      }
    } while (performance.now() < deadline);
    await leases.reportEnd(signal);
  } catch (error) {
    if (!signal?.aborted) {
      throw error;
    }
  }
  return undefined;
}

/**
 * Starts the job's time limit. Returns a function that ends it, and waits for its requests.
 * @param {Job} job @param {number | undefined} limit
 */
function startTimeLimit(job, limit) {
  /** @type {Promise<void> | undefined} */
  let expiring;
  const timer = limit && setTimeout(() => (expiring = job.expire(limit)), limit);
  return () => {
    clearTimeout(timer);
    return expiring;
  };
}

/** @param {Nodes} nodes @param {string} name @param {import("../index.js").WorkOptions} options */
export async function* work(nodes, name, options) {
  checkOptions(options, WORK_OPTIONS);
  if (options.timeLimit !== undefined) {
    checkTimeout(options.timeLimit, "timeLimit");
  }
  const search = new Search(nodes, subscriptionTarget(name));
  try {
    yield* jobsOf(nodes, name, options, search);
  } finally {
    search.stop();
  }
}

/**
 * @param {Nodes} nodes @param {string} name @param {import("../index.js").WorkOptions} options
 * @param {Search} search
 */
async function* jobsOf(nodes, name, options, search) {
  const backoff = backoffOf(options);
  let reach;
  while (true) {
    const leases = new Leases(nodes, name, options);
    /** @type {any} */
    const batch = await fetchBatch(leases, options, search, reach);
    if (!batch) {
      return;
    }
    reach = batch.reach;
    /** @type {Job[]} */
    const jobs = batch.events.map((/** @type {any} */ line) => new Job(line, leases, backoff));
    leases.keep(batch.ack_wait_ms);
    try {
      for (const job of jobs) {
        if (options.signal?.aborted) {
          return;
        }
        if (job.signal.aborted || leases.hasEnded) {
          continue;
        }
        const endTimeLimit = startTimeLimit(job, options.timeLimit);
        try {
          yield job;
        } finally {
          await endTimeLimit();
          if (!job.isSettled && !options.signal?.aborted) {
            const reason = "the worker did not acknowledge the job";
            await job.nack({ reason }).catch(leaveToExpire);
          }
        }
      }
    } finally {
      await leases.end();
    }
  }
}

/** @param {unknown} error @param {import("../index.js").Job} job */
function logFailure(error, job) {
  console.error(`weir: job ${job.id} has failed:`, error); // eslint-disable-line no-console
}

/**
 * @param {Job} job @param {(job: Job) => unknown} handler
 * @param {import("../index.js").HandleOptions} options
 */
async function runJob(job, handler, { signal, onError = logFailure }) {
  let settle = () => job.ack();
  try {
    // The race leaves a handler that hangs behind, and ignores its late result.
    await Promise.race([handler(job), new Promise((_, reject) => (job.onTimeLimit = reject))]);
  } catch (error) {
    const isStopping = signal?.aborted;
    const isAbort = error === signal?.reason || Object(error).name === "AbortError";
    if (!(isStopping && isAbort)) {
      onError(error, job);
    }
    if (error instanceof Park) {
      const reason = error.message;
      settle = () => job.park({ reason });
    } else if (isStopping) {
      return; // the loop gives the job back
    } else {
      settle = () => job.nack({ reason: String(error) });
    }
  }
  if (!job.isSettled) {
    await settle().catch((error) => onError(error, job));
  }
}

/**
 * @param {Nodes} nodes @param {string} name @param {(job: Job) => unknown} handler
 * @param {import("../index.js").HandleOptions} options
 */
export async function handle(nodes, name, handler, options) {
  checkOptions(options, `${WORK_OPTIONS} concurrency onError`);
  const { signal, concurrency = 1, onError, ...workOptions } = options;
  if (typeof handler !== "function" || !Number.isInteger(concurrency) || concurrency < 1) {
    throw new TypeError("handle() needs a function, and a concurrency of at least 1");
  }
  // Each loop has its own signal, because Node warns of a signal with many listeners.
  const length = signal?.aborted ? 0 : concurrency;
  const loops = Array.from({ length }, () => new AbortController());
  const stop = () => loops.forEach((loop) => loop.abort());
  signal?.addEventListener("abort", stop);
  const runs = loops.map(async (loop) => {
    for await (const job of work(nodes, name, { ...workOptions, signal: loop.signal })) {
      await runJob(job, handler, { signal, onError });
    }
  });
  try {
    await Promise.all(runs);
  } finally {
    stop();
    signal?.removeEventListener("abort", stop);
    await Promise.allSettled(runs);
  }
}
