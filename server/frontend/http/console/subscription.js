// One durable subscription: its lag, its consumers, and its parked events with their replay.

import { getJson, getLines, request, toProblem, withQuery } from "./api.js";
import { askForToken } from "./dialogs.js";
import { addressOf, h, redraw } from "./dom.js";
import { clock, count, counted, duration, preview, sentence } from "./format.js";
import { escapeGlob } from "./glob.js";
import { Resource } from "./resource.js";
import { badge, card, command, empty, loaded, stat, table } from "./widgets.js";

export const PARKED = "/$weir/parked/";
export const REPLAY_SUFFIX = ".replay";

const PARKED_SHOWN_MAX = 25;
const PAUSE_MS = 2000;

/** @typedef {{events: StoredEvent[], total: number, waiting: number}} Parked */

/** @param {Subscription} subscription */
export function wantsOf({ patterns, names }) {
  return [...patterns, ...names].join(", ") || "**";
}

/** @param {Subscription} subscription */
export function stateOf({ lag_events: lag, consumers }) {
  if (lag === null) {
    return badge("quiet", "lag unknown");
  }
  if (lag === 0) {
    return badge("good", "caught up");
  }
  return consumers ? badge("quiet", "working") : badge("warn", "no consumers");
}

/** @param {string} name */
export function pathOf(name) {
  return `subscriptions/${encodeURIComponent(name)}`;
}

/**
 * Replayed events stay in the namespace. The subscription NAME.replay, which exists after the first
 * replay, says how many events are still waiting.
 * @param {string} name
 * @param {AbortSignal} signal
 */
export async function countParked(name, signal) {
  /** @type {NamespaceRow[]} */
  const [row] = await getLines(
    withQuery("namespaces", { namespace: escapeGlob(PARKED + name) }), signal);
  if (!row) {
    return { total: 0, waiting: 0, newestId: undefined };
  }
  // Before the first replay, or without the right to see it, all events count as waiting.
  const replay = await getJson(pathOf(name + REPLAY_SUFFIX), signal).catch((error) => {
    if (toProblem(error).isTemporary) {
      throw error;
    }
  });
  return { total: row.events, waiting: replay?.lag_events ?? row.events, newestId: row.last.id };
}

/**
 * @param {string} name
 * @param {Parked | undefined} known its events are reused while they are still the newest
 * @param {AbortSignal} signal
 * @returns {Promise<Parked>}
 */
async function loadParked(name, known, signal) {
  const { total, waiting, newestId } = await countParked(name, signal);
  if (known?.total === total && known.events[0]?.id === newestId) {
    return { ...known, waiting };
  }
  const namespace = escapeGlob(PARKED + name);
  const path = withQuery("events", { namespace, last: PARKED_SHOWN_MAX, "on-gone": "continue" });
  return { events: (await getLines(path, signal)).reverse(), total, waiting };
}

/** @param {Parked} parked */
function drawParked({ events, total, waiting }) {
  if (events.length === 0) {
    return empty("No parked events", "An event that fails all its attempts appears here.");
  }
  return h("div.parked", {},
    table([["Event", "fill"], ["Reason", "fill"], ["Attempts", "number.wide"],
      ["Parked", "number.wide"], ["State", "wide"]],
    events.map((event, index) => [
      h("a.titled", { href: addressOf("events", { id: event.id }) },
        h("strong", {}, String(event.attributes?.from ?? event.id)),
        h("span.mono.muted", {}, preview(event, 100))),
      h("span.reason", {}, String(event.attributes?.reason ?? "")),
      String(event.attributes?.attempts ?? ""),
      clock(event.timestamp),
      index < waiting ? badge("bad", "parked") : badge("quiet", "replayed"),
    ])),
    total > events.length && h("p.note", {},
      `These are the newest ${events.length} of ${counted(total, "event")}.`));
}

/** @param {Subscription} subscription */
function drawConsumers({ name, attached = [] }) {
  if (attached.length === 0) {
    const word = /^[\w.-]+$/.test(name) ? name : "NAME";
    return empty("No consumer is attached", "Events wait until a consumer starts, for example",
      command(`weir exec --subscription ${word} -- ./worker`));
  }
  const rows = attached.map((consumer) => [
    consumer.client,
    String(consumer.actor),
    duration(consumer.attached_ms),
    count(consumer.in_flight),
    count(consumer.acknowledged),
  ]);
  return h("div.roomy", {}, table([["Client", "fill"], ["Node", "number.wide"],
    ["Attached", "number.wide"], ["In flight", "number"], ["Done", "number"]], rows));
}

/** @implements {View} */
export class SubscriptionView {
  /** @type {"idle" | "asking" | "running"} */
  replayStep = "idle";
  /** @type {{tone: Tone, text: string, needsToken?: boolean} | undefined} */
  replayOutcome;

  /** @param {string} name */
  constructor(name) {
    this.name = name;
    /** @type {Resource<Subscription>} */
    this.subscription = new Resource((signal) => getJson(pathOf(name), signal), PAUSE_MS);
    /** @type {Resource<Parked>} */
    this.parked = new Resource((signal) => loadParked(name, this.parked?.value, signal), PAUSE_MS);
    this.isOpen = true;
  }

  close() {
    this.isOpen = false;
    this.subscription.close();
    this.parked.close();
  }

  /** @param {SubscriptionView["replayStep"]} step */
  setReplayStep(step) {
    this.replayStep = step;
    redraw();
  }

  async replay() {
    this.replayOutcome = undefined;
    this.setReplayStep("running");
    try {
      const answer = await request(`${pathOf(this.name)}/replay`, { method: "POST" });
      const { replayed, skipped } = await answer.json();
      const text = `Replayed ${counted(replayed, "event")}.`;
      this.replayOutcome = skipped
        ? { tone: "warn", text: `${text} ${counted(skipped, "event")} could not be replayed.` }
        : { tone: "good", text };
    } catch (error) {
      const { message, needsToken } = toProblem(error);
      const text = `${sentence(message)} You can repeat the replay: it skips replayed events.`;
      this.replayOutcome = { tone: "bad", text: needsToken ? sentence(message) : text, needsToken };
    }
    if (this.isOpen) {
      await this.parked.refresh();
    }
    this.setReplayStep("idle");
  }

  drawReplayButtons() {
    const waiting = this.parked.value?.waiting ?? 0;
    const isAsking = this.replayStep === "asking";
    const isRunning = this.replayStep === "running";
    const label = isRunning ? "Replaying…"
      : isAsking ? "Confirm" : `Replay ${counted(waiting, "event")}`;
    /** @param {MouseEvent} event */
    const onclick = (event) => {
      if (!isAsking) {
        this.setReplayStep("asking");
      } else if (event.detail < 2) { // a double click is not a confirmation
        this.replay();
      }
    };
    return (waiting > 0 || isRunning) && h("div.actions", {},
      isAsking && h("button", { onclick: () => this.setReplayStep("idle") }, "Cancel"),
      h("button.primary", { id: "replay", disabled: isRunning, onclick }, label));
  }

  drawReplayNote() {
    const outcome = this.replayOutcome;
    return h("div", { role: "status" }, this.replayStep === "asking"
      ? h("p.note.warn.tinted", {}, "The events are produced again in their original namespaces. " +
        "Every reader of those namespaces receives them, not only this subscription.")
      : outcome && h(`p.note.tinted.${outcome.tone}`, {}, `${outcome.text} `,
        outcome.needsToken && h("button.plain", { onclick: askForToken }, "Enter a token")));
  }

  /** @param {Subscription} subscription */
  drawContent(subscription) {
    const { lag_events: lag, lag_ms: age, attempts } = subscription;
    return h("div.stack", {},
      h("div.stats", {},
        stat("Lag", count(lag), lag && age ? `the oldest is ${duration(age)} old` : "events"),
        stat("In flight", count(subscription.in_flight ?? 0),
          `ack wait ${duration(subscription.ack_wait_ms)}`),
        stat("Consumers", count(subscription.consumers ?? 0), "attached now"),
        stat("Parked", count(this.parked.value?.waiting),
          attempts ? `after ${counted(attempts, "attempt")}` : "attempts are unlimited")),
      card("Consumers", null, drawConsumers(subscription)),
      card("Parked events", this.drawReplayButtons(), this.drawReplayNote(),
        loaded(this.parked, "the parked events", drawParked)));
  }

  draw() {
    const subscription = this.subscription.value;
    return [
      h("div.title", { tabindex: -1, "data-focus": this.name },
        h("h1", {},
          h("a", { id: "back", href: addressOf("subscriptions") }, "Subscriptions"),
          h("span.muted", {}, " / "), this.name),
        subscription && stateOf(subscription),
        subscription && h("span.mono.muted", {}, wantsOf(subscription))),
      loaded(this.subscription, "this subscription", (value) => this.drawContent(value)),
    ];
  }
}
