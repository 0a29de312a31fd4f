// Aggregates: a state that is folded from the numbered events of a namespace.
//
// A snapshot is a numbered event whose data is the state. Its attributes name the revision of the
// user's code, and the number and id of the last folded event. A load reads on from that very
// number, so one read both proves that the snapshot belongs to this history and delivers the later
// events.
//
// That read misses plain events with lower ids, which may have arrived late. So a snapshot also has
// a cursor that covers no plain event, and a load lets the node look for them outside that cursor.

import {
  BadRequest, Denied, Gone, Unavailable, UnknownOutcome, VersionConflict, goneInAggregate,
  plainInHistory, withNote,
} from "./errors.js";
import { checkSame } from "./json.js";
import { checkOptions, checkText, namespaceTarget } from "./options.js";
import { produce } from "./produce.js";
import { EMPTY_CURSOR, Reader, readNewest } from "./reader.js";
import { dropOld } from "./transact.js";

/** @typedef {import("./nodes.js").Nodes} Nodes */
/** @typedef {import("../index.js").WeirEvent} WeirEvent */
/** @typedef {import("../index.js").Snapshots<any>} Snapshots */
/**
 * The state after this event. The cursor `checked` covers no plain event of the namespace.
 * @typedef {{state: any, version: number, id?: string, checked?: string}} Folded
 */
/** @typedef {{version: number, item?: WeirEvent}} Newest */

const SNAPSHOTS_KEPT = 2; // so that two revisions that load in turn both find theirs
const EVERY = 100;
const REFUSALS_REMEMBERED = 10000;

/** Tells a processor whether its handler may have loaded a state. Other loads only cost it time. */
export const loads = { count: 0 };

/** @template State */
export class Aggregate {
  /** @param {import("../index.js").AggregateOptions<State>} options */
  constructor(options) {
    checkOptions(options, "initial apply snapshots name");
    const { initial, apply, snapshots, name } = options;
    if (typeof initial !== "function" || typeof apply !== "function") {
      throw new TypeError("an aggregate needs the functions initial, such as () => 0, and apply");
    }
    if (snapshots !== undefined) {
      checkSnapshots(snapshots);
      if (name === undefined) {
        throw new TypeError('an aggregate with snapshots needs a name, such as "balance", so ' +
          'that it loads only its own. name: "" keeps snapshots that were stored without a name');
      }
    }
    if (name !== undefined && (typeof name !== "string" || !/^[\w-]*$/.test(name))) {
      throw new TypeError("the name of an aggregate consists of letters, digits, _ and -");
    }
    this.name = name;
    this.initial = initial;
    this.apply = apply;
    this.snapshots = snapshots;
  }
}

/** @param {Snapshots} snapshots */
function checkSnapshots(snapshots) {
  checkOptions(snapshots, "folder revision every encode decode");
  const { folder, revision, every = EVERY, encode, decode } = snapshots;
  checkText(folder, "the folder of the snapshots");
  if (!/[^/]/.test(folder) || !["string", "number"].includes(typeof revision) || !(every >= 1)) {
    throw new TypeError('snapshots need a folder, such as "/snapshots", a revision and every >= 1');
  }
  if (!encode !== !decode) {
    throw new TypeError("pass both encode and decode, or neither");
  }
}

/**
 * Returns the data of a snapshot. Throws if it would load as another state.
 * @param {any} state @param {Snapshots} snapshots
 */
function encodeChecked(state, { encode, decode = (value) => value }) {
  const textOf = (/** @type {any} */ value) =>
    JSON.stringify(encode ? encode(value) : value) ?? "null";
  try {
    const text = textOf(state);
    const copy = decode(JSON.parse(text));
    checkSame(state, copy);
    if (encode) { // only it can see the private fields of a class
      checkSame(JSON.parse(text), JSON.parse(textOf(copy)));
    }
    return text;
  } catch (/** @type {any} */ error) {
    const remedy = `${encode ? "correct" : "pass"} encode and decode`;
    throw new TypeError(`it would not give the same state (${error?.message}): ${remedy}`);
  }
}

/** The namespace that holds the snapshots of one aggregate. */
class Shelf {
  /**
   * @param {Nodes} nodes @param {string} namespace @param {Snapshots} snapshots
   * @param {string} [kind] @param {AbortSignal} [signal]
   */
  constructor(nodes, namespace, snapshots, kind, signal) {
    this.nodes = nodes;
    this.folder = snapshots.folder.replace(/\/+$/, "") + (kind ? `/${kind}` : "");
    this.name = `${this.folder}/${namespace.replace(/^\//, "")}`;
    this.snapshots = snapshots;
    this.signal = signal;
  }

  /** @param {number} [last] */
  async newest(last) {
    const { nodes, name, signal } = this;
    try {
      return await readNewest(nodes, name, { linearizable: true, signal }, last);
    } catch (error) {
      throw error instanceof BadRequest || error instanceof Denied
        ? withNote(error, `the load has tried to read the snapshots in ${name}`)
        : error;
    }
  }

  /** @param {WeirEvent} [snapshot] */
  async before(snapshot) {
    const last = (snapshot?.number ?? 0) - 1;
    return last > 0 ? (await this.newest(last)).item : undefined;
  }

  /**
   * Returns the content, if the event is a snapshot of this revision.
   * @param {WeirEvent} [snapshot] @returns {Folded | undefined}
   */
  open(snapshot) {
    const { revision, "last-number": number, "last-id": id, checked: cursor } =
      snapshot?.attributes ?? {};
    const isValid = /^\d+$/.test(String(number)) && typeof id === "string" && id !== "";
    if (!snapshot || !isValid || revision !== String(this.snapshots.revision)) {
      return undefined;
    }
    const { folder, snapshots: { decode = (value) => value } } = this;
    try {
      const checked = typeof cursor === "string" ? cursor : undefined;
      return { state: decode(snapshot.json()), version: Number(number), id, checked };
    } catch (error) { // the events can replace it
      this.nodes.warnOnce(`a snapshot in ${folder} cannot be decoded`, `${this.name}: ${error}`);
      return undefined;
    }
  }

  /**
   * Stores a snapshot if it is due. The load has succeeded, so a failure is a warning.
   * @param {Folded} folded @param {number} newEvents @param {Newest} newest
   */
  async save({ state, version, id = "", checked }, newEvents, { version: expect, item }) {
    const { nodes, name, folder, signal, snapshots: { revision, every = EVERY } } = this;
    if (newEvents < every || this.#wasJustRefused(version)) {
      return;
    }
    const attributes =
      { revision: String(revision), "last-number": version, "last-id": id, checked };
    try {
      if (item && !item.attributes["last-id"]) { // they would be trimmed
        throw new TypeError(`${name} has other events: choose another folder`);
      }
      const text = encodeChecked(state, this.snapshots);
      // The expectation keeps a slow client from replacing a newer snapshot.
      await produce(nodes, name, [text], { attributes, expect, signal }, { isOptional: true });
    } catch (/** @type {any} */ error) {
      signal?.throwIfAborted();
      if (error instanceof VersionConflict) {
        return;
      }
      nodes.warnOnce(`no snapshot was stored in ${folder}`, error.message);
      if (!(error instanceof Unavailable || error instanceof UnknownOutcome)) {
        this.#noteRefusal(version);
      }
      return;
    }
    if (expect >= SNAPSHOTS_KEPT) {
      await dropOld(nodes, name, SNAPSHOTS_KEPT, folder, signal);
    }
  }

  /**
   * Encoding is costly, so the next attempt after a refusal waits for `every` new events.
   * @param {number} version
   */
  #wasJustRefused(version) {
    const refused = this.nodes.refusedSnapshots.get(this.name);
    return refused && version - refused.version < (this.snapshots.every ?? EVERY) &&
      Object.entries(this.snapshots).every(([key, value]) => refused.snapshots[key] === value);
  }

  /** @param {number} version */
  #noteRefusal(version) {
    const refused = this.nodes.refusedSnapshots;
    if (refused.size >= REFUSALS_REMEMBERED) {
      refused.clear();
    }
    refused.set(this.name, { snapshots: { ...this.snapshots }, version });
  }
}

/** Loads one aggregate. A further `read` folds only the new events. */
export class Loader {
  /** @type {Folded | undefined} */
  #folded;

  /**
   * @param {Nodes} nodes @param {string} namespace @param {Aggregate<any>} aggregate
   * @param {import("../index.js").LoadOptions} options
   */
  constructor(nodes, namespace, aggregate, { skipPlain, signal }) {
    if (!(aggregate instanceof Aggregate)) {
      throw new TypeError("make the aggregate with new Aggregate({ initial, apply })");
    }
    this.nodes = nodes;
    this.namespace = namespace;
    this.target = namespaceTarget(namespace);
    this.aggregate = aggregate;
    this.skipPlain = skipPlain;
    this.signal = signal;
  }

  /** Returns the current state and version. */
  async read() {
    loads.count++;
    let folded;
    try {
      folded = this.#folded && await this.#fold(this.#folded);
    } catch (error) {
      if (!(error instanceof Gone)) { // a newer snapshot may cover the gap
        throw error;
      }
    }
    this.#folded = folded ?? await this.#load();
    return { state: this.#folded.state, version: this.#folded.version };
  }

  async #load() {
    const { snapshots, name } = this.aggregate;
    if (!snapshots) {
      return this.#foldAll();
    }
    const shelf = new Shelf(this.nodes, this.namespace, snapshots, name, this.signal);
    let newest = await shelf.newest();
    while (true) {
      try {
        return await this.#loadFrom(shelf, newest);
      } catch (error) {
        // Another client may have taken a snapshot meanwhile, and then trimmed.
        const tried = newest.version;
        if (!(error instanceof Gone) || (newest = await shelf.newest()).version === tried) {
          throw error;
        }
      }
    }
  }

  /** @param {Shelf} shelf @param {Newest} newest */
  async #loadFrom(shelf, newest) {
    let snapshot = newest.item;
    for (let left = SNAPSHOTS_KEPT - 1; snapshot; left--) {
      const start = shelf.open(snapshot);
      const folded = start && await this.#fold(start);
      if (start && folded) {
        if (!this.skipPlain) {
          folded.checked = await this.#checkPlain(start.checked);
        }
        // Without a cursor in the snapshot, each load would check the whole history.
        const saved = folded.checked && !start.checked ? 0 : start.version;
        await shelf.save(folded, folded.version - saved, newest);
        return folded;
      }
      snapshot = left > 0 ? await shelf.before(snapshot) : undefined;
    }
    const folded = await this.#foldAll();
    await shelf.save(folded, folded.version, newest);
    return folded;
  }

  /**
   * Throws Conflict if a plain event is outside the cursor. Returns a newer cursor.
   * @param {string} [checked] @returns {Promise<string | undefined>}
   */
  async #checkPlain(checked) {
    const { nodes, target, signal } = this;
    const fromNumber = Number.MAX_SAFE_INTEGER; // so that no event is sent
    const options = { start: checked ?? EMPTY_CURSOR, fromNumber, onGone() {}, signal };
    let hasPlain = false;
    const reader = new Reader(nodes, target, options, () => (hasPlain = true));
    try {
      await reader.toArray();
    } catch (error) { // the cursor may be of another cluster, or ahead of a restored backup
      if (checked && error instanceof BadRequest) {
        return this.#checkPlain();
      }
      throw error;
    }
    if (hasPlain) {
      throw plainInHistory(this.namespace);
    }
    return reader.cursor;
  }

  async #foldAll() {
    const empty = { state: this.aggregate.initial(), version: 0 };
    return /** @type {Folded} */ (await this.#fold(empty));
  }

  /**
   * Applies the events after `start`. Returns undefined if its last event does not exist.
   * @param {Folded} start @returns {Promise<Folded | undefined>}
   */
  async #fold(start) {
    const { nodes, target, aggregate, signal } = this;
    const options = { fromNumber: Math.max(start.version, 1), linearizable: true, signal };
    let { state, version, id } = start;
    let isProven = id === undefined, hasPlain = false;
    const reader = new Reader(nodes, target, options, () => (hasPlain = true));
    try {
      for await (const events of reader.batches()) {
        if (!isProven && events.shift()?.id !== start.id) {
          return undefined;
        }
        isProven = true;
        for (const item of events) {
          state = aggregate.apply(state, item);
          if (state instanceof Promise) {
            throw new TypeError("apply must return the state at once, so it cannot be async");
          }
          ({ id, number: version = 0 } = item);
        }
      }
    } catch (error) {
      if (!(error instanceof Gone)) {
        throw error;
      }
      if (isProven || (error.firstNumber ?? 0) > start.version) {
        throw goneInAggregate(this.namespace, error);
      }
    }
    if (hasPlain && !this.skipPlain) {
      throw plainInHistory(this.namespace);
    }
    const checked = start.id || hasPlain ? start.checked : reader.cursor;
    return isProven ? { state, version, id, checked } : undefined;
  }
}
