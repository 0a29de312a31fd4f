// The token of a client: a fixed text, or the latest result of the application's function. All
// calls share it, so an expired token is replaced only once.

import { Denied, WeirError } from "./errors.js";
import { checkText } from "./options.js";

/** @param {string} token */
function trimmed(token) {
  if (/[^ -~]/.test(token.trim())) {
    throw new TypeError("the token must be a single line of ASCII characters");
  }
  return token.trim();
}

/**
 * @param {() => string | PromiseLike<string>} source @param {number} timeout
 * @returns {Promise<string>}
 */
async function fetchToken(source, timeout) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no token for ${timeout} ms`)), timeout);
  });
  try {
    const token = await Promise.race([source(), late]);
    checkText(token?.trim?.(), "the result of the token function");
    return trimmed(token);
  } catch (cause) { // its message may contain secrets
    throw new WeirError("the token function has failed: see this error's cause", { cause });
  } finally {
    clearTimeout(timer);
  }
}

/** @template T @param {Promise<T>} shared @param {AbortSignal} [signal] @returns {Promise<T>} */
const unlessAborted = (shared, signal) => new Promise((resolve, reject) => {
  const abort = () => reject(signal?.reason);
  signal?.throwIfAborted();
  signal?.addEventListener("abort", abort);
  shared.then(resolve, reject).finally(() => signal?.removeEventListener("abort", abort));
});

export class Credentials {
  #source;
  #timeout;
  /** @type {Promise<string> | undefined} The function's result, until a node refuses it. */
  #latest;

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
      const latest = this.#latest ?? this.#renew(source);
      try {
        return await send(await unlessAborted(latest, signal));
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

  /** @param {() => string | PromiseLike<string>} source */
  #renew(source) {
    this.#latest = fetchToken(source, this.#timeout);
    this.#latest.catch(() => {
      this.#latest = undefined;
    });
    return this.#latest;
  }
}
