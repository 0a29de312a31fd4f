// Data that is loaded in the background, once or repeatedly, and redraws the page when it arrives.

import { Problem, toProblem } from "./api.js";
import { redraw } from "./dom.js";

const TIMEOUT_MS = 10000;

/** @template T */
export class Resource {
  /**
   * The latest value stays after a failure, unless the node no longer has it.
   * @type {T | undefined}
   */
  value;
  /** @type {Problem | undefined} */
  problem;
  #controller = new AbortController();
  #timer = 0;

  /**
   * @param {(signal: AbortSignal) => Promise<T>} load
   * @param {number} pauseMs the time between two loads, or 0 to load once
   * @param {number} timeoutMs
   */
  constructor(load, pauseMs = 0, timeoutMs = TIMEOUT_MS) {
    this.load = load;
    this.pauseMs = pauseMs;
    this.timeoutMs = timeoutMs;
    this.refresh();
  }

  async refresh() {
    this.close();
    const controller = (this.#controller = new AbortController());
    const timeout = setTimeout(() => controller.abort(), this.timeoutMs);
    const began = Date.now();
    const outcome = await this.load(controller.signal).then(
      (value) => ({ value, problem: undefined }),
      (error) => ({
        value: error.status === 404 ? undefined : this.value,
        problem: controller.signal.aborted
          ? new Problem(0, `The node did not answer within ${this.timeoutMs / 1000} seconds.`)
          : toProblem(error),
      }),
    );
    clearTimeout(timeout);
    if (controller !== this.#controller) {
      return; // the resource was closed or refreshed meanwhile
    }
    Object.assign(this, outcome);
    redraw();
    // A refused token is not sent again, because each attempt may be written to the node's log.
    if (this.pauseMs > 0 && !this.problem?.needsToken) {
      // A slow request, such as counting a large lag, is repeated less often.
      const pauseMs = Math.max(this.pauseMs, 2 * (Date.now() - began));
      this.#timer = setTimeout(() => this.refresh(), pauseMs);
    }
  }

  close() {
    clearTimeout(this.#timer);
    this.#controller.abort();
    this.#controller = new AbortController();
  }
}
