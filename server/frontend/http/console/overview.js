// The overview: health, alarms, totals, followers, and charts of rates and latencies.

import { chart } from "./chart.js";
import { h, redraw } from "./dom.js";
import { FOLLOWERS_HINT, followerTable } from "./followers.js";
import { bytes, count, counted, duration, rate, sentence } from "./format.js";
import { allAlarms, followers, health, samples, status } from "./monitor.js";
import { card, failure, loaded, loading, stat } from "./widgets.js";

const FOLLOWERS_SHOWN = 8;

let showsAllFollowers = false;

/** @param {ReturnType<typeof allAlarms>} alarms */
function drawAlarms(alarms) {
  const hint = h("span.muted", {}, "More about each code: docs/alarms.md");
  return card("Alarms", hint, h("ul.alarms", {}, ...alarms.map(({ node, code, text }) =>
    h("li", {}, h("strong", {}, node), h("code", {}, code), h("span", {}, sentence(text))))));
}

/** @param {NodeStatus} node */
function drawTotals(node) {
  const used = node.disk_used_bytes ?? 0;
  const free = node.disk_free_bytes ?? 0;
  const disk = stat("Disk", bytes(used), `${bytes(free)} free`);
  disk.append(h("progress", { max: used + free, value: used, "aria-label": "Disk space used" }));
  const devices = node.devices ? `, ${counted(node.devices, "device")}` : "";
  return h("div.stats", {},
    stat("Events", count(node.events), `${bytes(node.bytes)} in all`),
    stat("Namespaces", count(node.namespaces), "on this node"),
    stat("Memory", bytes(node.resident_bytes ?? node.memory_bytes),
      counted(node.connections ?? 0, "connection") + devices),
    disk);
}

/** @param {import("./monitor.js").Sample[]} history */
function drawCharts(history) {
  return h("div.pair", {},
    chart("Events per second", history,
      [{ label: "In", key: "eventsIn" }, { label: "Out", key: "eventsOut" }], rate),
    chart("Bytes per second", history,
      [{ label: "In", key: "bytesIn" }, { label: "Out", key: "bytesOut" }], bytes),
    chart("Produce latency", history,
      [{ label: "Median", key: "produceMedian" }, { label: "p99", key: "produceP99" }], duration),
    chart("Disk sync latency", history,
      [{ label: "Median", key: "syncMedian" }, { label: "p99", key: "syncP99" }], duration));
}

function drawFollowers() {
  const total = followers.value?.length ?? 0;
  const onclick = () => {
    showsAllFollowers = !showsAllFollowers;
    redraw();
  };
  const toggle = total > FOLLOWERS_SHOWN && h("button.plain", { onclick },
    showsAllFollowers ? "Show fewer" : `Show all ${count(total)}`);
  return card("Followers", toggle, loaded(followers, "the followers", (all) => total === 0
    ? h("p.note", {}, "Workers, links, archives, backups and processors appear here.",
      FOLLOWERS_HINT)
    : followerTable(showsAllFollowers ? all : all.slice(0, FOLLOWERS_SHOWN))));
}

function draw() {
  const node = status.value;
  const state = health();
  if (!node || !state) {
    return [status.problem ? failure(status.problem, "the status") : loading()];
  }
  const alarms = allAlarms();
  const uptime = duration(1000 * node.uptime_seconds);
  return [
    h(`div.health.${state.tone}`, {},
      h("div", { role: "status" }, h("h1", {}, state.title), h("p.muted", {}, state.detail)),
      h("span.muted", {}, `weir ${node.version} · up ${uptime}`)),
    alarms.length > 0 && drawAlarms(alarms),
    node.alarms && drawTotals(node),
    drawFollowers(),
    loaded(samples, "the metrics", drawCharts),
  ];
}

/** @returns {View} */
export function openView() {
  return { draw };
}
