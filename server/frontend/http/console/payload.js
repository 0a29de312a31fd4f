// Shows the data of an event as JSON, text or hex.

import { h, redraw } from "./dom.js";
import { bytes as size } from "./format.js";

const TEXT_LENGTH_MAX = 65536;
const JSON_PARTS_MAX = 8000;
const HEX_BYTES_MAX = 16384;
const HEX_BYTES_PER_LINE = 8;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;

/** @typedef {{parts: {kind?: string, text: string}[], isCut: boolean}} Shown */

/** @param {string} text */
function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Indents the original tokens. Parsing and printing the value would round long numbers.
 * @param {string} text valid JSON
 * @returns {Shown}
 */
function showJson(text) {
  /** @type {Shown["parts"]} */
  const parts = [];
  let depth = 0;
  const lineBreak = () => `\n${"  ".repeat(Math.min(depth, 40))}`;
  for (const [token] of text.matchAll(JSON_TOKEN)) {
    if (parts.length >= JSON_PARTS_MAX) {
      return { parts, isCut: true };
    }
    if (token === "{" || token === "[" || token === ",") {
      depth += token === "," ? 0 : 1;
      parts.push({ text: token + lineBreak() });
    } else if (token === "}" || token === "]") {
      depth -= 1;
      parts.push({ text: lineBreak() + token });
    } else if (token === ":") {
      parts[parts.length - 1].kind = "key";
      parts.push({ text: ": " });
    } else {
      parts.push({ kind: token.startsWith('"') ? "string" : "literal", text: token });
    }
  }
  return { parts, isCut: false };
}

/**
 * @param {Uint8Array} bytes
 * @returns {Shown}
 */
function showHex(bytes) {
  let text = "";
  for (let at = 0; at < Math.min(bytes.length, HEX_BYTES_MAX); at += HEX_BYTES_PER_LINE) {
    const line = [...bytes.subarray(at, at + HEX_BYTES_PER_LINE)];
    const digits = line.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const letters = String.fromCharCode(...line).replace(/[^ -~]/g, ".");
    const offset = at.toString(16).padStart(4, "0");
    text += `${offset}  ${digits.padEnd(3 * HEX_BYTES_PER_LINE)} ${letters}\n`;
  }
  return { parts: [{ text }], isCut: bytes.length > HEX_BYTES_MAX };
}

export class Payload {
  /** @type {Map<string, Shown>} */
  #shown = new Map();

  /** @param {StoredEvent | Timer} event */
  constructor({ data, data_base64: base64 = "" }) {
    this.bytes = data === undefined
      ? Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0))
      : new TextEncoder().encode(data);
    this.text = data ?? new TextDecoder().decode(this.bytes);
    const fitsJson = this.text.length <= TEXT_LENGTH_MAX && isJson(this.text);
    /** The best notation comes first. */
    this.notations = data === undefined ? ["Hex", "Text"]
      : fitsJson ? ["JSON", "Text", "Hex"] : ["Text", "Hex"];
    this.notation = this.notations[0];
  }

  /** @param {string} notation */
  show(notation) {
    const shown = this.#shown.get(notation) ?? this.#convert(notation);
    this.#shown.set(notation, shown);
    return shown;
  }

  /**
   * @param {string} notation
   * @returns {Shown}
   */
  #convert(notation) {
    if (notation === "Text") {
      const text = this.text.slice(0, TEXT_LENGTH_MAX);
      return { parts: [{ text }], isCut: text.length < this.text.length };
    }
    return notation === "JSON" ? showJson(this.text) : showHex(this.bytes);
  }

  /** @param {string} fileName for a download */
  draw(fileName) {
    const { notation } = this;
    const { parts, isCut } = this.show(notation);
    const choices = this.notations.map((name) => h("button", {
      name,
      "aria-pressed": String(name === notation),
      onclick: () => {
        this.notation = name;
        redraw();
      },
    }, name));
    return h("div", {},
      h("div.heading", {},
        h("h3", {}, "Data ", h("span.muted", {}, size(this.bytes.length))),
        h("div.choices", { role: "group", "aria-label": "Notation" }, ...choices)),
      h(`pre.payload.${notation.toLowerCase()}`, { tabindex: 0 },
        ...parts.map(({ kind, text }) => (kind ? h(`span.${kind}`, {}, text) : text))),
      isCut && h("p.muted", {}, "This is only the beginning. ",
        h("button.plain", { onclick: () => this.download(fileName) }, "Download all data")));
  }

  /** @param {string} name of the file */
  download(name) {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(new Blob([this.bytes], { type: "application/octet-stream" }));
    link.download = name;
    link.click();
    URL.revokeObjectURL(link.href);
  }
}
