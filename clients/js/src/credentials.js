// The token of a client: a fixed text, or the latest result of the application's function. All
// calls share it, so an expired token is replaced only once.

import { Denied, WeirError } from "./errors.js";
import { checkText } from "./options.js";

/** The type of the errors about the token function. */
export const TOKEN_FAILURE = "token_function";
const PATIENCE_TIMEOUTS_MAX = 8;

/** @param {string} token */
function trimmed(token) {
  if (/[^ -~]/.test(token.trim())) {
    throw new TypeError("the token must be a single line of ASCII characters");
  }
  return token.trim();
}

/** @param {unknown} cause Its message may contain secrets. */
const failure = (cause) => new WeirError("the token function has failed: see this error's cause",
  { cause, type: TOKEN_FAILURE });

/** @param {() => string | PromiseLike<string>} source */
async function fetchToken(source) {
  try {
    const token = await source();
    checkText(token?.trim?.(), "the result of the token function");
    return trimmed(token);
  } catch (cause) {
    throw failure(cause);
  }
}

/**
 * @param {Promise<string>} token @param {number} ms @param {AbortSignal} [signal]
 * @returns {Promise<string>}
 */
function within(token, ms, signal) {
  let end = () => {};
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const abort = () => reject(signal?.reason);
    const timer = setTimeout(() => reject(failure(new Error(`no token for ${ms} ms`))), ms);
    signal?.addEventListener("abort", abort);
    end = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    };
    token.then(resolve, reject);
  }).finally(() => end());
}

export class Credentials {
  #source;
  #timeout;
  /** @type {Promise<string> | undefined} The function's result, until a node refuses it. */
  #latest;
  #patience = 0;
  #abandonAt = Infinity;

  /** @param {import("../index.js").WeirOptions["token"]} token @param {number} timeout */
  constructor(token, timeout) {
    const source = token ?? "";
    if (typeof source !== "string" && typeof source !== "function") {
      throw new TypeError("the token must be a string, or a function that returns a string");
    }
    this.#source = typeof source === "string" ? trimmed(source) : source;
    this.#timeout = timeout;
  }

  /**
   * Returns true if the error may come from an expired token that can be replaced. A token that
   * expires during a request gets the same answer as a missing right. Only the next request tells
   * them apart, by the status 401.
   * @param {unknown} error @returns {error is Denied}
   */
  mayHaveExpired(error) {
    return typeof this.#source === "function" && error instanceof Denied &&
      (error.status === 401 || error.type === "denied");
  }

  /**
   * Calls `send` with the token, and again if the token may have expired.
   * @template T @param {(token: string) => Promise<T>} send @param {AbortSignal} [signal]
   */
  async use(send, signal) {
    const source = this.#source;
    if (typeof source === "string") {
      return send(source);
    }
    const denials = new Set();
    while (true) {
      const latest = this.#current(source);
      try {
        return await send(await within(latest, this.#timeout, signal));
      } catch (error) {
        if (!this.mayHaveExpired(error)) {
          throw error;
        }
        if (error.status === 401 && this.#latest === latest) {
          this.#latest = undefined;
        }
        if (denials.has(error.status)) {
          throw error;
        }
        denials.add(error.status);
      }
    }
  }

  /**
   * Resolves when there is a token.
   * @param {AbortSignal} [signal]
   */
  prepare(signal) {
    return this.use(async () => {}, signal);
  }

  /**
   * Returns the function's latest result. A promise cannot be cancelled, so one that takes too long
   * is abandoned, and the next one gets twice the time.
   * @param {() => string | PromiseLike<string>} source
   */
  #current(source) {
    const isOverdue = performance.now() >= this.#abandonAt;
    if (this.#latest && !isOverdue) {
      return this.#latest;
    }
    const doubled = Math.min(2 * this.#patience, PATIENCE_TIMEOUTS_MAX * this.#timeout);
    this.#patience = isOverdue ? doubled : this.#timeout;
    this.#abandonAt = performance.now() + this.#patience * 0.99; // timers may be early
    const latest = fetchToken(source);
    const settle = (/** @type {Promise<string> | undefined} */ kept) => {
      if (this.#latest === latest) {
        this.#latest = kept;
        this.#abandonAt = Infinity;
      }
    };
    latest.then(() => settle(latest), () => settle(undefined));
    this.#latest = latest;
    return latest;
  }
}
