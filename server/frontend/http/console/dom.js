// Builds elements and updates the page. Strings always become text nodes, never markup, and
// their invisible characters are written out.
//
// A view describes its whole content on each redraw. `patch` then changes only the differences,
// so that focus, selection, scroll position and typed text survive.

import { pairsOf } from "./api.js";
import { reveal } from "./format.js";

const SVG_TAGS = new Set(["svg", "g", "path", "line", "circle", "rect", "text"]);
const HANDLERS = /** @type {const} */ (
  ["onclick", "oninput", "onsubmit", "onfocus", "onpointerdown", "onpointermove", "onpointerleave"]
);

/** @typedef {string | number | boolean | undefined | ((event: any) => void)} Attribute */

/**
 * Makes an element. Attributes that are false or undefined are left out.
 * @param {string} selector a tag with optional classes, such as "td.number"
 * @param {Record<string, Attribute>} [attributes]
 * @param {...Child} children
 * @returns {Element}
 */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  element.classList.add(...classes.filter(Boolean));
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") {
      Object.assign(element, { [name]: value });
    } else if (value !== false && value !== undefined) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }
  element.append(...children.map(toNode));
  return element;
}

/**
 * An absent child becomes an empty text node, so that its siblings keep their places.
 * @param {Child} child
 */
function toNode(child) {
  return child instanceof Node ? child : document.createTextNode(reveal(child || ""));
}

/** @param {Node | undefined} node */
function keyOf(node) {
  const key = node instanceof Element &&
    (node.id || node.getAttribute("data-key") || node.getAttribute("href"));
  return key || "";
}

/**
 * Makes the children of `parent` equal to `children`. An element with an id, a `data-key` or an
 * address is found by that wherever it has moved, and other nodes by their position.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function patch(parent, children) {
  const present = [...parent.childNodes];
  const keyed = new Map(present.map((node) => [keyOf(node), node]));
  const nodes = children.map(toNode).map((wanted, index) => {
    const key = keyOf(wanted);
    const node = key ? keyed.get(key) : present[index];
    keyed.delete(key);
    if (node?.nodeName !== wanted.nodeName || keyOf(node) !== key) {
      return wanted;
    }
    if (node instanceof Element && wanted instanceof Element) {
      patchAttributes(node, wanted);
      patch(node, [...wanted.childNodes]);
    } else if (node.nodeValue !== wanted.nodeValue) {
      node.nodeValue = wanted.nodeValue;
    }
    return node;
  });
  const kept = new Set(nodes);
  present.filter((node) => !kept.has(node)).forEach((node) => node.remove());
  let next = parent.firstChild;
  for (const node of nodes) {
    // Moving a node would take its focus away, so the others move around it.
    if (node === next || node.contains(document.activeElement)) {
      next = node.nextSibling;
    } else {
      parent.insertBefore(node, next);
    }
  }
}

/**
 * @param {Element} element
 * @param {Element} wanted
 */
function patchAttributes(element, wanted) {
  for (const name of element.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) {
      element.removeAttribute(name);
    }
  }
  for (const { name, value } of wanted.attributes) {
    if (element.getAttribute(name) !== value) {
      element.setAttribute(name, value);
    }
  }
  for (const name of HANDLERS) {
    Reflect.set(element, name, Reflect.get(wanted, name));
  }
}

/**
 * Returns an element that index.html contains.
 * @param {string} id
 */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** Asks main.js to draw the page again before the next frame. */
export function redraw() {
  dispatchEvent(new Event("redraw"));
}

/**
 * Returns the address of a view. Empty parameters are left out.
 * @param {string} view
 * @param {Query} [parameters]
 */
export function addressOf(view, parameters = {}) {
  const query = new URLSearchParams(pairsOf(parameters));
  return `#${view}${String(query) ? "?" : ""}${query}`;
}
