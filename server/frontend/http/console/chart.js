// A line chart of the latest samples. Pointing at a time shows its values in all charts.

import { h, redraw } from "./dom.js";
import { bytes, clock, duration } from "./format.js";
import { card } from "./widgets.js";

/** @typedef {import("./monitor.js").Sample} Sample */
/** @typedef {{label: string, key: keyof Sample}} Series */

const WIDTH = 600;
const HEIGHT = 100;
const SPAN_MS_MIN = 60000;

/**
 * The pointer's place, from 0 at the left edge to 1 at the right edge.
 * @type {number | undefined}
 */
let pointer;

/** @param {PointerEvent & {currentTarget: Element}} event */
function trackPointer(event) {
  const box = event.currentTarget.getBoundingClientRect();
  pointer = event.type === "pointerleave" ? undefined : (event.clientX - box.left) / box.width;
  redraw();
}

/**
 * Returns a round number that is at least `value`, and whose half is round too.
 * @param {number} value
 */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}

/**
 * Draws a line, and the area under it if asked. A missing value interrupts both.
 * @param {{x: number, y: number}[]} points
 * @param {boolean} hasArea
 */
function drawLine(points, hasArea) {
  /** @type {(typeof points)[]} */
  const runs = [[]];
  for (const point of points) {
    if (Number.isNaN(point.y)) {
      runs.push([]);
    } else {
      runs[runs.length - 1].push(point);
    }
  }
  let line = "";
  let area = "";
  for (const run of runs.filter(({ length }) => length > 0)) {
    const steps = run.map(({ x, y }) => `L${x.toFixed(1)} ${y.toFixed(1)}`).join("");
    line += `M${run[0].x} ${run[0].y}${steps}`;
    area += `M${run[0].x} ${HEIGHT}${steps}V${HEIGHT}Z`;
  }
  return [hasArea && h("path.area", { d: area }), h("path.line", { d: line })];
}

/**
 * @param {string} title
 * @param {Sample[]} samples at least one
 * @param {Series[]} series
 * @param {(value: number) => string} format
 */
export function chart(title, samples, series, format) {
  const latest = samples[samples.length - 1];
  const span = Math.max(SPAN_MS_MIN, latest.time - samples[0].time);
  const xOf = (/** @type {Sample} */ { time }) => WIDTH * (1 - (latest.time - time) / span);
  const values = samples.flatMap((sample) => series.map(({ key }) => sample[key] || 0));
  const highest = Math.max(...values) || 2;
  const unit = format === bytes ? 1024 ** Math.floor(Math.log2(highest) / 10) : 1;
  const top = unit * roundUp(highest / unit);
  const pointed = samples.find((sample) => xOf(sample) >= WIDTH * (pointer ?? Infinity));
  const shown = pointed ?? latest;

  const legend = h("div.legend", {}, ...series.map(({ label, key }, index) =>
    h(`span.series-${index}`, {}, label, h("strong", {}, format(shown[key])))));
  const grid = [0, HEIGHT / 2, HEIGHT].map((y) => h("path.grid", { d: `M0 ${y}H${WIDTH}` }));
  const lines = series.map(({ key }, index) => h(`g.series-${index}`, {}, ...drawLine(
    samples.map((sample) => ({ x: xOf(sample), y: HEIGHT * (1 - sample[key] / top) })),
    index === 0)));
  const plot = h("svg", {
    viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
    preserveAspectRatio: "none",
    role: "img",
    "aria-label": `${title} in the last ${duration(span)}`,
    onpointermove: trackPointer,
    onpointerleave: trackPointer,
  }, ...grid, ...lines.reverse(), pointed && h("path.rule", { d: `M${xOf(pointed)} 0V${HEIGHT}` }));

  return card(title, legend, h("div.chart", {},
    h("div.scale", {}, ...[format(top), format(top / 2), "0"].map((text) => h("span", {}, text))),
    plot,
    h("div.times", {},
      h("span", {}, clock(latest.time - span)), h("span", {}, clock(shown.time)))));
}
