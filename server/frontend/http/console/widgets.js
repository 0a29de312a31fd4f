// The building blocks that several views use.

import { storedToken } from "./api.js";
import { askForToken } from "./dialogs.js";
import { h } from "./dom.js";
import { conceal, sentence } from "./format.js";

/**
 * @param {string} title
 * @param {Child} aside is shown opposite the title
 * @param {...Child} content
 */
export function card(title, aside, ...content) {
  return h("section.card", {}, h("header", {}, h("h2", {}, title), aside), ...content);
}

/**
 * @param {Tone} tone
 * @param {string} text
 */
export function badge(tone, text) {
  return h(`span.badge.${tone}`, {}, text);
}

/**
 * @param {string} label
 * @param {string} value
 * @param {string} note
 */
export function stat(label, value, note) {
  return h("div.stat", {},
    h("span.label", {}, label), h("strong", {}, value), h("span.muted", {}, note));
}

/**
 * Lists labels with their values, and leaves out absent values.
 * @param {[string, Child][]} pairs
 */
export function facts(pairs) {
  return h("dl.facts", {}, ...pairs.filter(([, value]) => value || value === "").flatMap(
    ([label, value]) => [h("dt", {}, label), h("dd", {}, value)]));
}

/**
 * @param {[string, string][]} columns the title and the classes of each column
 * @param {Child[][]} rows each begins with a key that identifies it, and then has its cells
 */
export function table(columns, rows) {
  const titles = columns.map(([title, kind]) => h(`th.${kind}`, { scope: "col" }, title));
  return h("table", {},
    h("thead", {}, h("tr", {}, ...titles)),
    h("tbody", {}, ...rows.map(([key, ...cells]) => h("tr", { "data-key": String(key) },
      ...columns.map(([title, kind], index) =>
        h(`td.${kind}`, { "data-title": title }, cells[index]))))));
}

/** @param {...[string, string, string | false]} links the id, the label and the address of each */
export function pager(...links) {
  return h("div.pager", { role: "navigation", "aria-label": "Pages" },
    ...links.map(([id, label, href]) => h("a", { id, href }, label)));
}

/**
 * @param {string} name of the row
 * @param {() => void} edit
 * @param {() => void} remove
 */
export function rowActions(name, edit, remove) {
  return h("div.actions", {},
    h("button.plain", { onclick: edit, "aria-label": `Edit ${name}` }, "Edit"),
    h("button.plain.danger", { onclick: remove, "aria-label": `Delete ${name}` }, "Delete"));
}

/**
 * Explains why there is nothing to show, and what to do about it.
 * @param {string} title
 * @param {...Child} advice
 */
export function empty(title, ...advice) {
  return h("div.empty", {}, h("strong", {}, title), h("p", {}, ...advice));
}

/** Explains that a list may be incomplete, and so does not claim that nothing exists. */
export function tokenHint(rule = "A token sees only the events that it may read.") {
  return storedToken() && ` ${rule}`;
}

/** @param {string} text */
export function command(text) {
  return h("code.command", {}, text);
}

export function loading() {
  return h("div.empty.loading", {}, "Loading…");
}

/**
 * @param {import("./api.js").Problem} problem
 * @param {string} subject names the data that is missing, such as "the metrics"
 */
export function failure(problem, subject, right = "read") {
  if (problem.needsToken) {
    return empty(`You need a token that may ${right} ${subject}`, sentence(problem.message),
      h("button", { onclick: askForToken }, "Enter a token"));
  }
  return empty(`Could not load ${subject}`, sentence(problem.message),
    problem.status === 0 && " Check that it is running, or open another node's console.");
}

/**
 * Draws the value of a resource, or the reason why there is no value.
 * @template T
 * @param {import("./resource.js").Resource<T>} resource
 * @param {string} subject
 * @param {(value: T) => Child} draw
 */
export function loaded({ value, problem }, subject, draw, right = "read") {
  // While the node is unreachable, old data stays under the page's warning.
  if (problem && (value === undefined || problem.status !== 0)) {
    return failure(problem, subject, right);
  }
  return value === undefined ? loading() : draw(value);
}

/**
 * A field that applies on Enter, or when it is emptied.
 * @param {string} name
 * @param {string} label
 * @param {string} placeholder
 * @param {(text: string) => string | void} apply may return why it refuses the text
 */
export function field(name, label, placeholder, apply) {
  /** @param {SubmitEvent & {target: HTMLFormElement}} event */
  const onsubmit = (event) => {
    event.preventDefault();
    const input = /** @type {HTMLInputElement} */ (event.target.elements[0]);
    input.setCustomValidity(apply(input.value.trim()) ?? "");
    input.reportValidity();
  };
  return h("form.field", { onsubmit, novalidate: true }, h("input", {
    name,
    type: "search",
    placeholder,
    "aria-label": label,
    autocapitalize: "off",
    autocomplete: "off",
    spellcheck: "false",
    oninput: (event) => {
      event.target.setCustomValidity("");
      if (event.target.value === "") {
        apply("");
      }
    },
  }));
}

/** @param {(pattern: string) => void} apply */
export function patternField(apply) {
  return field("pattern", "Namespace pattern", "Pattern, such as /orders/**",
    (text) => apply(conceal(text)));
}
