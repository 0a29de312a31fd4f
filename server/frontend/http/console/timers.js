// The waiting timers, the soonest first, beside the timer that is open.
//
// The address holds the whole view: `pattern` selects, and `id` is the open timer. The node pages
// only forwards, so `from` has the start of each page up to the present one.

import { getJson, toProblem, withQuery } from "./api.js";
import { askForEvent, askToConfirm, change } from "./dialogs.js";
import { addressOf, h, redraw } from "./dom.js";
import { dateTime, duration, preview, sentence } from "./format.js";
import { Payload } from "./payload.js";
import { parsePlace } from "./place.js";
import { Resource } from "./resource.js";
import { command, empty, facts, loaded, patternField, table } from "./widgets.js";

const PAGE_ROWS = 50;
const REQUESTS_MAX = 16; // for one page: with a rare pattern, most answers are empty
const PAUSE_MS = 2000;

/** @typedef {{timers: Timer[], next: string | null}} Page */
/** @typedef {{timer: Timer, payload: Payload}} Opened */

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

/**
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Promise<Opened>}
 */
async function loadTimer(id, signal) {
  const timer = await getJson(pathOf(id), signal).catch((error) => {
    if (toProblem(error).status !== 404) {
      throw error;
    }
    // A new timer may not have reached this node yet.
    return getJson(withQuery(pathOf(id), { linearizable: "true" }), signal);
  });
  return { timer, payload: new Payload(timer) };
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
  return h("div.due", {}, h("time", { title: due }, dateTime(due)), leftMs > -PAUSE_MS * 2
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
  /** @type {{timer: Timer, cancelled: boolean} | undefined} */
  outcome;

  /** @param {URLSearchParams} parameters */
  navigate(parameters) {
    const listed = this.addressWith({ id: "" });
    const [pattern, id] = ["pattern", "id"].map((key) => parameters.get(key) ?? "");
    const from = parameters.getAll("from");
    this.state = { pattern, from, id };
    if (!this.page || listed !== this.addressWith({ id: "" })) {
      this.page?.close();
      this.page = new Resource((signal) => loadPage(pattern, from.at(-1) ?? "", signal), PAUSE_MS);
      this.outcome = undefined;
      scrollTo(0, 0);
    }
    this.opened?.close();
    this.opened = id ? new Resource((signal) => loadTimer(id, signal)) : undefined;
    this.outcome = id ? undefined : this.outcome;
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
      const answer = await change(pathOf(timer.id), { method: "DELETE" }, "It may be cancelled");
      this.outcome = { timer, cancelled: (await answer.json()).cancelled };
      this.page?.refresh();
      if (this.opened) {
        location.replace(this.addressWith({ id: "" }));
      }
      redraw();
    };
    askToConfirm("Cancel this timer?", "Cancel the timer", async () => ({
      effects: [
        h("span", {}, "It is due at ", dateTime(timer.due), " in ", h("bdi", {}, timer.namespace),
          "."),
        "Its event will never appear, unless it has fired already. This cannot be undone.",
      ],
      apply,
    }));
  }

  drawOutcome() {
    if (!this.outcome) {
      return undefined;
    }
    const { timer, cancelled } = this.outcome;
    const name = h("bdi", {}, timer.namespace);
    const marks = { role: "status", tabindex: -1, "data-focus": `outcome of ${timer.id}` };
    return cancelled
      ? h("p.banner.good", marks, "Cancelled the timer of ", name, ". Its event will never appear.")
      : h("p.banner.warn", marks, "Too late: the timer of ", name,
        " is no longer waiting. It has fired, or was erased. ", linkToEvent(timer.id));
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
    return table([["Namespace and data", "fill"], ["Due", "number"], ["", "number.wide"]],
      timers.map((timer) => [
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
    /** @type {(id: string, label: string, starts: string[] | false) => Element} */
    const link = (id, label, starts) =>
      h("a", { id, href: starts && this.addressWith({ from: starts, id: "" }) }, label);
    return (from.length > 0 || next) &&
      h("div.pager", { role: "navigation", "aria-label": "Pages" },
        link("soonest", "« Soonest", from.length > 0 && []),
        link("sooner", "‹ Sooner", from.length > 0 && from.slice(0, -1)),
        link("later", "Later ›", next ? [...from, next] : false));
  }

  /** @param {Opened} opened */
  drawTimer({ timer, payload }) {
    const attributes = Object.entries(timer.attributes ?? {});
    return h("div.sections", {},
      facts([
        ["Namespace", timer.namespace],
        ["Id", timer.id],
        ["Due", timer.due],
        ["Number", timer.numbered && "the next, when it fires"],
        ["Time to live", timer.ttl_ms !== undefined && duration(timer.ttl_ms)],
        ["Parent", timer.parent &&
          h("a", { href: addressOf("events", { id: timer.parent }) }, timer.parent)],
      ]),
      attributes.length > 0 && h("div", {}, h("h3", {}, "Attributes"), facts(attributes.map(
        ([key, value]) => [key, typeof value === "string" ? value : JSON.stringify(value)]))),
      timer.cut ? h("p.muted", {}, "This token may not read the data and the attributes.")
        : payload.draw(timer.id),
      h("div.actions", {},
        h("button", { id: "cancel-timer", onclick: () => this.askToCancel(timer) }, "Cancel…")));
  }

  /** @param {Resource<Opened>} opened */
  drawPanel(opened) {
    const { id } = this.state;
    return h("section.card.panel", { id: "timer", tabindex: -1, "data-focus": id },
      h("header", {},
        h("h2", {}, "Timer"), h("a", { id: "back", href: this.addressWith({ id: "" }) }, "Close")),
      opened.problem?.status === 404
        ? empty("This timer is not waiting", sentence(opened.problem.message), " ", linkToEvent(id))
        : loaded(opened, "this timer", (value) => this.drawTimer(value)));
  }

  draw() {
    const { page, opened } = this;
    return [
      h("div.toolbar", {},
        h("h1", {}, "Timers"),
        patternField((pattern) => location.assign(addressOf("timers", { pattern }))),
        h("button.primary", { id: "produce", onclick: () => askForEvent("15m") }, "Set a timer…")),
      this.drawOutcome(),
      h(opened ? "div.split" : "div", {},
        h("section.card.tail", { "aria-label": "Timers, the soonest first" },
          page && loaded(page, "these timers", (value) => this.drawRows(value)), this.drawPager()),
        opened && this.drawPanel(opened)),
    ];
  }
}

export function openView() {
  return new TimersView();
}
