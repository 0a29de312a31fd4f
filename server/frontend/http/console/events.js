// The live tail with its pattern, search and pause, beside the event that is selected.

import { askForEvent } from "./dialogs.js";
import { addressOf, h, redraw } from "./dom.js";
import { EventPanel } from "./event_panel.js";
import { clock, count, counted } from "./format.js";
import { Tail } from "./tail.js";
import { badge, command, empty, failure, loading, patternField } from "./widgets.js";

const SHOWN_MAX = 100;
const SHOWN_LENGTH = 200;

/** @typedef {import("./tail.js").Row} Row */

/** @implements {View} */
class EventsView {
  pattern = "";
  search = "";
  /** @type {Tail | undefined} */
  tail;
  /** @type {EventPanel | undefined} */
  panel;
  /**
   * The state of the tail when it was paused.
   * @type {{rows: Row[], received: number} | undefined}
   */
  paused;

  /** @param {URLSearchParams} parameters */
  navigate(parameters) {
    const id = parameters.get("id") ?? "";
    this.pattern = parameters.get("pattern") ?? "";
    if (this.tail?.pattern !== this.pattern) {
      this.tail?.close();
      this.tail = new Tail(this.pattern);
      this.paused = undefined;
    }
    if (this.panel?.id !== id) {
      this.panel?.close();
      this.panel = id ? new EventPanel(id, (other) => this.addressOf(other)) : undefined;
    }
  }

  close() {
    this.tail?.close();
    this.panel?.close();
  }

  /** @param {string} id is empty for the tail alone */
  addressOf(id) {
    return addressOf("events", { pattern: this.pattern, id });
  }

  /** @param {Tail} tail */
  drawToolbar(tail) {
    const togglePause = () => {
      this.paused = this.paused ? undefined : { rows: [...tail.rows], received: tail.received };
      redraw();
    };
    const produce = () => askForEvent((id) => location.assign(this.addressOf(id)));
    return h("div.toolbar", {},
      h("h1", {}, "Events"),
      patternField(this.pattern, (pattern) => location.assign(addressOf("events", { pattern }))),
      h("input.field", {
        name: "search",
        type: "search",
        placeholder: "Search recent events",
        "aria-label": "Search recent events",
        oninput: (event) => {
          this.search = event.target.value.toLowerCase();
          redraw();
        },
      }),
      h("button", { id: "pause", onclick: togglePause }, this.paused ? "Resume" : "Pause"),
      h("button.primary", { id: "produce", onclick: produce }, "Produce…"));
  }

  /**
   * @param {Tail} tail
   * @param {Row[]} rows the newest first
   */
  drawRows(tail, rows) {
    // Touching or focusing a row pauses the tail with the rows on the screen, so that the row does
    // not move away.
    const drawn = { rows: [...(this.paused ?? tail).rows], received: tail.received };
    const pause = () => {
      this.paused ??= drawn;
      redraw();
    };
    return h("div.rows", { onpointerdown: pause }, ...rows.map((row) => h("a.row", {
      href: this.addressOf(row.id),
      "aria-current": row.id === this.panel?.id && "true",
      onfocus: pause,
    },
    h("time", {}, clock(row.timestamp)),
    h("span.namespace", {}, row.namespace),
    h("span.data", {}, row.text.slice(0, SHOWN_LENGTH)))));
  }

  /** @param {Tail} tail */
  drawWithoutRows(tail) {
    if (tail.problem) {
      return failure(tail.problem, "these events");
    }
    if (!tail.isLive) {
      return loading();
    }
    if (this.search) {
      return empty("No recent event contains this text",
        "New events that contain it appear here. To search all events, use",
        command("weir consume --output json | grep TEXT"));
    }
    return this.pattern
      ? empty("No event matches this pattern yet", "* matches one part of a name, ** many parts.")
      : empty("No events yet", "Press Produce, or run",
        command(`curl ${new URL("events/hello", location.href)} -d world`));
  }

  /** @param {Tail} tail */
  drawTail(tail) {
    const { rows, received } = this.paused ?? tail;
    const matches = this.search ? rows.filter((row) => row.searched.includes(this.search)) : rows;
    const shown = matches.slice(-SHOWN_MAX).reverse();
    const isRefused = tail.problem?.isTemporary === false;
    const state = this.paused ? badge("warn", `Paused · ${count(tail.received - received)} new`)
      : tail.isLive ? badge("good", "Live") : badge("quiet", isRefused ? "Stopped" : "Connecting");
    const summary = this.search
      ? `Found in ${count(matches.length)} of the last ${counted(rows.length, "event")}`
      : shown.length > 0 && `The newest ${counted(shown.length, "event")}`;
    return h("section.card.tail", { "aria-label": "Live tail" },
      h("header", {}, state, h("span.muted", {}, summary)),
      tail.gone && h("p.note", {}, `Events of ${tail.gone} were removed before they were read.`),
      shown.length > 0 && !isRefused ? this.drawRows(tail, shown) : this.drawWithoutRows(tail));
  }

  draw() {
    return this.tail ? [
      this.drawToolbar(this.tail),
      h(this.panel ? "div.split" : "div", {}, this.drawTail(this.tail), this.panel?.draw()),
    ] : [];
  }
}

export function openView() {
  return new EventsView();
}
