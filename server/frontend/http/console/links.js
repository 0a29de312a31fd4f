// The links to other clusters. An incoming link keeps its position in /.links/NAME, and an outgoing
// link is a follower.

import { getLines, withQuery } from "./api.js";
import { addressOf, h } from "./dom.js";
import { FOLLOWERS_HINT, followerTable } from "./followers.js";
import { ago, counted, quote } from "./format.js";
import { escapeGlob } from "./glob.js";
import { followers } from "./monitor.js";
import { Resource } from "./resource.js";
import { badge, card, empty, loaded, table } from "./widgets.js";

const FOLDER = "/.links/";
const PAUSE_MS = 5000;
const STALE_MS = 15 * 60 * 1000; // three heartbeats of an idle link
const MARK = /^\(.* a newer weir\)$/; // among the patterns, where it stops older programs

/** @typedef {Record<string, any>} Position as in client-cli/link/link_position.c */

/**
 * Any holder of the link's token can write the event, so members of other types are dropped.
 * @param {StoredEvent} event
 * @returns {Position | undefined}
 */
function parsePosition({ data = "" }) {
  try {
    const { patterns, ...rest } = JSON.parse(data);
    const position = Object.fromEntries(
      Object.entries(rest).filter(([, value]) => typeof value !== "object"));
    const wanted = patterns.filter((/** @type {string} */ text) => !MARK.test(text)).join(", ");
    return position.source && position.cursor && wanted ? { ...position, wanted } : undefined;
  } catch {
    return undefined;
  }
}

/** @param {Position} position */
function notesOf(position) {
  return [
    position.stuck || position.skip_reason || position.partial,
    position.older_cursor && "It is catching up with the older events of new patterns",
    position.unmatched && "No event has matched yet",
    position.skipped > 0 && `It has skipped ${counted(position.skipped, "event")}`,
    position.missed > 0 &&
      `It has missed events that the source had removed, ${counted(position.missed, "time")}`,
    position.renumbered && `Numbers differ from the source's, first in ${position.renumbered}`,
  ].filter(Boolean).map((note) => quote(String(note)));
}

/** @param {StoredEvent} event */
function linkOf(event) {
  const { namespace, timestamp } = event;
  const position = parsePosition(event);
  const name = `link.${namespace.slice(FOLDER.length)}.in`;
  const state = followers.value?.find((follower) => follower.name === name)?.state;
  // The node knows the link's heartbeat, but a token that only reads does not see the follower.
  const isStale = state ? ["silent", "unknown"].includes(state)
    : Date.now() - Date.parse(timestamp) > STALE_MS;
  const fault = !position ? "invalid" : isStale ? "stale" : position.stuck ? "stuck"
    : state === "failing" ? state : "";
  return { namespace, timestamp, position, fault };
}

/** @param {ReturnType<typeof linkOf>} link */
function cellsOf({ namespace, timestamp, position, fault }) {
  const notes = position ? notesOf(position) : ["Its newest event is not a position."];
  return [
    namespace,
    h("div.described", {},
      h("a.strong", { href: addressOf("events", { pattern: escapeGlob(namespace) }) },
        namespace.slice(FOLDER.length)),
      position &&
        h("span.mono", {}, position.wanted + (position.into ? ` into ${position.into}` : "")),
      ...notes.map((note) => h("span.muted", {}, note))),
    String(position?.source ?? "").slice(0, 36),
    fault ? badge("bad", fault)
      : position?.partial ? badge("warn", "partial") : badge("good", "ok"),
    ago(timestamp),
  ];
}

/** @param {StoredEvent[]} events */
function drawIncoming(events) {
  if (events.length === 0) {
    return empty("No link copies into this cluster", "weir link run starts a link.");
  }
  const links = events.map(linkOf).sort(
    (a, b) => Number(!a.fault) - Number(!b.fault) || a.namespace.localeCompare(b.namespace));
  return table([["Name", "fill"], ["Source cluster", "mono.muted"], ["State", ""],
    ["Last heard", "number"]], links.map(cellsOf));
}

/** @param {Follower[]} all */
function drawOutgoing(all) {
  const links = all.filter(({ kind }) => kind === "link");
  return links.length > 0 ? followerTable(links) : empty("No outgoing links to show",
    "A link appears here if its token may keep a bookmark in this cluster.", FOLLOWERS_HINT);
}

/** @returns {View} */
export function openView() {
  const path = withQuery("events",
    { namespace: `${FOLDER}*`, latest: "true", "on-gone": "continue" });
  const incoming = new Resource((signal) => getLines(path, signal), PAUSE_MS);
  return {
    draw: () => [
      h("h1", {}, "Links"),
      card("Into this cluster", null, loaded(incoming, "the links' positions", drawIncoming)),
      card("Out of this cluster", null, loaded(followers, "the followers", drawOutgoing)),
    ],
    close: () => incoming.close(),
  };
}
