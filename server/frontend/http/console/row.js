// An event as a row of the list. A search looks only at texts that the row can show.

import { h } from "./dom.js";
import { dateTime, preview, reveal } from "./format.js";

const DATA_LENGTH = 2000;
const TYPE_LENGTH = 200;
const SHOWN_LENGTH = 200;
const CONTEXT_LENGTH = 24;

/**
 * @typedef {object} Row
 * @property {string} id
 * @property {string} timestamp
 * @property {string} namespace
 * @property {string} number is empty for a plain event
 * @property {string} type
 * @property {string} data only its beginning
 */

/**
 * @param {StoredEvent} event
 * @returns {Row}
 */
export function rowOf(event) {
  const type = event.attributes?.type ?? event.attributes?.["ce-type"] ?? "";
  const typeText = typeof type === "string" ? type : JSON.stringify(type);
  return {
    id: event.id,
    timestamp: event.timestamp,
    namespace: reveal(event.namespace),
    number: String(event.number ?? ""),
    type: reveal(structuredClone(typeText.slice(0, TYPE_LENGTH))),
    data: reveal(preview(event, DATA_LENGTH)).replace(/\s+/g, " "),
  };
}

/**
 * Returns the expression that finds this text in any case, or nothing if the text is empty.
 * @param {string} text
 */
export function compileSearch(text) {
  const source = reveal(text).replace(/[$()*+.?[\\\]^{|}]/g, "\\$&").replace(/\s+/g, "\\s+");
  return text ? new RegExp(source, "iu") : undefined;
}

/**
 * @param {Row[]} rows
 * @param {RegExp | undefined} search
 */
export function matching(rows, search) {
  return rows.filter(({ namespace, number, type, data }) =>
    !search || [namespace, number, type, data].some((text) => search.test(text)));
}

/**
 * Marks the first match. Of the text around it, at most `context` characters stay on each side.
 * @param {string} text
 * @param {RegExp | undefined} search
 * @returns {Child[]}
 */
function marked(text, search, context = Infinity) {
  const match = search?.exec(text);
  if (!match) {
    return [text.slice(0, SHOWN_LENGTH)];
  }
  const before = [...text.slice(0, match.index)];
  const after = [...text.slice(match.index + match[0].length)];
  return [
    (before.length > context ? "…" : "") + before.slice(-context).join(""),
    h("mark", {}, match[0]),
    after.slice(0, context).join("") + (after.length > context ? "…" : ""),
  ];
}

export function drawHeadings() {
  return h("div.headings", {},
    h("span", {}, "Time"), h("span", {}, "Namespace"), h("span.number", {}, "Number"),
    h("span", {}, "Type"), h("span", {}, "Data"));
}

/**
 * @param {Row} row
 * @param {RegExp | undefined} search
 */
export function drawCells(row, search) {
  return [
    h("time", {}, dateTime(row.timestamp)),
    h("span.namespace", { title: row.namespace }, ...marked(row.namespace, search)),
    h("span.number", {}, ...marked(row.number, search)),
    h("span.type", { title: row.type }, ...marked(row.type, search)),
    h("span.data", {}, ...marked(row.data, search, CONTEXT_LENGTH)),
  ];
}
