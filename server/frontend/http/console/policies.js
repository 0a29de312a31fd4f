// The retention policies, and the dialogs that set and delete them.

import { getLines, request, withQuery } from "./api.js";
import { changeEverywhere, fillForm, linesOf, showPlanDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { bytes, count, counted, duration, sentence } from "./format.js";
import { compileGlob, isExact } from "./glob.js";
import { card, empty, loaded, rowActions, table } from "./widgets.js";

const TIME_UNITS = { d: 86400e3, h: 3600e3, m: 60e3, s: 1e3, ms: 1 };
const SIZE_UNITS = { T: 2 ** 40, G: 2 ** 30, M: 2 ** 20, K: 2 ** 10, "": 1 };
const LIMITS = ["age", "events", "bytes", "last", "keep-after-done", "keep"];
const FRAGILE = {
  "/blobs/": "a blob that loses a part cannot be read",
  "/programs/": "a program that loses its newest version cannot start",
  "/.links/": "a link that loses its position may copy events twice",
};

/** @param {Policy} policy */
export function describeLimits(policy) {
  return [
    policy.age_ms && duration(policy.age_ms),
    policy.events && counted(policy.events, "event"),
    policy.bytes && bytes(policy.bytes),
    policy.last && `last ${count(policy.last)} each`,
    policy.done_by && `until done by ${policy.done_by.join(" and ")}`,
    policy.keep_after_done_ms && `then ${duration(policy.keep_after_done_ms)} more`,
    policy.keep_ms && `and ${duration(policy.keep_ms)} old`,
    policy.skips_leading_dots && "skips leading dots",
    policy.obstacle && `but ${policy.obstacle}`,
  ].filter(Boolean).join(", ");
}

/**
 * Writes a limit without rounding, so that a field which is not edited keeps its value.
 * @param {number | null | undefined} value
 * @param {Record<string, number>} units
 */
function exactly(value, units = { "": 1 }) {
  const unit = value && Object.entries(units).find(([, size]) => value % size === 0);
  return unit ? `${value / unit[1]}${unit[0]}` : "";
}

/**
 * Compares the beginnings of two patterns. It may report an overlap that does not exist.
 * @param {string} a
 * @param {string} b
 */
function mayOverlap(a, b) {
  const [startA, startB] = [a, b].map((pattern) => pattern.replace(/[*?[\\].*/s, ""));
  return (!isExact(a) && startB.startsWith(startA)) || (!isExact(b) && startA.startsWith(startB));
}

/**
 * Warns of the policies, folders and subscriptions that a policy may take events from.
 * @param {string} pattern
 * @param {DotRule} rule
 * @param {string[]} doneBy
 * @param {AbortSignal} signal
 */
async function findSideEffects(pattern, rule, doneBy, signal) {
  /** @type {Policy[]} */
  const policies = await getLines("retention", signal);
  /** @type {Subscription[]} */
  const subscriptions = doneBy.length > 0 ? await getLines("subscriptions", signal) : [];
  const replaced = policies.find((other) => other.pattern === pattern);
  const glob = compileGlob(pattern, rule);
  const warnings = [
    ...policies.filter((other) => other !== replaced && mayOverlap(pattern, other.pattern)).map(
      (other) => `Where ${other.pattern} matches too (${describeLimits(other)}), the policy ` +
        "that removes an event sooner wins."),
    ...Object.entries(FRAGILE)
      .filter(([folder]) => pattern.startsWith(folder) || glob.test(`${folder}name`))
      .map(([folder, harm]) => `It applies to ${folder}: ${harm}.`),
    ...subscriptions
      .filter(({ name, patterns, names }) =>
        !doneBy.includes(name) && [...patterns, ...names].includes(pattern))
      .map(({ name }) => `It does not wait for the subscription ${name}, which may lose jobs.`),
  ];
  return [
    replaced && `It replaces the present limits: ${describeLimits(replaced)}.`,
    ...warnings.map((text) => h("span.warn.tinted", {}, text)),
  ];
}

/**
 * @param {Policy | undefined} policy the one to edit
 * @param {() => void} done
 */
function askToSet(policy, done) {
  const form = fillForm("policy-dialog", {
    glob: policy?.pattern ?? "",
    age: exactly(policy?.age_ms, TIME_UNITS),
    events: exactly(policy?.events),
    bytes: exactly(policy?.bytes, SIZE_UNITS),
    last: exactly(policy?.last),
    "done-by": policy?.done_by?.join("\n") ?? "",
    "keep-after-done": exactly(policy?.keep_after_done_ms, TIME_UNITS),
    keep: exactly(policy?.keep_ms, TIME_UNITS),
  });
  form.glob.disabled = Boolean(policy);
  const title = policy ? "Edit a policy" : "Add a policy";
  showPlanDialog("policy-dialog", title, "Save", async (field, signal) => {
    const pattern = policy?.pattern ?? field("glob");
    const doneBy = linesOf(form["done-by"].value, policy?.done_by);
    const limits = Object.fromEntries(LIMITS.map((key) => [key, field(key)]));
    const path = withQuery("retention", { pattern, ...limits, "done-by": doneBy });
    const dry = await request(withQuery(path, { "dry-run": "true" }), { method: "PUT", signal });
    const due = await dry.json();
    const amount = `${due.at_least ? "at least " : ""}${counted(due.events, "event")}`;
    return {
      effects: [
        due.events > 0 || due.at_least
          ? h("strong.bad.tinted", {}, `It removes ${amount} (${bytes(due.bytes)}) now.`)
          : "It removes no event now.",
        "Events beyond a limit are removed from all nodes, for good.",
        Boolean(due.text) && h("span.warn.tinted", {}, sentence(due.text)),
        ...await findSideEffects(pattern, due, doneBy, signal),
      ],
      apply: () => changeEverywhere(path, { method: "PUT" }).finally(done),
    };
  });
}

/**
 * @param {Policy} policy
 * @param {() => void} done
 */
function askToDelete(policy, done) {
  const path = withQuery("retention", { pattern: policy.pattern });
  const title = `Delete the policy of ${policy.pattern}`;
  showPlanDialog("delete-dialog", title, "Delete", async () => ({
    effects: [
      `These limits end: ${describeLimits(policy)}.`,
      "Events then stay, unless another policy matches. Removed events do not come back.",
    ],
    apply: () => changeEverywhere(path, { method: "DELETE" }).finally(done),
  }));
}

/**
 * @template {Policy} T
 * @param {import("./resource.js").Resource<T[]>} policies
 * @param {() => void} done is called after each attempt at a change
 */
export function policiesCard(policies, done) {
  /** @param {Policy} policy */
  const cellsOf = (policy) => [
    policy.pattern,
    h("div.described", {}, policy.pattern),
    describeLimits(policy),
    rowActions(policy.pattern, () => askToSet(policy, done), () => askToDelete(policy, done)),
  ];
  const add = h("button", { id: "add-policy", onclick: () => askToSet(undefined, done) }, "Add…");
  return card("Retention policies", add, loaded(policies, "the policies", (list) =>
    list.length === 0
      ? empty("No policy limits the events", "Add a policy to remove old events automatically.")
      : table([["Pattern", "mono"], ["Keeps at most", "reason"], ["", "number"]],
        list.map(cellsOf))));
}
