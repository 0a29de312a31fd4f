// The cluster as this node sees it: a picture of its links, recent changes, and all members.

import { h } from "./dom.js";
import { UNKNOWN, clock, duration } from "./format.js";
import { changes, cluster, linkOf } from "./monitor.js";
import { badge, card, empty, loaded, table } from "./widgets.js";

const WIDTH = 440;
const HEIGHT = 310;
const DRAWN_MAX = 12;

/** @typedef {{x: number, y: number}} Point */

/**
 * Places this node first, and the others in a row below it or in a ring around it.
 * @param {number} others
 * @returns {Point[]}
 */
function layOut(others) {
  const centre = { x: WIDTH / 2, y: HEIGHT / 2 };
  const indexes = [...Array(others).keys()];
  if (others > 0 && others <= 4) {
    const row = indexes.map((index) => ({ x: (WIDTH * (index + 0.5)) / others, y: 228 }));
    return [{ x: centre.x, y: 72 }, ...row];
  }
  return [centre, ...indexes.map((index) => {
    const angle = (2 * Math.PI * (index + 0.5)) / others;
    return { x: centre.x + 175 * Math.sin(angle), y: centre.y - 112 * Math.cos(angle) };
  })];
}

/**
 * @param {Point} from
 * @param {Point} to
 * @param {ReturnType<typeof linkOf>} link
 */
function drawLink(from, to, { kind, tone }) {
  const middle = `translate(${(from.x + to.x) / 2} ${(from.y + to.y) / 2})`;
  return h(`g.link.${kind}.${tone}`, {},
    h("line", { x1: from.x, y1: from.y, x2: to.x, y2: to.y }),
    kind === "lost" && h("g", { transform: middle },
      h("circle", { r: 12 }), h("path", { d: "M-5 -5L5 5M5 -5L-5 5" })));
}

/**
 * @param {Member} member
 * @param {Point} place
 * @param {number} radius
 * @param {ClusterStatus} status
 */
function drawMember(member, place, radius, { members, leader }) {
  const { kind, tone, text } = linkOf(member, members);
  const isAbove = place.y < HEIGHT / 2;
  return h(`g.member.${kind}.${tone}`, { transform: `translate(${place.x} ${place.y})` },
    h("circle", { r: radius }),
    h("text.actor", {}, String(member.actor)),
    h("text.caption", { y: (isAbove ? -1 : 1) * (radius + 14) },
      member.actor === leader ? `${text} · leader` : text));
}

/** @param {ClusterStatus} status */
function drawPicture(status) {
  const { members } = status;
  const present = members.filter((member) => member.is_self || member.state !== "retired");
  const drawn = present.sort((a, b) => Number(b.is_self) - Number(a.is_self)).slice(0, DRAWN_MAX);
  if (!drawn[0]?.is_self) {
    return empty("This node has not joined yet", "The overview says what it is waiting for.");
  }
  const places = layOut(drawn.length - 1);
  const links = drawn.map((member, index) => {
    const link = linkOf(member, members);
    return index > 0 && link.kind !== "indirect" && drawLink(places[0], places[index], link);
  });
  const radius = drawn.length > 5 ? 18 : 28;
  const note = present.length > DRAWN_MAX
    ? `The picture shows ${DRAWN_MAX} of ${present.length} nodes. The table lists all.`
    : present.length > 1
      ? "A node knows only its own links. Open another node's console to see its side."
      : "This node is alone. To add another, start it with --peer-addr and this node's address.";
  return h("figure.picture", {},
    h("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": "Nodes and links" },
      ...links,
      ...drawn.map((member, index) => drawMember(member, places[index], radius, status))),
    h("figcaption.muted", {}, note));
}

function drawChanges() {
  if (changes.length === 0) {
    return empty("No changes since you opened this page",
      "Lost links, restored links and new leaders appear here.");
  }
  return h("ol.changes", { tabindex: 0, "aria-label": "Changes" },
    ...changes.map(({ time, tone, text }) =>
      h(`li.${tone}`, { "data-key": time + text }, h("span", {}, text),
        h("time.muted", {}, clock(time)))));
}

/** @param {Member} member */
function drawHealth({ alarms, state }) {
  if (!alarms) {
    return state === "retired" ? UNKNOWN : badge("quiet", "unknown");
  }
  const codes = [...new Set(alarms.map(({ code }) => code))];
  return codes.length > 0 ? badge("warn", codes.join(", ")) : badge("good", "none");
}

/** @param {ClusterStatus} status */
function drawMembers({ members, leader, voters }) {
  return table(
    [["Node", "strong"], ["Link", ""], ["Alarms", ""], ["Role", ""], ["Address", "mono"],
      ["Version", ""], ["Lag", "number"]],
    members.map((member) => {
      const { kind, tone, text } = linkOf(member, members);
      const voter = voters.includes(member.actor) ? "voter" : "non-voter";
      const role = member.actor === leader ? "leader" : voter;
      const isLinked = kind === "linked";
      return [
        String(member.actor),
        String(member.actor),
        member.verified === "diverged" ? badge("bad", "diverged")
          : badge(tone, isLinked && member.is_encrypted ? "linked, encrypted" : text),
        drawHealth(member),
        member.state === "active" ? role : member.state,
        member.address,
        member.version || UNKNOWN,
        isLinked || member.lag_ms ? duration(member.lag_ms) : UNKNOWN,
      ];
    }));
}

/** @returns {View} */
export function openView() {
  const draw = () => [
    h("h1", {}, "Cluster"),
    loaded(cluster, "the cluster's status", (status) => h("div.stack", {},
      h("div.pair.uneven", {},
        card(`Links of node ${status.node.actor}`, null, drawPicture(status)),
        card("Changes", null, drawChanges())),
      card("Nodes", null, drawMembers(status)))),
  ];
  return { draw };
}
