// An event that was read. Its data is converted only when the caller asks for it.

import { bytesOfBase64, bytesOfText, textOfBytes } from "./bytes.js";

/**
 * A node sends names and values that are not UTF-8 as base64.
 * @param {string | {base64: string}} value
 */
const textOf = (value) =>
  typeof value === "string" ? value : textOfBytes(bytesOfBase64(value.base64));

export class WeirEvent {
  #line;
  /** @type {import("../index.js").Bytes | undefined} */
  #bytes;

  /** @param {any} line The event, in the JSON format of the HTTP interface. */
  constructor(line) {
    this.#line = line;
    /** @type {string} */
    this.id = line.id;
    this.namespace = textOf(line.namespace);
    /** @type {string | undefined} */
    this.parent = line.parent ?? undefined;
    /** @type {number | undefined} */
    this.number = line.number;
    /** @type {string | undefined} */
    this.cursor = line.cursor;
    /** @type {Record<string, string | string[]>} */
    this.attributes = { ...line.attributes };
    for (const key in line.attributes) {
      const value = line.attributes[key];
      this.attributes[key] = Array.isArray(value) ? value.map(textOf) : textOf(value);
    }
  }

  get timestamp() {
    return new Date(this.#line.timestamp);
  }

  get type() {
    const { type } = this.attributes;
    return typeof type === "string" ? type : undefined;
  }

  get data() {
    const { data, data_base64: base64 } = this.#line;
    this.#bytes ??= base64 === undefined ? bytesOfText(data ?? "") : bytesOfBase64(base64);
    return this.#bytes;
  }

  /** @returns {string} */
  get text() {
    return this.#line.data ?? textOfBytes(this.data);
  }

  json() {
    return JSON.parse(this.text);
  }

  /** JSON.stringify and Node's console.log would otherwise leave the data out. */
  toJSON() {
    return this.#line;
  }

  [Symbol.for("nodejs.util.inspect.custom")]() {
    return this.#line;
  }
}
