// Reads the Prometheus text of GET /metrics, and derives rates and latencies from two readings.

/**
 * The value of each metric, added up over its labels. The buckets of a histogram stay apart, by
 * their upper bound in seconds.
 * @typedef {object} Reading
 * @property {number} time in milliseconds
 * @property {Map<string, number>} totals
 * @property {Map<string, Map<number, number>>} buckets
 */

/**
 * @param {string} text
 * @param {number} time
 * @returns {Reading}
 */
export function parseMetrics(text, time) {
  /** @type {Reading} */
  const reading = { time, totals: new Map(), buckets: new Map() };
  for (const [, name, labels, value] of text.matchAll(/^(\w+)(\{.*\})? (\S+)$/gm)) {
    const bound = name.endsWith("_bucket") && /\ble="([^"]+)"/.exec(labels);
    if (bound) {
      const buckets = reading.buckets.get(name) ?? new Map();
      const upper = bound[1] === "+Inf" ? Infinity : Number(bound[1]);
      reading.buckets.set(name, buckets.set(upper, (buckets.get(upper) ?? 0) + Number(value)));
    } else {
      reading.totals.set(name, (reading.totals.get(name) ?? 0) + Number(value));
    }
  }
  return reading;
}

/**
 * Returns the increase of a counter per second, or NaN if the node has restarted in between.
 * @param {Reading} before
 * @param {Reading} after
 * @param {string} name
 */
export function perSecond(before, after, name) {
  const increase = (after.totals.get(name) ?? NaN) - (before.totals.get(name) ?? NaN);
  return increase >= 0 ? (1000 * increase) / (after.time - before.time) : NaN;
}

/**
 * Estimates a quantile in milliseconds, by interpolating within its bucket. Returns NaN if the
 * histogram got no new values.
 * @param {Reading} before
 * @param {Reading} after
 * @param {string} name
 * @param {number} fraction
 */
export function quantileMs(before, after, name, fraction) {
  const earlier = before.buckets.get(`${name}_bucket`);
  const added = [...(after.buckets.get(`${name}_bucket`) ?? [])].map(
    ([bound, total]) => ({ bound, total: total - (earlier?.get(bound) ?? NaN) }));
  const rank = fraction * (added.at(-1)?.total ?? NaN);
  if (!(rank > 0)) {
    return NaN;
  }
  const index = added.findIndex(({ total }) => total >= rank);
  const lower = added[index - 1] ?? { bound: 0, total: 0 };
  const upper = added[index];
  const share = (rank - lower.total) / (upper.total - lower.total);
  const width = upper.bound === Infinity ? 0 : upper.bound - lower.bound;
  return 1000 * (lower.bound + share * width);
}
