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

/**
 * Makes the children of `parent` equal to `children`. An element with another id is replaced.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function patch(parent, children) {
  const present = [...parent.childNodes];
  children.map(toNode).forEach((wanted, index) => {
    const node = present[index];
    if (!node) {
      parent.append(wanted);
    } else if (node instanceof Text && wanted instanceof Text) {
      if (node.data !== wanted.data) {
        node.data = wanted.data;
      }
    } else if (node instanceof Element && wanted instanceof Element &&
               node.tagName === wanted.tagName && node.id === wanted.id) {
      patchAttributes(node, wanted);
      patch(node, [...wanted.childNodes]);
    } else {
      node.replaceWith(wanted);
    }
  });
  present.slice(children.length).forEach((node) => node.remove());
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
