// Lists one level of the namespace tree, with a bounded amount of work.
//
// The node lists names in the order of their bytes, so the names in a folder are adjacent. A
// subfolder's totals are added up from its first names; the rest of a large subfolder is skipped,
// and the node adds it up after the rows are shown.

import { getJson, getLines, withQuery } from "./api.js";
import { redraw } from "./dom.js";
import { Resource } from "./resource.js";

const PAGE_NAMES = 500;
const PAGES_PER_STEP = 10;
const ENTRIES_PER_STEP = 100;
const COUNTED_MAX = 1000000;
const LAST_LETTER = "\u{10ffff}";

/**
 * @typedef {object} Entry a namespace, or a folder with the totals of its namespaces
 * @property {string} path ends with a slash for a folder
 * @property {boolean} isFolder
 * @property {string[]} names the namespaces that were listed
 * @property {number} total the number of namespaces
 * @property {number} events
 * @property {number} bytes
 * @property {string} newest the timestamp of the newest event
 * @property {number} [version]
 * @property {boolean} isPartial some namespaces were not counted
 * @property {boolean} isCounting the node is yet to add up the other namespaces
 * @property {boolean} isUpperBound the node still counts some removed events
 */

/** @typedef {{entries: Entry[], after: string, isComplete: boolean}} Listing */

/**
 * Returns the entry of the folder `prefix` to which a name belongs, without any counts.
 * @param {string} prefix
 * @param {string} name
 * @returns {Entry}
 */
function entryOf(prefix, name) {
  // At the top, the leading slash of a name does not make a folder.
  const slash = name.indexOf("/", Math.max(prefix.length, 1));
  const path = slash < 0 ? name : name.slice(0, slash + 1);
  const flags = { isFolder: slash >= 0, isPartial: false, isCounting: false, isUpperBound: false };
  return { path, names: [], total: 0, events: 0, bytes: 0, newest: "", ...flags };
}

/**
 * @param {Entry} entry
 * @param {NamespaceRow} row
 */
function addRow(entry, row) {
  entry.names.push(row.namespace);
  entry.total += 1;
  entry.events += row.events;
  entry.bytes += row.bytes;
  entry.newest = row.last.timestamp > entry.newest ? row.last.timestamp : entry.newest;
  entry.version = entry.isFolder ? undefined : row.version;
  entry.isUpperBound ||= row.at_most === true;
}

/**
 * Lists more entries. It stops only between two entries, so `after` can continue the listing.
 * @param {string} prefix
 * @param {string} pattern
 * @param {string} start the name after which to begin
 * @param {AbortSignal} signal
 * @returns {Promise<Listing>}
 */
async function listEntries(prefix, pattern, start, signal) {
  /** @type {Entry[]} */
  const entries = [];
  let after = start;
  for (let page = 1; ; page++) {
    const query = { namespace: pattern, limit: PAGE_NAMES, after };
    /** @type {NamespaceRow[]} */
    const rows = await getLines(withQuery("namespaces", query), signal);
    for (const row of rows) {
      if (!row.namespace.startsWith(prefix)) {
        return { entries, after, isComplete: true };
      }
      const entry = entryOf(prefix, row.namespace);
      if (entry.path !== entries.at(-1)?.path) {
        if (entries.length >= ENTRIES_PER_STEP || page > PAGES_PER_STEP) {
          return { entries, after, isComplete: false };
        }
        entries.push(entry);
      }
      addRow(entries[entries.length - 1], row);
      after = row.namespace;
    }
    if (rows.length < PAGE_NAMES) {
      return { entries, after, isComplete: true };
    }
    const last = entries[entries.length - 1];
    if (last.names.length > PAGE_NAMES) {
      last.isPartial = last.isCounting = true;
      after = last.path + LAST_LETTER;
    }
  }
}

/**
 * Completes the totals of large folders, one at a time. After a failure they stay partial.
 * @param {Entry[]} entries
 * @param {string} pattern
 * @param {AbortSignal} signal
 */
async function countSkipped(entries, pattern, signal) {
  for (const entry of entries.filter(({ isCounting }) => isCounting)) {
    const limit = COUNTED_MAX - entry.total;
    const before = `${entry.path.slice(0, -1)}0`; // "0" comes directly after "/"
    const query = { namespace: pattern, after: entry.names.at(-1) ?? "", before, limit };
    /** @type {NamespaceTotal | undefined} */
    const rest = await getJson(withQuery("namespaces/total", query), signal).catch(() => {});
    if (signal.aborted) {
      return;
    }
    if (rest) {
      const newest = rest.last_timestamp ?? "";
      entry.total += rest.namespaces;
      entry.events += rest.events;
      entry.bytes += rest.bytes;
      entry.newest = newest > entry.newest ? newest : entry.newest;
      entry.isUpperBound ||= rest.at_most === true;
      entry.isPartial = rest.namespaces === limit;
    }
    entry.isCounting = false;
    redraw();
  }
}

/**
 * Loads the first entries of a folder. Each refresh of the result adds more entries.
 * @param {string} prefix ends with a slash, or is empty for the top of the tree
 * @param {string} pattern is empty for all namespaces
 */
export function openFolder(prefix, pattern) {
  // "." comes directly before "/", so this start includes a namespace that is named `prefix`.
  const start = prefix && `${prefix.slice(0, -1)}.${LAST_LETTER}`;
  /** @type {Listing} */
  let listing = { entries: [], after: start, isComplete: false };
  return new Resource(async (signal) => {
    const step = await listEntries(prefix, pattern, listing.after, signal);
    listing = { ...step, entries: [...listing.entries, ...step.entries] };
    countSkipped(listing.entries, pattern, signal);
    return listing;
  });
}
