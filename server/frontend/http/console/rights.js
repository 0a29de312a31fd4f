// The rights and the expiry of a token or a rule.

import { h } from "./dom.js";
import { dateTime } from "./format.js";
import { badge } from "./widgets.js";

export const LISTS = /** @type {const} */ (["produce", "read", "consume", "trim"]);
export const FLAGS = /** @type {const} */ (["admin", "monitor", "delegate", "url"]);

/** @param {Rights} rights */
export function describeRights(rights) {
  return [
    ...FLAGS.filter((flag) => rights[flag]),
    ...LISTS.filter((key) => rights[key]?.length).map((key) => `${key} ${rights[key]?.join(", ")}`),
  ].join(" · ") || "none";
}

/** @param {{expires: string | null}} holder */
export function drawExpiry({ expires }) {
  if (!expires) {
    return h("span.muted", {}, "never");
  }
  return Date.parse(expires) <= Date.now() ? badge("bad", "expired")
    : h("time", { title: dateTime(expires) }, dateTime(expires).slice(0, 10));
}
