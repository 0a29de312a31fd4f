// The namespaces as a tree, and the retention policies that apply to them.

import { getLines } from "./api.js";
import { addressOf, h, redraw } from "./dom.js";
import { openFolder } from "./folder.js";
import { UNKNOWN, ago, bytes, count, sentence } from "./format.js";
import { compileGlob, escapeGlob } from "./glob.js";
import { describeLimits, policiesCard } from "./policies.js";
import { Resource } from "./resource.js";
import { empty, loaded, patternField, table, tokenHint } from "./widgets.js";

const PAUSE_MS = 5000;

/** @typedef {import("./folder.js").Entry} Entry */
/** @typedef {Policy & {glob: RegExp}} CompiledPolicy */

/**
 * @param {number} depth
 * @param {...Child} content
 */
function indented(depth, ...content) {
  return h("div.branch", {}, ...Array.from({ length: depth }, () => h("span.indent")), ...content);
}

/** @implements {View} */
class NamespacesView {
  pattern = "";
  /**
   * The open folders by their path.
   * @type {Map<string, ReturnType<typeof openFolder>>}
   */
  folders = new Map();
  /** @type {Resource<CompiledPolicy[]>} */
  policies = new Resource(async (signal) => (await getLines("retention", signal)).map(
    (policy) => ({ ...policy, glob: compileGlob(policy.pattern, policy) })), PAUSE_MS);

  /** @param {URLSearchParams} parameters */
  navigate(parameters) {
    this.pattern = parameters.get("pattern") ?? "";
    this.folders.forEach((folder) => folder.close());
    this.folders = new Map([["", openFolder("", this.pattern)]]);
  }

  fields() {
    return { pattern: this.pattern };
  }

  close() {
    this.folders.forEach((folder) => folder.close());
    this.policies.close();
  }

  refresh() {
    for (const [path, folder] of this.folders) {
      folder.close();
      const fresh = openFolder(path, this.pattern);
      fresh.value = folder.value; // the old rows stay until the new rows arrive
      this.folders.set(path, fresh);
    }
    this.policies.refresh();
  }

  /** @param {string} path */
  toggle(path) {
    this.folders.get(path)?.close();
    if (!this.folders.delete(path)) {
      this.folders.set(path, openFolder(path, this.pattern));
    }
    redraw();
  }

  /** @param {Entry} entry */
  describeRetention({ names }) {
    const applied = this.policies.value?.filter(({ glob }) => names.some((n) => glob.test(n)));
    if (!applied?.length) {
      return h("span.muted", {}, applied ? "no policy" : UNKNOWN);
    }
    const isUniform = applied.every(({ glob }) => names.every((name) => glob.test(name)));
    return isUniform ? applied.map(describeLimits).join(", ") : "varies";
  }

  /**
   * @param {Entry} entry
   * @param {string} prefix
   */
  drawName({ path, isFolder, total, isPartial, isCounting }, prefix) {
    const name = path.slice(prefix.length) || path;
    if (!isFolder) {
      return [h("a.leaf", { href: addressOf("events", { pattern: escapeGlob(path) }) }, name)];
    }
    return [
      h("button.folder", {
        "aria-expanded": String(this.folders.has(path)),
        onclick: () => this.toggle(path),
      }, name),
      h("span.muted", { title: "Namespaces" },
        isCounting ? "counting…" : (isPartial ? "≥ " : "") + count(total)),
    ];
  }

  /**
   * Returns the table rows of an open folder and of its open subfolders.
   * @param {string} prefix
   * @param {number} depth
   * @returns {Child[][]}
   */
  rowsOf(prefix, depth) {
    const folder = this.folders.get(prefix);
    if (!folder) {
      return [];
    }
    const rows = (folder.value?.entries ?? []).flatMap((entry) => {
      const bound = entry.isPartial ? "≥ " : entry.isUpperBound ? "≤ " : "";
      const cells = [
        `${depth} ${entry.path}`,
        indented(depth, ...this.drawName(entry, prefix)),
        bound + count(entry.events),
        bound + bytes(entry.bytes),
        entry.version !== undefined && count(entry.version),
        entry.isPartial ? UNKNOWN : ago(entry.newest),
        this.describeRetention(entry),
      ];
      return [cells, ...(entry.isFolder ? this.rowsOf(entry.path, depth + 1) : [])];
    });
    const more = (/** @type {string} */ label) =>
      h("button.plain.leaf", { onclick: () => folder.refresh() }, label);
    const ending = folder.problem ? more(`${sentence(folder.problem.message)} Try again`)
      : folder.value ? !folder.value.isComplete && more("Show more")
        : h("span.muted.leaf", {}, "Loading…");
    return ending ? [...rows, [`after ${prefix}`, indented(depth, ending)]] : rows;
  }

  /** @param {import("./folder.js").Listing} top */
  drawTree(top) {
    if (top.entries.length === 0) {
      return this.pattern
        ? empty("No namespace matches this pattern", "* matches one part of a name, ** many parts.")
        : empty("No namespaces yet", "A namespace appears with its first event. ",
          h("a", { href: addressOf("events") }, "Produce an event"), ".", tokenHint());
    }
    const isPartial = [...this.folders.values()].some(
      (folder) => folder.value?.entries.some((entry) => entry.isPartial && !entry.isCounting));
    return h("div.tree.roomy", {},
      table([["Name", "fill"], ["Events", "number"], ["Size", "number"], ["Version", "number"],
        ["Last event", "number"], ["Retention", "number"]], this.rowsOf("", 0)),
      isPartial && h("p.note", {}, "≥ Not all namespaces of this folder are counted."));
  }

  draw() {
    const top = this.folders.get("");
    return [
      h("div.toolbar", {},
        h("h1", {}, "Namespaces"),
        patternField((pattern) => location.assign(addressOf("namespaces", { pattern }))),
        h("button", { onclick: () => this.refresh() }, "Refresh")),
      top && h("section.card", {}, loaded(top, "the namespaces", (list) => this.drawTree(list))),
      policiesCard(this.policies, () => this.refresh()),
    ];
  }
}

export function openView() {
  return new NamespacesView();
}
