// The list of durable subscriptions, or the subscription that the address names.

import { getJson, getLines } from "./api.js";
import { addressOf, h } from "./dom.js";
import { parkedCell } from "./followers.js";
import { count, duration } from "./format.js";
import { Resource } from "./resource.js";
import { PARKED, SubscriptionView, followerOf, stateOf, titleOf, wantsOf } from "./subscription.js";
import { askToCreate, pathOf } from "./subscription_changes.js";
import { command, empty, loaded, pager, table, tokenHint } from "./widgets.js";

const PAGE_ROWS = 20;
const PAUSE_MS = 2000;

/**
 * @param {number} page from 0
 * @param {AbortSignal} signal
 */
async function loadPage(page, signal) {
  const end = (page + 1) * PAGE_ROWS;
  // Up to half of the subscriptions only keep the progress of another's replay, and are left out.
  /** @type {Subscription[]} */
  const all = await getLines("subscriptions", signal, 2 * end + 1);
  const parked = new Set(all.map(({ name }) => PARKED + name));
  const listed = all.filter(({ name, names }) =>
    names.length !== 1 || !parked.has(names[0]) || !name.endsWith(".replay"));
  // The list itself has no lags, so each row needs a request of its own.
  const rows = listed.slice(end - PAGE_ROWS, end).map(
    (row) => getJson(pathOf(row.name), signal).catch(() => row));
  return { rows: await Promise.all(rows), page, hasMore: listed.length > end };
}

/** @param {Subscription} row */
function cellsOf(row) {
  return [
    row.name,
    h("a.titled", { href: addressOf("subscriptions", { name: row.name }) },
      h("strong", {}, titleOf(row)), h("span.mono.muted", {}, wantsOf(row))),
    stateOf(row),
    count(row.lag_events),
    duration(row.lag_events ? row.lag_ms : null),
    count(row.consumers ?? 0),
    count(row.in_flight ?? 0),
    parkedCell(followerOf(row.name)),
  ];
}

/** @param {{rows: Subscription[], page: number, hasMore: boolean}} list */
function drawList({ rows, page, hasMore }) {
  if (rows.length === 0 && page === 0) {
    return empty("No subscriptions to show",
      tokenHint("A token sees a subscription only if it has --consume for all its events: " +
        "--read is not enough."),
      " A subscription shares events among workers and keeps their position. Press Create, or run",
      command("weir consume --subscription mail -n '/orders/**'"));
  }
  const at = (/** @type {number} */ to) => addressOf("subscriptions", { page: to });
  return h("div.roomy", {},
    table([["Name", "fill"], ["State", ""], ["Lag", "number"], ["Oldest", "number"],
      ["Consumers", "number"], ["In flight", "number"], ["Parked", "number"]], rows.map(cellsOf)),
    (page > 0 || hasMore) && pager(
      ["previous", "‹ Previous", page > 0 && at(page - 1)],
      ["next", "Next ›", hasMore && at(page + 1)]));
}

/**
 * @param {number} page
 * @returns {View}
 */
function openList(page) {
  const list = new Resource((signal) => loadPage(page, signal), PAUSE_MS);
  const create = () => askToCreate((name) => location.assign(addressOf("subscriptions", { name })));
  return {
    draw: () => [
      h("div.toolbar", {},
        h("h1", {}, "Subscriptions"),
        h("button.primary", { id: "create", onclick: create }, "Create…")),
      h("section.card", {}, loaded(list, "the subscriptions", drawList)),
    ],
    close: () => list.close(),
  };
}

/** @returns {View} */
export function openView() {
  /** @type {View | undefined} */
  let view;
  return {
    navigate(parameters) {
      const name = parameters.get("name");
      view?.close?.();
      view = name ? new SubscriptionView(name) : openList(Number(parameters.get("page")) || 0);
    },
    draw: () => view?.draw() ?? [],
    close: () => view?.close?.(),
  };
}
