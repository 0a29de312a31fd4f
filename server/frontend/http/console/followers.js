// The table of followers: workers, links, archives, backups and processors.

import { addressOf, h } from "./dom.js";
import { count, counted, duration, elapsed, quote, redisGroupOf, sentence } from "./format.js";
import { badge, table, tokenHint } from "./widgets.js";

export const FOLLOWERS_HINT =
  tokenHint("A token without --monitor sees only the followers whose events it may consume.");

/** @type {Record<string, string>} */
const ADVICE = {
  silent: "Start it again. If it has ended for good, delete its subscription.",
  behind: "Its oldest event has waited too long.",
  paused: "It delivers nothing until it is resumed.",
};

/** @type {Record<string, string>} */
const INCOMING_ADVICE = {
  silent: "Check its site and its line. If it has ended for good, remove its namespace in /.links.",
};

/**
 * @param {number | null} value
 * @param {boolean} isAtLeast
 */
function bounded(value, isAtLeast) {
  return (isAtLeast && value !== null ? "≥ " : "") + count(value);
}

/** @param {Follower | undefined} follower */
export function parkedOf(follower) {
  return bounded(follower?.parked ?? null, Boolean(follower?.parked_at_least));
}

/** @param {Follower | undefined} follower */
export function parkedCell(follower) {
  return h(follower?.parked ? "strong.bad.tinted" : "span", {}, parkedOf(follower));
}

/** @param {Follower} follower */
export function followerBadge({ state, stalled }) {
  const tone = state === "ok" ? "good" : state === "paused" ? "warn" : "quiet";
  return badge(stalled ? "bad" : tone, state);
}

/** @param {Follower} follower */
export function reasonOf({ kind, state, reason }) {
  const text = reason ?? (kind === "incoming" ? INCOMING_ADVICE : ADVICE)[state];
  return text && (state === "unknown" ? sentence : quote)(text);
}

/** @param {Follower} follower */
function cellsOf(follower) {
  const { name, kind } = follower;
  const redis = redisGroupOf(name);
  const isIncoming = kind === "incoming";
  const reason = reasonOf(follower);
  return [
    name,
    h("div.described", {},
      h("a.strong",
        { href: isIncoming ? addressOf("links") : addressOf("subscriptions", { name }) },
        redis ? `${redis.group}@${redis.key}` : name),
      reason && h("span.muted", {}, reason),
      follower.skipped > 0 &&
        h("span.muted", {}, `It has skipped ${counted(follower.skipped, "event")}.`)),
    kind,
    followerBadge(follower),
    bounded(follower.lag_events, follower.lag_at_least),
    duration(follower.lag_events ? follower.lag_ms : null),
    elapsed(follower.heard_ago_ms),
    parkedCell(follower),
  ];
}

/** @param {Follower[]} followers */
export function followerTable(followers) {
  return h("div.followers", {}, table(
    [["Name", "fill"], ["Kind", ""], ["State", ""], ["Lag", "number"],
      ["Oldest", "number"], ["Last heard", "number"], ["Parked", "number"]],
    followers.map(cellsOf)));
}
