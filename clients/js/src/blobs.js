// Blobs: content of any size, stored by its hash as the numbered events of /blobs/NAME. Each part
// has the attributes `size` (of the blob), `offset` (of the part) and `start` (the number of the
// first part of its copy). The last complete copy counts. A link gives parts new numbers, and may
// put them between those of another copy, so readers take any part that has the next byte.

import { areEqual, bytesOfText } from "./bytes.js";
import { newHash, randomKey } from "./crypto.js";
import { BadBlob, NotFound, VersionConflict, WeirError } from "./errors.js";
import { attributeList, checkOptions, withParameters } from "./options.js";
import { Reader, readNewest } from "./reader.js";

/** @typedef {import("./nodes.js").Nodes} Nodes */
/** @typedef {import("../index.js").BlobContent} Content */
/** @typedef {import("../index.js").WeirEvent} Part */
/** @typedef {import("../index.js").ReadOptions} ReadOptions */
/** @typedef {import("../index.js").BlobOptions & {type?: string}} Options */

const PART_BYTES = 1 << 20;

/** @param {Content} content @returns {AsyncGenerator<Uint8Array>} */
async function* piecesOf(content) {
  if (typeof content === "string") {
    yield bytesOfText(content);
  } else if (content instanceof Uint8Array) {
    yield content;
  } else if (typeof content === "function") {
    yield* content();
  } else if (content instanceof Blob) {
    for (let at = 0; at < content.size; at += PART_BYTES) {
      yield new Uint8Array(await content.slice(at, at + PART_BYTES).arrayBuffer());
    }
  } else {
    throw new TypeError("a blob is a string, a Uint8Array, a Blob, or a function that opens it");
  }
}

/** One pass over the caller's content, which hashes the bytes that it has passed. */
class Pass {
  offset = 0;
  buffer = new Uint8Array();

  /** @param {Content} content @param {import("./crypto.js").Hash} hash */
  constructor(content, hash) {
    this.pieces = piecesOf(content);
    this.hash = hash;
  }

  /**
   * Returns the next bytes; they are fewer only at the end.
   * @param {number} count
   */
  async peek(count) {
    const pieces = this.buffer.length > 0 ? [this.buffer] : [];
    let length = this.buffer.length;
    for (let next; length < count && !(next = await this.pieces.next()).done;) {
      if (!(next.value instanceof Uint8Array)) {
        throw new TypeError("the stream of a blob must yield bytes; open it without an encoding");
      }
      pieces.push(next.value);
      length += next.value.length;
    }
    this.buffer = pieces.length === 1 ? pieces[0] : new Uint8Array(length);
    for (let i = 0, at = 0; pieces.length > 1 && i < pieces.length; at += pieces[i++].length) {
      this.buffer.set(pieces[i], at);
    }
    return this.buffer.subarray(0, count);
  }

  /**
   * Passes bytes that `peek` has returned.
   * @param {number} count
   */
  skip(count) {
    this.hash.update(this.buffer.subarray(0, count));
    this.buffer = this.buffer.subarray(count);
    this.offset += count;
  }

  /**
   * Passes the rest, and returns the name of the content.
   * @param {AbortSignal} [signal]
   */
  async finish(signal) {
    for (let piece; (piece = await this.peek(PART_BYTES)).length > 0;) {
      signal?.throwIfAborted();
      this.skip(piece.length);
    }
    return `sha256-${this.hash.digest("hex")}`;
  }

  async close() {
    await this.pieces.return(undefined);
  }
}

/**
 * Returns the copy that ends with this event, if that is a valid part. In a part that a link or an
 * import has brought, `start` is only a hint.
 * @param {Part} part
 */
function copyOf({ attributes, number = 0, data }) {
  const [size, offset, given] = ["size", "offset", "start"].map((key) => +attributes[key]);
  const isForeign = "copied-via" in attributes || "original-id" in attributes;
  const start = isForeign && given > number ? 1 : given;
  const isValid = [size, offset, start].every(Number.isInteger) && start >= 1 && start <= number;
  return isValid ? { size, start, end: offset + data.length, isForeign } : undefined;
}

/**
 * Returns the part's data from this offset of the blob on, or no bytes if it lacks that byte.
 * @param {Part} part @param {number} size @param {number} offset
 */
function bytesFrom(part, size, offset) {
  const copy = copyOf(part);
  const count = copy?.size === size ? copy.end - offset : 0;
  return count > 0 && count <= part.data.length ? part.data.subarray(-count) : new Uint8Array();
}

/**
 * Returns the namespace's version, and its last copy if the last part is usable. With `last`, it
 * reads the namespace as if it ended at that number.
 * @param {Nodes} nodes @param {string} name @param {ReadOptions} options @param {number} [last]
 */
async function readHead(nodes, name, options, last) {
  const { version, item: part } = await readNewest(nodes, `/blobs/${name}`, options, last);
  if (part?.number !== version) {
    return { version };
  }
  return { version, copy: copyOf(part), type: [part.attributes["content-type"]].flat()[0] };
}

/**
 * Returns the last complete copy, or else the last copy.
 * @param {Nodes} nodes @param {string} name @param {ReadOptions} options
 */
async function findReadable(nodes, name, options) {
  const last = await readHead(nodes, name, options);
  let head = last;
  while (head.copy && head.copy.end < head.copy.size) {
    const first = head.copy.isForeign ? head.version : head.copy.start;
    if (first === 1) {
      break;
    }
    head = await readHead(nodes, name, options, first - 1);
  }
  return head.copy && head.copy.end === head.copy.size ? head : last;
}

/** @param {Nodes} nodes @param {string} name @param {AbortSignal} [signal] */
async function hasPolicy(nodes, name, signal) {
  const call = { accept: "application/json", signal };
  return (await nodes.call(`/retention?namespace=/blobs/${name}`, call)).json.policies.length > 0;
}

/**
 * Reads parts by number. Callers notice removed parts by the missing bytes.
 * @param {Nodes} nodes @param {string} name @param {number} first @param {number} last
 * @param {ReadOptions} options
 */
function readParts(nodes, name, first, last, options) {
  const range = { fromNumber: first, limit: last - first + 1 };
  return new Reader(nodes, `/events/blobs/${name}`, { ...range, ...options, onGone() {} });
}

/**
 * Yields the parts from `start` to `last`. If the caller needs more, it yields all parts, because
 * `start` may be wrong. Then it asks the leader, because the read may have moved to a node that is
 * behind.
 * @param {Nodes} nodes @param {string} name @param {number} start @param {number} last
 * @param {AbortSignal} [signal]
 */
async function* download(nodes, name, start, last, signal) {
  yield* readParts(nodes, name, start, last, { linearizable: false, signal });
  for (const linearizable of [false, true]) {
    yield* readParts(nodes, name, 1, last, { linearizable, signal });
  }
}

/** An upload. The parts from `start` to `version` equal the bytes that it has passed. */
class Upload {
  start = 0;
  startMin = 1; // copies that begin before this number are too old
  version = 0;
  partBytes = PART_BYTES;

  /**
   * @param {Nodes} nodes @param {Content} content @param {Pass} pass
   * @param {string} name @param {Options} options
   */
  constructor(nodes, content, pass, name, options) {
    this.nodes = nodes;
    this.content = content;
    this.pass = pass;
    this.size = pass.offset;
    this.name = name;
    this.options = options;
    this.type = options.type;
  }

  /** @param {number} start */
  async rewind(start) {
    await this.pass.close();
    this.pass = new Pass(this.content, await newHash());
    this.start = start;
    this.version = start - 1;
  }

  /** @param {number} count */
  advance(count) {
    this.pass.skip(count);
    this.version++;
    this.options.onProgress?.(this.pass.offset, this.size);
  }

  /** Moves to the end of the stored copy if that is right so far, or else begins a fresh copy. */
  async catchUp() {
    const { nodes, name, options: { signal } } = this;
    const current = { linearizable: true, signal };
    const { version, copy } = await readHead(nodes, name, current);
    if (copy && this.start === 0 && (await hasPolicy(nodes, name, signal))) {
      // A policy removes parts by their own age, so only a copy that begins now will do.
      this.startMin = version + 1;
      this.type ??= (await readHead(nodes, name, current, copy.start)).type;
    }
    if (copy?.isForeign && this.start > 0) {
      // If two linked clusters began anew at each other's parts, neither would ever finish.
      Object.assign(copy, { start: this.start, end: 0 });
    }
    if (copy?.size !== this.size || copy.start < this.startMin) {
      return this.rewind(version + 1);
    }
    if (copy.start !== this.start) {
      await this.rewind(copy.start);
    }
    for await (const part of readParts(nodes, name, this.version + 1, version, current)) {
      const data = bytesFrom(part, this.size, this.pass.offset);
      if (!areEqual(data, await this.pass.peek(data.length))) {
        return this.rewind(version + 1);
      }
      this.advance(data.length);
    }
    this.version = version;
    if (this.pass.offset < copy.end) {
      await this.rewind(version + 1);
    }
  }

  async sendPart() {
    const { size, start, type, pass: { offset }, options: { signal } } = this;
    const body = await this.pass.peek(Math.min(this.partBytes, size - offset));
    if (body.length === 0 && size > 0) {
      throw new BadBlob("the content was shorter when it was read again; put it again");
    }
    const typed = type && offset === 0 ? { "content-type": type } : undefined;
    const attr = attributeList({ size, offset, start, ...typed });
    const parameters = { expect: this.version, attr };
    const call = { method: "POST", body, stores: true, key: await randomKey(), signal };
    try {
      await this.nodes.call(withParameters(`/events/blobs/${this.name}`, parameters), call);
    } catch (error) {
      if (error instanceof VersionConflict) {
        return this.catchUp();
      }
      if (error instanceof WeirError && error.status === 413 && body.length > 1) {
        this.partBytes = body.length >> 1;
        return;
      }
      throw error;
    }
    this.advance(body.length);
  }
}

/** @param {Nodes} nodes @param {Content} content @param {Options} options */
export async function putBlob(nodes, content, options) {
  checkOptions(options, "type onProgress signal");
  const first = new Pass(content, await newHash());
  const name = await first.finish(options.signal).finally(() => first.close());
  const upload = new Upload(nodes, content, first, name, options);
  try {
    await upload.catchUp();
    while (upload.pass.offset < upload.size || upload.version < upload.start) {
      await upload.sendPart();
    }
    if ((await upload.pass.finish(options.signal)) !== name) {
      throw new BadBlob("the content changed while it was stored; put it again");
    }
    return name;
  } finally {
    await upload.pass.close();
  }
}

/** @param {Nodes} nodes @param {string} name @param {Options} options */
export async function* getBlob(nodes, name, options) {
  checkOptions(options, "onProgress signal");
  if (!/^sha256-[0-9a-f]{64}$/.test(name)) {
    throw new TypeError("a blob's name is sha256- and 64 lower-case hexadecimal digits");
  }
  const { signal } = options;
  // The hash proves the content, so a node that has all of it need not ask the leader.
  const local = await findReadable(nodes, name, { signal });
  const { version, copy } = local.copy && local.copy.end === local.copy.size
    ? local
    : await findReadable(nodes, name, { linearizable: true, signal });
  if (!copy) {
    throw new NotFound(`there is no blob ${name}`);
  }
  if (copy.end !== copy.size) {
    throw new BadBlob(`${name} is incomplete (${copy.end} of ${copy.size} bytes); put it again`);
  }
  const hash = await newHash();
  let length = 0;
  for await (const part of download(nodes, name, copy.start, version, signal)) {
    const data = bytesFrom(part, copy.size, length);
    if (data.length === 0 && copy.size > 0) {
      continue;
    }
    hash.update(data);
    length += data.length;
    const isLast = length >= copy.size;
    if (isLast && `sha256-${hash.digest("hex")}` !== name) {
      break;
    }
    options.onProgress?.(length, copy.size);
    yield data;
    if (isLast) {
      return;
    }
  }
  throw new BadBlob(`${name} is damaged or partly removed; put it again`);
}
