// The client. index.d.ts describes its methods.

import { Loader } from "./aggregate.js";
import { getBlob, putBlob } from "./blobs.js";
import { ErrorReply, Gone, NoReply, NotFound } from "./errors.js";
import { WeirEvent } from "./event.js";
import { Managing } from "./manage.js";
import { Nodes, pause } from "./nodes.js";
import {
  checkOptions, checkText, checkTimeout, namespaceTarget, subscriptionTarget, textList,
  withParameters,
} from "./options.js";
import { unpark } from "./parked.js";
import { Processor } from "./processor.js";
import { produce } from "./produce.js";
import { Reader } from "./reader.js";
import { subscribe } from "./subscribe.js";
import { cancelTimer, listTimers, showTimer } from "./timers.js";
import { transact } from "./transact.js";
import { appendDecided, update } from "./update.js";
import { handle, work } from "./worker.js";

/** @typedef {import("../index.js").Weir} Declared */

const LAST_ATTEMPTS_MAX = 8;

export class Weir extends Managing {
  #nodes;
  /** The target of the last replies that the client was allowed to read. */
  #readableReplies = "";

  /** @param {string | readonly string[]} urls @param {import("../index.js").WeirOptions} options */
  constructor(urls, options = {}) {
    const nodes = new Nodes(urls, options);
    super(nodes);
    this.#nodes = nodes;
  }

  /** @type {Declared["produce"]} */
  produce(namespace, data, options = {}) {
    return produce(this.#nodes, namespace, [data], options);
  }

  /** @type {Declared["produceBatch"]} */
  produceBatch(namespace, events, options = {}) {
    return produce(this.#nodes, namespace, events, options);
  }

  /** @type {Declared["transact"]} */
  transact(parts, options = {}) {
    return transact(this.#nodes, parts, options);
  }

  /** @type {Declared["timers"]} */
  timers(pattern, options = {}) {
    return listTimers(this.#nodes, pattern, options);
  }

  /** @type {Declared["timer"]} */
  timer(id, options = {}) {
    return showTimer(this.#nodes, id, options);
  }

  /** @type {Declared["cancelTimer"]} */
  cancelTimer(id, options = {}) {
    return cancelTimer(this.#nodes, id, options);
  }

  /** @type {Declared["update"]} */
  update(namespace, decide, options = {}) {
    return update(this.#nodes, namespace, decide, options);
  }

  /** @type {Declared["load"]} */
  async load(namespace, aggregate, options = {}) {
    checkOptions(options, "skipPlain signal");
    return new Loader(this.#nodes, namespace, aggregate, options).read();
  }

  /** @type {Declared["execute"]} */
  async execute(namespace, aggregate, decide, options = {}) {
    checkOptions(options, "key skipPlain signal");
    const loader = new Loader(this.#nodes, namespace, aggregate, options);
    return appendDecided(this.#nodes, namespace, () => loader.read(), decide, options);
  }

  /** @type {Declared["process"]} */
  async process(position, patterns, handler, options = {}) {
    await new Processor(this.#nodes, position, patterns, handler, options).run();
  }

  /** @type {Declared["consume"]} */
  consume(patterns, options = {}) {
    const target = withParameters("/events", { namespace: textList(patterns, "a pattern") });
    return new Reader(this.#nodes, target, options);
  }

  /** @type {Declared["get"]} */
  async get(id, options = {}) {
    checkOptions(options, "waitFor linearizable signal");
    checkText(id, "the id");
    const parameters = { "wait-for": options.waitFor, linearizable: options.linearizable };
    const target = withParameters(`/event/${encodeURIComponent(id)}`, parameters);
    return new WeirEvent((await this.#nodes.call(target, { signal: options.signal })).json);
  }

  /** @type {Declared["last"]} */
  async last(namespace, options = {}) {
    checkOptions(options, "waitFor linearizable signal");
    for (let attempt = 1; ; attempt++) {
      const reader = new Reader(this.#nodes, namespaceTarget(namespace), { ...options, last: 1 });
      try {
        return (await reader.toArray()).pop();
      } catch (error) {
        // If the event was removed during the read, another one is the last now.
        if (!(error instanceof Gone) || attempt === LAST_ATTEMPTS_MAX) {
          throw error;
        }
      }
    }
  }

  /**
   * Producing and waiting are separate requests, so the wait can move to another node.
   * @type {Declared["request"]}
   */
  async request(namespace, data, options = {}) {
    checkOptions(options, "attributes key replyIn timeout signal");
    const { attributes, key, signal, replyIn = `${namespace}/reply`, timeout = 5000 } = options;
    checkTimeout(timeout, "timeout");
    const target = namespaceTarget(replyIn);
    if (target !== this.#readableReplies) {
      // A caller that may not read the reply is refused before the request is stored.
      await new Reader(this.#nodes, target, { start: "end", signal }).toArray();
      this.#readableReplies = target;
    }
    const { id } = await produce(this.#nodes, namespace, [data], { attributes, key, signal });
    const waiting = new AbortController();
    pause(timeout, waiting.signal).then(() => waiting.abort());
    const stop = () => waiting.abort();
    signal?.addEventListener("abort", stop);
    let reply;
    try {
      signal?.throwIfAborted();
      [reply] = await new Reader(this.#nodes, target, {
        fromId: id, parent: id, follow: true, limit: 1, onGone() {}, signal: waiting.signal,
      }).toArray();
    } catch (error) {
      signal?.throwIfAborted();
      const message = `no reply came in ${replyIn} within ${timeout} ms; is a worker running? ` +
        "It may also have parked the request";
      throw waiting.signal.aborted ? new NoReply(message, { id }) : error;
    } finally {
      signal?.removeEventListener("abort", stop);
      stop();
    }
    if (reply.attributes.error !== undefined) {
      throw new ErrorReply(`the request has failed: ${reply.attributes.error}`, { reply });
    }
    return reply;
  }

  /** @type {Declared["subscribe"]} */
  subscribe(name, patterns, options = {}) {
    return subscribe(this.#nodes, name, patterns, options);
  }

  /** @type {Declared["unsubscribe"]} */
  async unsubscribe(name, options = {}) {
    checkOptions(options, "signal");
    try {
      await this.#nodes.call(subscriptionTarget(name), { method: "DELETE", ...options });
    } catch (error) {
      if (!(error instanceof NotFound)) {
        throw error;
      }
    }
  }

  /** @type {Declared["retry"]} */
  retry(name, ids, options = {}) {
    return unpark(this.#nodes, `${subscriptionTarget(name)}/retry`, ids, options);
  }

  /** @type {Declared["discard"]} */
  discard(name, ids, options = {}) {
    return unpark(this.#nodes, `${subscriptionTarget(name)}/discard`, ids, options);
  }

  /** @type {Declared["work"]} */
  work(name, options = {}) {
    return work(this.#nodes, name, options);
  }

  /** @type {Declared["handle"]} */
  handle(name, handler, options = {}) {
    return handle(this.#nodes, name, handler, options);
  }

  /** @type {Declared["putBlob"]} */
  putBlob(content, options = {}) {
    return putBlob(this.#nodes, content, options);
  }

  /** @type {Declared["getBlob"]} */
  getBlob(name, options = {}) {
    return getBlob(this.#nodes, name, options);
  }
}
