// The events of a selection, as a live tail or a page of history, beside the event that is open.
//
// The address holds the whole view: `pattern`, `attr` and `any` select, `search` narrows, and `id`
// is the open event. One of `before`, `from` and `at` names a page; otherwise the view is live.

import { Problem, withQuery } from "./api.js";
import { askForEvent } from "./dialogs.js";
import { addressOf, h, redraw } from "./dom.js";
import { EventPanel } from "./event_panel.js";
import { count, counted, dateTime } from "./format.js";
import { isExact } from "./glob.js";
import { History, PAGE_ROWS } from "./history.js";
import { findConflict, groupByKey, trimMatch } from "./matches.js";
import { PLACE_FORMS, parsePlace, successorOf } from "./place.js";
import { Resource } from "./resource.js";
import { compileSearch, drawCells, drawHeadings, matching } from "./row.js";
import { FIRST_EVENTS, Tail } from "./tail.js";
import {
  badge, command, empty, failure, field, loading, pager, patternField, tokenHint,
} from "./widgets.js";

const PAGE_TIMEOUT_MS = 300000; // the node may have to read the whole log
const LIVE = { before: "", from: "", at: "" };
const NEEDS_NAMESPACE = "Numbers count within a namespace: enter its name as the pattern first.";

/** @typedef {import("./row.js").Row} Row */
/** @typedef {import("./history.js").Page} Page */
/** @typedef {ReturnType<typeof stateOf>} State */

/** @param {URLSearchParams} parameters */
function stateOf(parameters) {
  const [pattern, search, before, from, at, id] =
    ["pattern", "search", "before", "from", "at", "id"].map((key) => parameters.get(key) ?? "");
  const [attr, any] = ["attr", "any"].map((key) => parameters.getAll(key));
  return { pattern, attr, any, search, before, from, at, id };
}

/**
 * @param {string} source
 * @param {State} state
 * @param {AbortSignal} signal
 */
async function loadPage(source, { pattern, search, before, from, at }, signal) {
  const reader = new History(source, compileSearch(search), signal);
  if (!at) {
    return before ? reader.before(before) : reader.from(from);
  }
  const place = parsePlace(at);
  if (!place || (place.kind === "number" && !isExact(pattern))) {
    throw new Problem(400, place ? NEEDS_NAMESPACE : PLACE_FORMS);
  }
  return reader.around(place);
}

/**
 * Says why a jump has not arrived exactly at its place.
 * @param {string} at
 * @param {Row | undefined} target
 */
function describeMiss(at, target) {
  const place = parsePlace(at);
  if (!place) {
    return "";
  }
  const name = place.kind === "time" ? dateTime(place.text) : `${place.kind} ${place.text}`;
  if (!target) {
    return `This list has no event at or after ${name}. These are the newest events.`;
  }
  return place.kind === "time" || target[place.kind] === place.text
    ? "" : `This list has no event with ${name}. The next event is marked.`;
}

/**
 * Returns the bound of the page below the tail's rows, or nothing if they are all that there is.
 * The tail is in the order of arrival, so the lowest id on the screen could skip events.
 * @param {Row[]} rows
 * @param {Row[]} hidden the matches that the screen has no room for
 */
function olderThanTail(rows, hidden) {
  if (hidden.length > 0) {
    return successorOf(hidden.reduce((highest, { id }) => (id > highest ? id : highest), ""));
  }
  return rows.length >= FIRST_EVENTS ? rows[0].id : "";
}

/** @implements {View} */
class EventsView {
  state = stateOf(new URLSearchParams());
  /** @type {RegExp | undefined} */
  search;
  /** Identifies the events of `tail` or `page`. Only one of the two is open. */
  listKey = "";
  /** @type {Tail | undefined} */
  tail;
  /** @type {Resource<Page> | undefined} */
  page;
  /** @type {EventPanel | undefined} */
  panel;
  /**
   * The state of the tail when it was paused.
   * @type {{rows: Row[], received: number, gaps: number} | undefined}
   */
  paused;
  /** The event that has just been closed. Its row gets the focus, and so comes into view. */
  closedId = "";

  /** @param {URLSearchParams} parameters */
  navigate(parameters) {
    this.show(stateOf(parameters));
  }

  /** @param {State} state */
  show(state) {
    const { pattern, attr, any, search, before, from, at, id } = (this.state = state);
    const source = withQuery("events",
      { namespace: pattern, attr, "attr-any": any, "on-gone": "continue" });
    const isLive = !before && !from && !at;
    const listKey = isLive ? source : this.addressWith({ id: "" });
    this.search = compileSearch(search);
    if (listKey !== this.listKey) {
      this.tail?.close();
      this.page?.close();
      this.listKey = listKey;
      this.paused = undefined;
      this.tail = isLive ? new Tail(source) : undefined;
      this.page = isLive ? undefined
        : new Resource((signal) => loadPage(source, state, signal), 0, PAGE_TIMEOUT_MS);
      scrollTo(0, 0);
    }
    if (this.panel?.id !== id) {
      this.closedId = id || (this.tail && !this.paused) ? "" : this.panel?.id ?? "";
      this.panel?.close();
      this.panel = id ? new EventPanel(id, (other) => this.addressWith({ id: other }),
        (attribute) => this.addressWith({ ...this.adding("attr", attribute), id: "" })) : undefined;
    }
  }

  fields() {
    const { pattern, search, at } = this.state;
    const place = parsePlace(at);
    const shownAt = place?.kind === "time" ? dateTime(place.text) : at;
    return { pattern, attr: "", any: "", search, at: shownAt };
  }

  close() {
    this.tail?.close();
    this.page?.close();
    this.panel?.close();
  }

  /** @param {Partial<State>} changes */
  addressWith(changes) {
    return addressOf("events", { ...this.state, ...changes });
  }

  /** @param {Partial<State>} changes */
  go(changes) {
    location.assign(this.addressWith({ id: "", ...changes }));
  }

  /**
   * @param {"attr" | "any"} list
   * @param {...string} matches
   */
  adding(list, ...matches) {
    return { [list]: [...new Set([...this.state[list], ...matches])] };
  }

  /**
   * @param {"attr" | "any"} list
   * @param {...string} matches
   */
  removing(list, ...matches) {
    return { [list]: this.state[list].filter((match) => !matches.includes(match)) };
  }

  /** @param {string} pattern */
  setPattern(pattern) {
    const isAtNumber = parsePlace(this.state.at)?.kind === "number";
    this.go(isAtNumber && !isExact(pattern) ? { pattern, at: "" } : { pattern });
  }

  /**
   * @param {"attr" | "any"} list
   * @param {string} text
   */
  addAttribute(list, text) {
    if (text.indexOf("=") > 0) {
      this.go(this.adding(list, trimMatch(text)));
    } else if (text) {
      return "Write it as KEY=VALUE, such as type=placed.";
    }
    return "";
  }

  /** @param {string} text */
  jump(text) {
    const place = parsePlace(text);
    if (!place) {
      return text && PLACE_FORMS;
    }
    if (place.kind === "number" && !isExact(this.state.pattern)) {
      return NEEDS_NAMESPACE;
    }
    this.go({ ...LIVE, at: place.text });
    return "";
  }

  /**
   * Typing changes the address, but adds no entry to the browser's history.
   * @param {string} search
   */
  setSearch(search) {
    this.show({ ...this.state, search });
    redraw();
    history.replaceState(null, "", this.addressWith({}));
  }

  drawToolbar() {
    const { tail } = this;
    const togglePause = () => {
      this.paused = this.paused || !tail ? undefined : { ...tail, rows: [...tail.rows] };
      redraw();
    };
    const produce = () => askForEvent("", (id) => this.addressWith({ id }));
    return h("div.toolbar", {},
      h("h1", {}, "Events"),
      tail && h("button", { id: "pause", onclick: togglePause }, this.paused ? "Resume" : "Pause"),
      h("button.primary", { id: "produce", onclick: produce }, "Produce…"));
  }

  drawFilters() {
    return h("div.filters", {},
      patternField((pattern) => this.setPattern(pattern)),
      field("attr", "Filter by attribute", "Attribute: key=value",
        (text) => this.addAttribute("attr", text)),
      field("any", "Filter by one of several values", "Any of: key=value",
        (text) => this.addAttribute("any", text)),
      field("at", "Go to a time, a number or an id", "Go to time, number, id",
        (text) => this.jump(text)),
      h("div.field", {}, h("input", {
        name: "search",
        type: "search",
        placeholder: "Search",
        "aria-label": "Search the namespace, number, type and data",
        autocomplete: "off",
        oninput: (event) => this.setSearch(event.target.value.trim()),
      })));
  }

  drawAttributes() {
    const { attr, any } = this.state;
    /** @type {(list: "attr" | "any", match: string) => Element} */
    const chip = (list, match) => h("a.chip", {
      href: this.addressWith(this.removing(list, match)),
      title: "Remove this filter",
    }, h("bdi", {}, match), " ×");
    return attr.length + any.length > 0 && h("div.filters", {},
      ...attr.map((match) => chip("attr", match)),
      ...groupByKey(any).flatMap((matches) =>
        [h("span.muted", {}, "any of"), ...matches.map((match) => chip("any", match))]));
  }

  drawConflict() {
    const conflict = findConflict(this.state.attr);
    return conflict && h("p.banner.warn", {}, `${conflict.text} `, h("a", {
      href: this.addressWith({
        ...this.removing("attr", ...conflict.matches), ...this.adding("any", ...conflict.matches),
      }),
    }, "Match any of them"));
  }

  /**
   * @param {Row[]} rows the oldest first
   * @param {{targetId?: string, onTouch?: () => void}} options
   */
  drawRows(rows, { targetId, onTouch }) {
    const links = rows.map((row) => h(row.id === targetId ? "a.row.target" : "a.row", {
      href: this.addressWith({ id: row.id }),
      "aria-current": row.id === this.panel?.id && "true",
      "data-scroll": row.id === targetId && this.listKey,
      "data-focus": row.id === this.closedId && "closed",
      onfocus: onTouch,
    }, ...drawCells(row, this.search)));
    return h("div.rows", { onpointerdown: onTouch }, drawHeadings(), ...links.reverse());
  }

  /** @param {{older: string, newer: string}} bounds */
  drawPager({ older, newer }) {
    /** @param {Partial<State>} page */
    const at = (page) => this.addressWith({ ...LIVE, ...page, id: "" });
    return pager(
      ["live", "« Live", !this.tail && at({})],
      ["newer", "‹ Newer", newer !== "" && at({ from: newer })],
      ["older", "Older ›", older !== "" && at({ before: older })],
      ["oldest", "Oldest »", older !== "" && at({ from: "beginning" })]);
  }

  /** @param {boolean} hasOthers whether other pages may have events */
  drawWithoutRows(hasOthers) {
    const { pattern, attr, any, search } = this.state;
    if (search) {
      return empty(`No ${this.tail ? "recent event" : "event of this page"} contains this text`,
        "The search looks at the namespace, number, type and data. ",
        hasOthers && `Press ${this.tail ? "Older" : "Older or Newer"} to search further.`);
    }
    if (hasOthers) {
      return empty("This page has no events", "Turn the page, or return to the live events.");
    }
    if (attr.length + any.length > 0) {
      return empty("No event has these attributes yet", "Keys and values must match exactly.",
        tokenHint());
    }
    return pattern
      ? empty("No event matches this pattern yet", "* matches one part of a name, ** many parts.")
      : empty("No events yet", tokenHint(), " Press Produce, or run",
        command(`curl ${new URL("events/hello", location.href)} -d world`));
  }

  /** @param {Tail} tail */
  describeTail(tail) {
    const { rows, received, gaps } = this.paused ?? tail;
    const matches = matching(rows, this.search);
    const shown = matches.slice(-PAGE_ROWS);
    const older = olderThanTail(rows, matches.slice(0, -PAGE_ROWS));
    const isRefused = tail.problem?.isTemporary === false;
    // Touching or focusing a row pauses the tail with the rows on the screen, so that the row does
    // not move away.
    const drawn = { rows: [...rows], received, gaps };
    const news = (tail.gaps > gaps ? "≥ " : "") + count(tail.received - received);
    const onTouch = () => {
      this.paused ??= drawn;
      redraw();
    };
    return {
      state: this.paused ? badge("warn", `Paused · ${news} new`)
        : tail.isLive ? badge("good", "Live")
          : badge("quiet", isRefused ? "Stopped" : "Connecting"),
      summary: this.search
        ? `Found in ${count(matches.length)} of the last ${counted(rows.length, "event")}`
        : shown.length > 0 && `The newest ${counted(shown.length, "event")}`,
      note: tail.gone && `Events of ${tail.gone} were removed before they were read.`,
      content: shown.length > 0 && !isRefused ? this.drawRows(shown, { onTouch })
        : tail.problem ? failure(tail.problem, "these events")
          : tail.isLive ? this.drawWithoutRows(older !== "") : loading(),
      bounds: { older, newer: "" },
    };
  }

  /** @param {Resource<Page>} resource */
  describePage(resource) {
    const { value: page, problem } = resource;
    const state = badge("quiet", "History");
    if (!page) {
      const retry = problem?.isTemporary &&
        h("button.plain", { onclick: () => resource.refresh() }, "Try again");
      const content = problem ? failure(problem, "these events") : loading();
      return { state, summary: retry, note: "", content, bounds: { older: "", newer: "" } };
    }
    const { rows, target } = page;
    // A search may hide the target of a jump.
    const targetId = target && rows.find(({ id }) => id >= target.id)?.id;
    const reach = page.reached ? `, as far as ${dateTime(page.reached)}` : "";
    const removed = page.gone && `Some events of ${page.gone} have been removed.`;
    return {
      state,
      summary: this.search
        ? `Found in ${count(rows.length)} of ${counted(page.searched, "event")}${reach}`
        : counted(rows.length, "event"),
      note: `${rows.length > 0 ? describeMiss(this.state.at, target) : ""} ${removed}`.trim(),
      content: rows.length > 0 ? this.drawRows(rows, { targetId })
        : this.drawWithoutRows(Boolean(page.older || page.newer)),
      bounds: page,
    };
  }

  draw() {
    const { tail, page } = this;
    const list = tail ? this.describeTail(tail) : page && this.describePage(page);
    this.closedId = "";
    return list ? [
      this.drawToolbar(),
      this.drawFilters(),
      this.drawAttributes(),
      this.drawConflict(),
      h(this.panel ? "div.split" : "div", {},
        h("section.card.tail", { "aria-label": "Events, the newest first" },
          h("header", {}, list.state, h("span.muted", {}, list.summary)),
          list.note && h("p.note", {}, list.note),
          list.content,
          this.drawPager(list.bounds)),
        this.panel?.draw()),
    ] : [];
  }
}

export function openView() {
  return new EventsView();
}
