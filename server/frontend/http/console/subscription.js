// One durable subscription: its lag, its consumers, and its parked events to retry or discard.

import { getJson, getLines, withQuery } from "./api.js";
import { addressOf, h, redraw } from "./dom.js";
import { followerBadge, followerTable, parkedOf, reasonOf } from "./followers.js";
import { clock, count, counted, duration, preview, redisGroupOf } from "./format.js";
import { escapeGlob } from "./glob.js";
import { findConflict, groupByKey } from "./matches.js";
import { followers } from "./monitor.js";
import { Resource } from "./resource.js";
import {
  askForRate, askToDelete, askToPause, askToReset, askToUnpark, pathOf,
} from "./subscription_changes.js";
import { badge, card, command, empty, loaded, stat, table } from "./widgets.js";

export const PARKED = "/$weir/parked/";

const PARKED_SHOWN_MAX = 25;
const PAUSE_MS = 2000;

/** @typedef {{events: StoredEvent[], follower?: Follower, waiting: number}} Parked */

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
export function followerOf(name) {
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
 * Replayed events stay in the namespace, so only the follower's count says how many are waiting.
 * @param {string} name
 * @param {Parked | undefined} known its events are reused while they are still the newest
 * @param {AbortSignal} signal
 * @returns {Promise<Parked>}
 */
async function loadParked(name, known, signal) {
  const namespace = escapeGlob(PARKED + name);
  /** @param {number} last */
  const read = async (last) => (await getLines(
    withQuery("events", { namespace, last, "on-gone": "continue" }), signal)).reverse();
  const [newest] = await read(1);
  // A page of followers that begins just before this name is fresher than the whole list.
  const after = name.replace(/.$/, (last) => `${String.fromCharCode(last.charCodeAt(0) - 1)}~~`);
  const page = await getJson(withQuery("followers", { after, limit: 1 }), signal).catch(() => {});
  const follower = page?.followers[0]?.name === name ? page.followers[0] : followerOf(name);
  const events = known && known.events[0]?.id === newest?.id && known.waiting === follower?.parked
    ? known.events : await read(PARKED_SHOWN_MAX);
  return { events, follower, waiting: follower?.parked ?? events.length };
}

/** @param {Parked} parked */
function drawParked({ events, waiting }) {
  if (events.length === 0) {
    return empty("No parked events",
      "An event appears here if it fails all its attempts, or if a worker parks it at once.");
  }
  return h("div.parked", {},
    table([["Event", "fill"], ["Reason", "fill"], ["Attempts", "number"],
      ["Parked", "number"], ["State", ""]],
    events.map((event, index) => [
      event.id,
      h("a.titled", { href: addressOf("events", { id: event.id }) },
        h("strong", {}, String(event.attributes?.from ?? event.id)),
        h("span.mono.muted", {}, preview(event, 100))),
      h("span.reason", {}, String(event.attributes?.reason ?? "")),
      String(event.attributes?.attempts ?? ""),
      clock(event.timestamp),
      index < waiting ? badge("bad", "parked") : badge("quiet", "replayed"),
    ])),
    events.length === PARKED_SHOWN_MAX && h("p.note", {}, "Only the newest are shown."));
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
    `${consumer.actor} ${consumer.number}`,
    consumer.client,
    String(consumer.actor),
    duration(consumer.attached_ms),
    count(consumer.in_flight),
  ]);
  return h("div.roomy", {}, table([["Client", "fill"], ["Node", "number"],
    ["Attached", "number"], ["In flight", "number"]], rows));
}

/** @param {Subscription} subscription */
function drawReaders(subscription) {
  const owner = ownerOf(subscription.name);
  return owner ? card("Follower", null, followerTable([owner]))
    : card("Consumers", null, drawConsumers(subscription));
}

/** @implements {View} */
export class SubscriptionView {
  isOpen = true;

  /** @param {string} name */
  constructor(name) {
    this.name = name;
    /** @type {Resource<Subscription>} */
    this.subscription = new Resource((signal) => getJson(pathOf(name), signal), PAUSE_MS);
    /** @type {Resource<Parked>} */
    this.parked = new Resource((signal) => loadParked(name, this.parked?.value, signal), PAUSE_MS);
  }

  close() {
    this.isOpen = false;
    this.subscription.close();
    this.parked.close();
  }

  /** Also ends the requests that began before a change. */
  refresh() {
    followers.refresh();
    if (this.isOpen) {
      this.subscription.refresh();
      this.parked.refresh();
    }
  }

  drawButtons() {
    const { events, waiting = 0, follower } = this.parked.value ?? {};
    /** @param {"retry" | "discard"} id */
    const marks = (id) => ({ id, onclick: () => askToUnpark(this.name, id, () => this.refresh()) });
    const amount = follower?.parked_at_least ? "all" : counted(waiting, "event");
    return events?.[0] && h("div.actions", {},
      h("button", marks("discard"), "Discard…"),
      waiting > 0 && h("button.primary", marks("retry"), `Retry ${amount}…`));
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
        stat("Parked", parkedOf(this.parked.value?.follower),
          (attempts ? `after at most ${counted(attempts, "attempt")}` : "attempts are unlimited") +
            (delay ? ` · retry delay ${duration(delay)}` : ""))),
      drawReaders(subscription),
      card("Parked events", this.drawButtons(),
        loaded(this.parked, "the parked events", drawParked)));
  }

  /** @param {Subscription} subscription */
  drawChanges(subscription) {
    const title = titleOf(subscription);
    /** @param {Subscription} changed */
    const done = (changed) => {
      this.subscription.value = changed;
      redraw();
      this.refresh();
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
      this.subscription.problem?.status === 404
        ? empty("There is no such subscription", "It was deleted, or has not reached this node.")
        : loaded(this.subscription, "all events of this subscription",
          (value) => this.drawContent(value), "consume"),
    ];
  }
}
