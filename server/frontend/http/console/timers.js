// The waiting timers, the soonest first, beside the timer that is open.
//
// The address holds the whole view: `pattern` selects, and `id` is the open timer. The node pages
// only forwards, so `from` has the start of each page up to the present one.

import { getJson, toProblem, withQuery } from "./api.js";
import { announce, askForEvent, change, showPlanDialog } from "./dialogs.js";
import { addressOf, h } from "./dom.js";
import { drawFacts, drawPanel, watch } from "./event_panel.js";
import { dateTime, duration, exactTime, preview } from "./format.js";
import { parsePlace } from "./place.js";
import { Resource } from "./resource.js";
import { command, empty, loaded, pager, patternField, table } from "./widgets.js";

const PAGE_ROWS = 50;
const REQUESTS_MAX = 16; // for one page: with a rare pattern, most answers are empty
const PAUSE_MS = 2000;

/** @typedef {{timers: Timer[], next: string | null}} Page */
/** @typedef {{event: Timer, payload: import("./payload.js").Payload}} Opened */

/** @param {string} id */
function pathOf(id) {
  return `timers/${encodeURIComponent(id)}`;
}

/**
 * @param {string} namespace a pattern
 * @param {string} from
 * @param {AbortSignal} signal
 * @returns {Promise<Page>}
 */
async function loadPage(namespace, from, signal) {
  /** @type {Page} */
  const page = { timers: [], next: from };
  for (let asked = 0; asked < REQUESTS_MAX; asked++) {
    const limit = PAGE_ROWS - page.timers.length;
    if (limit === 0 || page.next === null) {
      break;
    }
    const part = await getJson(withQuery("timers", { namespace, from: page.next, limit }), signal);
    page.timers.push(...part.timers);
    page.next = part.next;
  }
  return page;
}

/** @param {string} id */
function watchTimer(id) {
  return watch(pathOf(id), (path, signal) => getJson(path, signal).catch((error) => {
    if (toProblem(error).status !== 404) {
      throw error;
    }
    // A new timer may not have reached this node yet.
    return getJson(withQuery(path, { linearizable: "true" }), signal);
  }));
}

/** @param {string} id of a timer */
function linkToEvent(id) {
  const from = parsePlace(id)?.text ?? id;
  return h("a", { href: addressOf("events", { attr: `timer=${from}`, from }) },
    "Look for its event");
}

/** @param {Timer} timer */
function drawDue({ due }) {
  const leftMs = Date.parse(due) - Date.now();
  return h("div.due", {}, h("time", {}, dateTime(due)), leftMs > -PAUSE_MS * 2
    ? h("span.muted", {}, leftMs < 1000 ? "now" : `in ${duration(leftMs)}`)
    : h("span.warn.tinted", {}, `${duration(-leftMs)} overdue`));
}

/** @implements {View} */
class TimersView {
  state = { pattern: "", from: /** @type {string[]} */ ([]), id: "" };
  /** @type {Resource<Page> | undefined} */
  page;
  /** @type {Resource<Opened> | undefined} */
  opened;

  /** @param {URLSearchParams} parameters */
  navigate(parameters) {
    const listed = this.addressWith({ id: "" });
    const [pattern, id] = ["pattern", "id"].map((key) => parameters.get(key) ?? "");
    const from = parameters.getAll("from");
    this.state = { pattern, from, id };
    if (!this.page || listed !== this.addressWith({ id: "" })) {
      this.page?.close();
      this.page = new Resource((signal) => loadPage(pattern, from.at(-1) ?? "", signal), PAUSE_MS);
      scrollTo(0, 0);
    }
    this.opened?.close();
    this.opened = id ? watchTimer(id) : undefined;
  }

  fields() {
    return { pattern: this.state.pattern };
  }

  close() {
    this.page?.close();
    this.opened?.close();
    this.page = this.opened = undefined;
  }

  /** @param {Partial<TimersView["state"]>} changes */
  addressWith(changes) {
    return addressOf("timers", { ...this.state, ...changes });
  }

  /** @param {Timer} timer */
  askToCancel(timer) {
    const apply = async () => {
      const { body } = await change(pathOf(timer.id), { method: "DELETE" });
      const name = h("bdi", {}, timer.namespace);
      this.page?.refresh();
      if (this.state.id === timer.id) {
        location.replace(this.addressWith({ id: "" }));
      }
      return body.cancelled
        ? announce("good", "Cancelled the timer of ", name, ". Its event will never appear.")
        : announce("warn", "Too late: the timer of ", name,
          " is no longer waiting. It has fired, or was erased. ", linkToEvent(timer.id));
    };
    showPlanDialog("delete-dialog", "Cancel this timer?", "Cancel the timer", async () => ({
      effects: [
        h("span", {}, "It is due at ", dateTime(timer.due), " in ", h("bdi", {}, timer.namespace),
          "."),
        "Its event will never appear, unless it has fired already. This cannot be undone.",
      ],
      apply,
    }));
  }

  /** @param {Page} page */
  drawRows({ timers, next }) {
    const { pattern, from } = this.state;
    if (timers.length === 0 && (next || from.length > 0)) {
      return empty("This page has no timers", next ? "Press Later to look further." : "");
    }
    if (timers.length === 0) {
      return empty(pattern ? "No waiting timer matches this pattern" : "No timers to show",
        "A timer is an event that appears later. A token sees only the timers that it may read.",
        command("weir produce -n /mail/7 -d hello --delay 15m"));
    }
    return table([["Namespace and data", "fill"], ["Due", "number"], ["", "number"]],
      timers.map((timer) => [
        timer.id,
        h("a.titled", { href: this.addressWith({ id: timer.id }) },
          h("strong", {}, timer.namespace), h("span.mono.muted", {}, preview(timer, 200))),
        drawDue(timer),
        h("button.plain.danger", {
          "aria-label": `Cancel the timer of ${timer.namespace}`,
          onclick: () => this.askToCancel(timer),
        }, "Cancel…"),
      ]));
  }

  drawPager() {
    const { from } = this.state;
    const next = this.page?.value?.next;
    /** @param {string[]} starts */
    const at = (starts) => this.addressWith({ from: starts, id: "" });
    return (from.length > 0 || next) && pager(
      ["soonest", "« Soonest", from.length > 0 && at([])],
      ["sooner", "‹ Sooner", from.length > 0 && at(from.slice(0, -1))],
      ["later", "Later ›", next ? at([...from, next]) : false]);
  }

  /** @param {Opened} opened */
  drawTimer({ event: timer, payload }) {
    return h("div.sections", {},
      ...drawFacts(timer, [
        ["Namespace", timer.namespace],
        ["Due", exactTime(timer.due)],
        ["Number", timer.numbered && "the next, when it fires"],
      ], (id) => addressOf("events", { id })),
      timer.cut ? h("p.muted", {}, "This token may not read the data and the attributes.")
        : payload.draw(timer.id),
      h("div.actions", {},
        h("button", { id: "cancel-timer", onclick: () => this.askToCancel(timer) }, "Cancel…")));
  }

  /** @param {Resource<Opened>} opened */
  drawOpened(opened) {
    const { id } = this.state;
    return drawPanel("Timer", id, this.addressWith({ id: "" }), opened.problem?.status === 404
      ? empty("This timer is not waiting", "It has fired, or was cancelled or erased. ",
        linkToEvent(id))
      : loaded(opened, "this timer", (value) => this.drawTimer(value)));
  }

  draw() {
    const { page, opened } = this;
    return [
      h("div.toolbar", {},
        h("h1", {}, "Timers"),
        patternField((pattern) => location.assign(addressOf("timers", { pattern }))),
        h("button.primary", { id: "produce", onclick: () => askForEvent("15m") }, "Set a timer…")),
      h(opened ? "div.split" : "div", {},
        h("section.card.tail", { "aria-label": "Timers, the soonest first" },
          page && loaded(page, "these timers", (value) => this.drawRows(value)), this.drawPager()),
        opened && this.drawOpened(opened)),
    ];
  }
}

export function openView() {
  return new TimersView();
}
