// Produces events, as lines of JSON.

import { base64OfBytes, bytesToSend } from "./bytes.js";
import { randomKey } from "./crypto.js";
import { Conflict, NotReplicated } from "./errors.js";
import { toJson } from "./json.js";
import { checkOptions, checkText, timerMembers, withParameters } from "./options.js";

/** @typedef {import("../index.js").Data} Data */
/** @typedef {import("../index.js").NewEventOptions} EventOptions */

export const JSON_LINES = "application/x-ndjson";
const SHARED_BYTES_MAX = 64 * 1024;

/** The base of a transaction's parts, which must not be mistaken for data. */
export class BasePart {}

export class NewEvent {
  /** @param {Data} [data] @param {EventOptions} [options] */
  constructor(data, options = {}) {
    checkOptions(options, "namespace type attributes parent ttl");
    this.data = data;
    this.options = options;
  }
}

/**
 * Returns the member of a line that holds the data.
 * @param {Data | undefined} data
 */
function dataMember(data) {
  if (typeof data === "string" || data === undefined) {
    return `"data":${JSON.stringify(data ?? "")}`;
  }
  if (data instanceof BasePart) {
    throw new TypeError("an Append, Check, Trim or Cancel is not an event; pass data instead");
  }
  if (data instanceof ArrayBuffer) {
    return `"data_base64":"${base64OfBytes(new Uint8Array(data))}"`;
  }
  if (ArrayBuffer.isView(data)) {
    const bytes = new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
    return `"data_base64":"${base64OfBytes(bytes)}"`;
  }
  const json = toJson(data);
  if (json === undefined) {
    throw new TypeError(`a ${typeof data} cannot be stored; pass text, bytes or a JSON value`);
  }
  return `"data":${JSON.stringify(json)}`;
}

/**
 * Returns the start of a line, up to the member for the data.
 * @param {EventOptions} options
 */
function lineStart({ namespace, attributes, parent, ttl }) {
  if ([namespace, attributes, parent, ttl].every((member) => member === undefined)) {
    return "{";
  }
  if (Object.values(attributes ?? {}).some(ArrayBuffer.isView)) {
    throw new TypeError("an attribute cannot hold bytes; encode them as text");
  }
  if (typeof ttl === "number" && !Number.isFinite(ttl)) {
    throw new TypeError(`the ttl cannot be ${ttl}; pass milliseconds, or no ttl to keep the event`);
  }
  const json = toJson({ namespace, attributes, parent, ttl_ms: ttl });
  return json === "{}" ? "{" : `${json.slice(0, -1)},`;
}

/** @param {{due?: string}} json */
export const dueOf = ({ due }) => (due === undefined ? {} : { due: new Date(due) });

/** @param {unknown} events */
export function checkBatch(events) {
  if (typeof events === "string" || ArrayBuffer.isView(events)) {
    throw new TypeError("a batch is a list of events; put a single event into an array");
  }
}

/**
 * Returns a JSON object for each event.
 * @param {Iterable<Data | undefined>} events @param {EventOptions} shared
 */
export function encodeEvents(events, shared) {
  checkBatch(events);
  const sharedStart = lineStart(shared);
  return [...events].map((item) => {
    if (!(item instanceof NewEvent)) {
      return `${sharedStart}${dataMember(item)}}`;
    }
    const { type } = item.options;
    const typed = type === undefined ? undefined : { type };
    const attributes = { ...shared.attributes, ...item.options.attributes, ...typed };
    return `${lineStart({ ...shared, ...item.options, attributes })}${dataMember(item.data)}}`;
  });
}

/**
 * Returns true for a single event with only data and attributes.
 * @param {Iterable<Data | undefined>} events @param {import("../index.js").ProduceOptions} options
 */
function isPlain(events, options) {
  const { parent, ttl, expect, key, local, replicas, delay, at } = options;
  return !local && Array.isArray(events) && events.length === 1 &&
    !(events[0] instanceof NewEvent) &&
    [parent, ttl, expect, key, replicas, delay, at].every((option) => option === undefined);
}

/**
 * @param {import("./nodes.js").Nodes} nodes @param {string} namespace
 * @param {Iterable<Data | undefined>} events
 * @param {import("../index.js").ProduceOptions} options
 * @param {import("./nodes.js").Call} [manner] For the package's own produces, which never share.
 * @param {string} [subscription] For a reply: the subscription of its job.
 * @returns {Promise<import("../index.js").Produced>}
 */
export async function produce(nodes, namespace, events, options, manner, subscription) {
  checkOptions(options, "attributes parent ttl expect key local replicas delay at signal");
  checkText(namespace, "the namespace");
  const { expect, replicas, signal } = options, local = Boolean(options.local);
  const lines = `${encodeEvents(events, options).join("\n")}\n`, body = bytesToSend(lines);
  const timer = timerMembers(options);
  // Without a key, a retry would conflict with its own events, or set a second timer.
  const given = options.key ?? (expect !== undefined || timer.delay || timer.at ? true : undefined);
  const key = given === true ? await randomKey() : given;
  // String() lets the node refuse an `expect` of null or false, which would otherwise be left out.
  const version = expect === undefined ? undefined : String(expect);
  const target = withParameters("/events",
    { namespace, expect: version, local, replicas, subscription, ...timer });
  const hasTag = key === undefined || local;
  const call =
    { method: "POST", type: JSON_LINES, body, stores: true, hasTag, key, signal, ...manner };
  const mayShare = !manner && body.length <= SHARED_BYTES_MAX && namespace.startsWith("/") &&
    isPlain(events, options);
  const { status, json } = await (mayShare
    ? nodes.sharing.call(target, call, namespace, lines)
    : nodes.call(target, call));
  if (json.mixed) {
    nodes.warnOfPlain(namespace);
  }
  const produced = { count: 1, repeated: false, ...json, ...dueOf(json) };
  if (produced.cancelled) {
    nodes.warnOfCancelled(namespace, produced.timer);
  }
  if (status === 202) {
    const message = `the events are stored, but only on ${json.nodes} of ${replicas} nodes so far`;
    throw new NotReplicated(message, { status, produced });
  }
  return produced;
}

/**
 * Returns the result of the produce that had this key, if there was one. The leader checks the key
 * before the version, so this request is a repeat or is refused.
 * @param {import("./nodes.js").Nodes} nodes @param {string} namespace
 * @param {string | undefined} key @param {AbortSignal} [signal]
 * @returns {Promise<import("../index.js").Produced | undefined>}
 */
export async function findKey(nodes, namespace, key, signal) {
  if (typeof key !== "string") {
    return undefined;
  }
  const target = withParameters("/events", { namespace, expect: Number.MAX_SAFE_INTEGER });
  const call = { method: "POST", type: JSON_LINES, body: '{"data":""}\n', key, signal };
  try {
    return { count: 1, ...(await nodes.call(target, call)).json };
  } catch (error) {
    if (error instanceof Conflict) {
      return undefined;
    }
    throw error;
  }
}
