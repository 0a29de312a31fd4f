// One durable subscription: its lag, its consumers, and its parked events to retry or discard.

import { getJson, getLines, request, toProblem, withQuery } from "./api.js";
import { askForToken } from "./dialogs.js";
import { addressOf, h, redraw } from "./dom.js";
import { followerBadge, followerTable, reasonOf } from "./followers.js";
import { clock, count, counted, duration, preview, redisGroupOf, sentence } from "./format.js";
import { escapeGlob } from "./glob.js";
import { findConflict, groupByKey } from "./matches.js";
import { followers } from "./monitor.js";
import { Resource } from "./resource.js";
import { askForRate, askToDelete, askToPause, askToReset, pathOf } from "./subscription_changes.js";
import { badge, card, command, empty, loaded, stat, table } from "./widgets.js";

export const PARKED = "/$weir/parked/";
export const REPLAY_SUFFIX = ".replay";

const PARKED_SHOWN_MAX = 25;
const PAUSE_MS = 2000;
const ACTIONS = {
  retry: {
    warning: "This subscription gets the events again, with fresh attempts. Other readers do not.",
    running: "Retrying…",
    done: "Retried",
  },
  discard: {
    warning: "All parked events of this subscription are dropped for good. Their originals stay.",
    running: "Discarding…",
    done: "Discarded",
  },
};

/** @typedef {{events: StoredEvent[], total: number, waiting: number}} Parked */

/** @param {Subscription} subscription */
function groupOf({ name, patterns, names }) {
  const halves = redisGroupOf(name);
  return patterns.length === 0 && names.length === 1 && halves?.key === names[0] && halves;
}

/**
 * A Redis group has the name that Redis clients use.
 * @param {Subscription} subscription
 */
export function titleOf(subscription) {
  const halves = groupOf(subscription);
  return halves ? halves.group || '""' : subscription.name;
}

/** @param {Match} match */
function textOf({ key, value }) {
  return `${key}=${value ?? "(binary)"}`;
}

/** @param {Subscription} subscription */
export function wantsOf(subscription) {
  const { patterns, names, attributes, any_attributes: any, rate } = subscription;
  const wants = [...patterns, ...names].join(", ") || "**";
  const choices = groupByKey(any.map(textOf)).map((values) => values.join(" or "));
  const matches = [...attributes.map(textOf), ...choices].join(", ");
  const selection = groupOf(subscription) ? `Redis group of ${wants}`
    : wants + (matches && ` with ${matches}`);
  return rate ? `${selection} · at most ${rate}` : selection;
}

/** @param {string} name */
function followerOf(name) {
  return followers.value?.find((follower) => follower.name === name);
}

/**
 * Returns the follower that keeps this subscription as its bookmark, and so needs no consumers.
 * @param {string} name
 */
function ownerOf(name) {
  const follower = followerOf(name);
  return follower?.kind === "worker" ? undefined : follower;
}

/** @param {Subscription} subscription */
export function stateOf({ name, paused }) {
  const follower = followerOf(name);
  if (paused && follower?.state !== "paused") {
    return badge("warn", "paused");
  }
  return follower ? followerBadge(follower) : badge("quiet", "unknown");
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<StoredEvent[]>}
 */
function readNewest(name, signal) {
  const namespace = escapeGlob(PARKED + name);
  const path = withQuery("events", { namespace, last: PARKED_SHOWN_MAX, "on-gone": "continue" });
  return getLines(path, signal);
}

/**
 * For a while after a retry, the count of the namespace includes the events that have left it.
 * @param {string} name
 * @param {number} bound
 * @param {AbortSignal} signal
 */
async function recount(name, bound, signal) {
  const { length } = await readNewest(name, signal);
  return length < PARKED_SHOWN_MAX ? length : bound;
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
  const total = row?.at_most ? await recount(name, row.events, signal) : row?.events;
  if (!row || !total) {
    return { total: 0, waiting: 0, newestId: undefined };
  }
  // Before the first replay, or without the right to see it, all events count as waiting.
  const replay = await getJson(pathOf(name + REPLAY_SUFFIX), signal).catch((error) => {
    if (toProblem(error).isTemporary) {
      throw error;
    }
  });
  return { total, waiting: replay?.lag_events ?? total, newestId: row.last.id };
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
  return { events: (await readNewest(name, signal)).reverse(), total, waiting };
}

/** @param {Parked} parked */
function drawParked({ events, total, waiting }) {
  if (events.length === 0) {
    return empty("No parked events",
      "An event appears here if it fails all its attempts, or if a worker parks it at once.");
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
function drawConsumers(subscription) {
  const { name, attached = [] } = subscription;
  if (attached.length === 0 && groupOf(subscription)) {
    return empty("No consumer is attached", "Redis clients read this group with XREADGROUP. ",
      "For the command line and HTTP, its name is", command(name));
  }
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
  ]);
  return h("div.roomy", {}, table([["Client", "fill"], ["Node", "number.wide"],
    ["Attached", "number.wide"], ["In flight", "number"]], rows));
}

/** @param {Subscription} subscription */
function drawReaders(subscription) {
  const owner = ownerOf(subscription.name);
  return owner ? card("Follower", null, followerTable([owner]))
    : card("Consumers", null, drawConsumers(subscription));
}

/** @implements {View} */
export class SubscriptionView {
  /** @type {"idle" | "asking" | "running"} */
  step = "idle";
  /** @type {keyof typeof ACTIONS} */
  action = "retry";
  /** @type {{tone: Tone, text: string, needsToken?: boolean} | undefined} */
  outcome;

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

  /**
   * @param {SubscriptionView["step"]} step
   * @param {SubscriptionView["action"]} action
   */
  setStep(step, action = this.action) {
    this.step = step;
    this.action = action;
    redraw();
  }

  async unpark() {
    const { action } = this;
    this.outcome = undefined;
    this.setStep("running");
    try {
      const answer = await request(`${pathOf(this.name)}/${action}`, { method: "POST" });
      const { retried, discarded } = await answer.json();
      const text = `${ACTIONS[action].done} ${counted(retried ?? discarded, "event")}.`;
      this.outcome = { tone: "good", text };
    } catch (error) {
      const { message, needsToken } = toProblem(error);
      this.outcome = { tone: "bad", text: sentence(message), needsToken };
    }
    if (this.isOpen) {
      await Promise.all([this.parked.refresh(), this.subscription.refresh()]);
    }
    this.setStep("idle");
  }

  drawButtons() {
    const { total = 0, waiting = 0 } = this.parked.value ?? {};
    const { action, step } = this;
    if (step === "idle") {
      return total > 0 && h("div.actions", {},
        h("button", { id: "discard", onclick: () => this.setStep("asking", "discard") }, "Discard"),
        waiting > 0 && h("button.primary",
          { id: "retry", onclick: () => this.setStep("asking", "retry") },
          `Retry ${counted(waiting, "event")}`));
    }
    const isAsking = step === "asking";
    /** @param {MouseEvent} event */
    const onclick = (event) => {
      if (event.detail < 2) { // a double click is not a confirmation
        this.unpark();
      }
    };
    return h("div.actions", {},
      isAsking && h("button", { onclick: () => this.setStep("idle") }, "Cancel"),
      h("button.primary", { id: action, disabled: !isAsking, onclick },
        isAsking ? "Confirm" : ACTIONS[action].running));
  }

  drawNote() {
    const { outcome } = this;
    return h("div", { role: "status" }, this.step === "asking"
      ? h("p.note.warn.tinted", {}, ACTIONS[this.action].warning)
      : outcome && h(`p.note.tinted.${outcome.tone}`, {}, `${outcome.text} `,
        outcome.needsToken && h("button.plain", { onclick: askForToken }, "Enter a token")));
  }

  /** @param {Subscription} subscription */
  drawContent(subscription) {
    const { lag_events: lag, lag_ms: age, attempts, delayed } = subscription;
    const delay = subscription.retry_delay_ms;
    const conflict = findConflict(subscription.attributes.map(textOf));
    const follower = followerOf(this.name);
    const reason = follower?.kind === "worker" && reasonOf(follower);
    return h("div.stack", {},
      reason && h(`p.banner.${follower.stalled ? "bad" : "warn"}`, {}, reason),
      conflict && h("p.banner.warn", {}, conflict.text,
        " For either, create a subscription with Any of."),
      h("div.stats", {},
        stat("Lag", count(lag), lag && age ? `the oldest is ${duration(age)} old` : "events"),
        stat("In flight", count(subscription.in_flight ?? 0),
          `ack wait ${duration(subscription.ack_wait_ms)}` +
            (delayed ? ` · ${count(delayed)} delayed` : "")),
        stat("Consumers", count(subscription.consumers ?? 0), "attached now"),
        stat("Parked", count(this.parked.value?.waiting),
          (attempts ? `after at most ${counted(attempts, "attempt")}` : "attempts are unlimited") +
            (delay ? ` · retry delay ${duration(delay)}` : ""))),
      drawReaders(subscription),
      card("Parked events", this.drawButtons(), this.drawNote(),
        loaded(this.parked, "the parked events", drawParked)));
  }

  /** @param {Subscription} subscription */
  drawChanges(subscription) {
    const title = titleOf(subscription);
    /** @param {Subscription} changed */
    const done = (changed) => {
      this.subscription.value = changed;
      redraw();
      followers.refresh();
      if (this.isOpen) {
        this.subscription.refresh(); // ends a request that began before the change
      }
    };
    const hasWorkers = !ownerOf(this.name);
    const pause = () => askToPause(subscription, title, done);
    const limit = () => askForRate(subscription, title, done);
    const reset = () => askToReset(this.name, title, done);
    const remove = () => askToDelete(this.name, title,
      () => location.assign(addressOf("subscriptions")));
    return h("div.actions", {},
      hasWorkers && h("button", { id: "pause-or-resume", onclick: pause },
        subscription.paused ? "Resume…" : "Pause…"),
      hasWorkers && h("button", { id: "limit", onclick: limit }, "Rate…"),
      h("button", { id: "reset", onclick: reset }, "Reset…"),
      h("button", { id: "delete", onclick: remove }, "Delete…"));
  }

  draw() {
    const subscription = this.subscription.value;
    return [
      h("div.title", { tabindex: -1, "data-focus": this.name },
        h("h1", {},
          h("a", { id: "back", href: addressOf("subscriptions") }, "Subscriptions"),
          h("span.muted", {}, " / "), subscription ? titleOf(subscription) : this.name),
        subscription && stateOf(subscription),
        subscription && h("span.mono.muted", {}, wantsOf(subscription)),
        subscription && this.drawChanges(subscription)),
      loaded(this.subscription, "this subscription", (value) => this.drawContent(value)),
    ];
  }
}
