// One event or timer in full. An open panel follows its removal, and an event's children.

import { getJson, getLines, request, withQuery } from "./api.js";
import { addressOf, h } from "./dom.js";
import { duration, exactTime, preview } from "./format.js";
import { escapeGlob } from "./glob.js";
import { Payload } from "./payload.js";
import { Resource } from "./resource.js";
import { empty, facts, loaded, tokenHint } from "./widgets.js";

const CHILDREN_MAX = 20;
const FILTER_LENGTH_MAX = 256;
const PAUSE_MS = 2000;

/**
 * Loads an event or a timer once, and then only checks that the node still has it.
 * @template {StoredEvent | Timer} T
 * @param {string} path
 * @param {(path: string, signal: AbortSignal) => Promise<T>} load
 */
export function watch(path, load) {
  /** @type {{event: T, payload: Payload} | undefined} */
  let known;
  return new Resource(async (signal) => {
    if (known) {
      // Only the answer to a GET says why it has failed.
      await request(path, { method: "HEAD", signal }).catch(() => getJson(path, signal));
      return known;
    }
    const event = await load(path, signal);
    return (known = { event, payload: new Payload(event) });
  }, PAUSE_MS);
}

/**
 * @param {string} title
 * @param {string} id
 * @param {string} back the address without the panel
 * @param {Child} content
 */
export function drawPanel(title, id, back, content) {
  return h("section.card.panel", { tabindex: -1, "data-key": id, "data-focus": id },
    h("header", {}, h("h2", {}, title), h("a", { id: "back", href: back }, "Close")), content);
}

/**
 * Draws the facts and the attributes.
 * @param {StoredEvent | Timer} event
 * @param {[string, Child][]} first the facts that only its kind has
 * @param {(id: string) => string} addressOfEvent
 * @param {(key: string, value: string) => Child} drawText draws an attribute's value
 */
export function drawFacts(event, first, addressOfEvent, drawText = (_, value) => value) {
  const attributes = Object.entries(event.attributes ?? {});
  return [
    facts([
      ...first,
      ["Id", event.id],
      ["Time to live", event.ttl_ms !== undefined && duration(event.ttl_ms)],
      ["Parent", event.parent && h("a", { href: addressOfEvent(event.parent) }, event.parent)],
    ]),
    attributes.length > 0 && h("div", {}, h("h3", {}, "Attributes"), facts(attributes.map(
      ([key, value]) =>
        [key, typeof value === "string" ? drawText(key, value) : JSON.stringify(value)]))),
  ];
}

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
    this.content = watch(`event/${encodeURIComponent(id)}`, getJson);
    const path = withQuery("events",
      { parent: id, from: id, limit: CHILDREN_MAX + 1, "on-gone": "continue" });
    /** @type {Resource<StoredEvent[]>} */
    this.children = new Resource((signal) => getLines(path, signal), PAUSE_MS);
  }

  close() {
    this.content.close();
    this.children.close();
  }

  /** @param {StoredEvent[]} children */
  drawChildren(children) {
    if (children.length === 0) {
      return h("p.muted", {}, "No event names this event as its parent.", tokenHint());
    }
    return h("div.children", {},
      ...children.slice(0, CHILDREN_MAX).map((child) =>
        h("a", { href: this.addressOf(child.id) },
          h("span.namespace", {}, child.namespace), h("span.data", {}, preview(child, 100)))),
      children.length > CHILDREN_MAX && h("p.muted", {},
        `These are the first ${CHILDREN_MAX}. GET /events?parent=${this.id} returns all.`));
  }

  /** @param {{event: StoredEvent, payload: Payload}} content */
  drawContent({ event, payload }) {
    const title = "Show only events with this attribute";
    return h("div.sections", {},
      ...drawFacts(event, [
        ["Namespace", h("a", {
          href: addressOf("events", { pattern: escapeGlob(event.namespace), at: event.id }),
          title: "Show this event among those of its namespace",
        }, event.namespace)],
        ["Time", exactTime(event.timestamp)],
        ["Number", event.number !== undefined && String(event.number)],
      ], this.addressOf, (key, value) => (key.includes("=") || value.length > FILTER_LENGTH_MAX
        ? value : h("a", { href: this.filteredBy(`${key}=${value}`), title }, value))),
      payload.draw(this.id),
      h("div", {}, h("h3", {}, "Children"),
        loaded(this.children, "the children", (children) => this.drawChildren(children))));
  }

  draw() {
    return drawPanel("Event", this.id, this.addressOf(""), this.content.problem?.status === 404
      ? empty("No such event to show", "It was removed, or has not reached this node.", tokenHint())
      : loaded(this.content, "this event", (content) => this.drawContent(content)));
  }
}
