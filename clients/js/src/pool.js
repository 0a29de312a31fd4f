// Limits the requests that are under way at one node.

/** @typedef {{hasPlace: boolean, wake?: () => void}} Ticket */

export class Pool {
  #taken = 0;
  /** @type {Set<Ticket>} The oldest comes first. */
  #waiting = new Set();

  /** @param {number} size */
  constructor(size) {
    this.size = size;
  }

  /** Returns a ticket, which the caller must pass to `leave`. */
  enter() {
    /** @type {Ticket} */
    const ticket = { hasPlace: this.#taken < this.size };
    if (ticket.hasPlace) {
      this.#taken++;
    } else {
      this.#waiting.add(ticket);
    }
    return ticket;
  }

  /**
   * Waits until the ticket has a place, the time has passed, or the signal aborts.
   * @param {Ticket} ticket @param {number} ms @param {AbortSignal} [signal]
   */
  wait(ticket, ms, signal) {
    return new Promise((resolve) => {
      const end = () => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", end);
        resolve(undefined);
      };
      const timer = setTimeout(end, signal?.aborted ? 0 : ms);
      signal?.addEventListener("abort", end);
      ticket.wake = end;
    });
  }

  /**
   * Does nothing if the ticket has left already.
   * @param {Ticket} ticket
   */
  leave(ticket) {
    this.#waiting.delete(ticket);
    if (!ticket.hasPlace) {
      return;
    }
    ticket.hasPlace = false;
    const [next] = this.#waiting;
    if (next) {
      this.#waiting.delete(next);
      next.hasPlace = true;
      next.wake?.();
    } else {
      this.#taken--;
    }
  }
}
