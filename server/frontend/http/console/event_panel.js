// One event in full, with its parent and its children.

import { getJson, getLines, withQuery } from "./api.js";
import { addressOf, h } from "./dom.js";
import { duration, preview } from "./format.js";
import { escapeGlob } from "./glob.js";
import { Payload } from "./payload.js";
import { Resource } from "./resource.js";
import { facts, loaded } from "./widgets.js";

const CHILDREN_MAX = 20;
const FILTER_LENGTH_MAX = 256;

export class EventPanel {
  /**
   * @param {string} id
   * @param {(id: string) => string} addressOf returns the address of an event, or of the list
   * @param {(attribute: string) => string} filteredBy returns the address of a filter KEY=VALUE
   */
  constructor(id, addressOf, filteredBy) {
    this.id = id;
    this.addressOf = addressOf;
    this.filteredBy = filteredBy;
    this.content = new Resource(async (signal) => {
      /** @type {StoredEvent} */
      const event = await getJson(`event/${encodeURIComponent(id)}`, signal);
      return { event, payload: new Payload(event) };
    });
    const query = { parent: id, from: id, limit: CHILDREN_MAX + 1, "on-gone": "continue" };
    /** @type {Resource<StoredEvent[]>} */
    this.children = new Resource((signal) => getLines(withQuery("events", query), signal));
  }

  close() {
    this.content.close();
    this.children.close();
  }

  /** @param {StoredEvent[]} children */
  drawChildren(children) {
    if (children.length === 0) {
      return h("p.muted", {}, "No event names this event as its parent.");
    }
    return h("div.children", {},
      ...children.slice(0, CHILDREN_MAX).map((child) =>
        h("a", { href: this.addressOf(child.id) },
          h("span.namespace", {}, child.namespace), h("span.data", {}, preview(child, 100)))),
      children.length > CHILDREN_MAX && h("p.muted", {},
        `These are the first ${CHILDREN_MAX}. GET /events?parent=${this.id} returns all.`));
  }

  /**
   * @param {string} key
   * @param {unknown} value
   */
  drawAttribute(key, value) {
    if (typeof value !== "string") {
      return JSON.stringify(value);
    }
    const title = "Show only events with this attribute";
    return key.includes("=") || value.length > FILTER_LENGTH_MAX
      ? value : h("a", { href: this.filteredBy(`${key}=${value}`), title }, value);
  }

  /** @param {{event: StoredEvent, payload: Payload}} content */
  drawContent({ event, payload }) {
    const attributes = Object.entries(event.attributes ?? {});
    return h("div.sections", {},
      facts([
        ["Namespace", h("a", {
          href: addressOf("events", { pattern: escapeGlob(event.namespace), at: event.id }),
          title: "Show this event among those of its namespace",
        }, event.namespace)],
        ["Id", event.id],
        ["Time", event.timestamp],
        ["Number", event.number !== undefined && String(event.number)],
        ["Time to live", event.ttl_ms !== undefined && duration(event.ttl_ms)],
        ["Parent", event.parent && h("a", { href: this.addressOf(event.parent) }, event.parent)],
      ]),
      attributes.length > 0 && h("div", {}, h("h3", {}, "Attributes"), facts(attributes.map(
        ([key, value]) => [key, this.drawAttribute(key, value)]))),
      payload.draw(this.id),
      h("div", {}, h("h3", {}, "Children"),
        loaded(this.children, "the children", (children) => this.drawChildren(children))));
  }

  draw() {
    return h("section.card.panel", { id: "event", tabindex: -1, "data-focus": this.id },
      h("header", {},
        h("h2", {}, "Event"), h("a", { id: "back", href: this.addressOf("") }, "Close")),
      loaded(this.content, "this event", (content) => this.drawContent(content)));
  }
}
