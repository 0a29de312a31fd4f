// Creates, changes and deletes durable subscriptions, each after showing what the change will do.
//
// A plan is made with reads alone. Its start is fixed when it is made, so "1h" still means the
// time that the user saw when they confirm.

import { Problem, checkedLines, getJson, getLines, request, toProblem, withQuery } from "./api.js";
import { announce, change, fillForm, linesOf, showPlanDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { count, counted, dateTime } from "./format.js";
import { escapeGlob, isExact } from "./glob.js";
import { findConflict, trimMatch } from "./matches.js";
import { PLACE_FORMS, parsePlace, startAt } from "./place.js";

const COUNTED_MAX = 10000;
const COUNTED_LENGTH_MAX = 32 << 20;

/** @param {string} name */
export function pathOf(name) {
  return `subscriptions/${encodeURIComponent(name)}`;
}

/**
 * Throws unless a subscription to these patterns can start at the number.
 * @param {number} number
 * @param {string[]} patterns
 * @param {AbortSignal} signal
 */
async function checkNumber(number, patterns, signal) {
  if (patterns.length !== 1 || !isExact(patterns[0])) {
    throw new Problem(400, "Only a subscription to exactly one namespace can start at a number");
  }
  // A namespace without events is not listed, but may have a version. Then the node decides.
  /** @type {NamespaceRow[]} */
  const [row] = await getLines(withQuery("namespaces", { namespace: patterns }), signal);
  const next = (row?.version ?? 0) + 1;
  if (row && number > next) {
    throw new Problem(400, `The next number of this namespace is ${next}: start there or before`);
  }
}

/**
 * @param {string} text
 * @param {string[]} patterns of the subscription
 * @param {AbortSignal} signal
 * @returns {Promise<Query>}
 */
async function parseStart(text, patterns, signal) {
  if (text === "beginning" || text === "end") {
    return { from: text };
  }
  const place = parsePlace(text);
  if (!place) {
    throw new Problem(400, `${PLACE_FORMS} Or write beginning or end`);
  }
  if (place.kind === "number") {
    await checkNumber(Number(place.text), patterns, signal);
  }
  return startAt(place);
}

/**
 * Returns the path that reads the events of a subscription.
 * @param {string[]} patterns
 * @param {Subscription} subscription
 */
function sourceOf(patterns, { attributes, any_attributes: any, not_before: notBefore }) {
  /** @param {string} base64 */
  const encodeBytes = (base64) => [...atob(base64)].map(
    (letter) => `%${letter.charCodeAt(0).toString(16).padStart(2, "0")}`).join("");
  /** @type {(name: string, matches: Match[]) => string} */
  const encode = (name, matches) => matches.map(({ key, value, value_base64: base64 = "" }) =>
    `&${name}=${encodeURIComponent(`${key}=${value ?? ""}`)}${encodeBytes(base64)}`).join("");
  const query = { namespace: patterns, "not-before": notBefore ?? "", "on-gone": "continue" };
  return withQuery("events", query) + encode("attr", attributes) + encode("attr-any", any);
}

/**
 * Counts events by reading them, up to a limit.
 * @param {string} path
 * @param {AbortSignal} signal
 */
async function countEvents(path, signal) {
  /** @type {StoredEvent | undefined} */
  let first;
  let [total, length] = [0, 0];
  for await (const batch of checkedLines(withQuery(path, { limit: COUNTED_MAX }), signal)) {
    for (const event of batch.filter((line) => !line.mark)) {
      first ??= event;
      total += 1;
      length += (event.data ?? event.data_base64 ?? "").length;
    }
    if (length >= COUNTED_LENGTH_MAX) {
      break;
    }
  }
  return { first, total, isPartial: total >= COUNTED_MAX || length >= COUNTED_LENGTH_MAX };
}

/**
 * Says which stored events a subscription delivers from this start.
 * @param {string} source
 * @param {Query} start
 * @param {AbortSignal} signal
 */
async function describeStart(source, start, signal) {
  let range = start;
  if ("from-number" in start) {
    // A subscription also delivers the plain events after that number, which a read leaves out.
    const [numbered] = await getLines(withQuery(source, { ...start, limit: 1 }), signal);
    range = { from: numbered?.id ?? "end" };
  }
  const { first, total, isPartial } = await countEvents(withQuery(source, range), signal);
  if (!first) {
    return "It will deliver no stored event, only new events.";
  }
  return h("span", {}, "It will deliver ",
    h("strong", {}, `${isPartial ? "at least " : ""}${counted(total, "stored event")}`),
    `, then new events. The first is from ${dateTime(first.timestamp)}`,
    first.number !== undefined && `, number ${first.number}`,
    ", in ", h("bdi", {}, first.namespace), ".");
}

/**
 * Warns of each policy that removes the events which this subscription has finished.
 * @param {string} name
 * @param {string} effect
 * @param {AbortSignal} signal
 */
async function describePolicies(name, effect, signal) {
  /** @type {Policy[] | undefined} */
  const policies = await getLines("retention", signal).catch((error) => {
    if (toProblem(error).needsToken) {
      return undefined;
    }
    throw error;
  });
  if (!policies) {
    return [`This token may not list policies. If a policy waits for this subscription, ${effect}`];
  }
  return policies.filter((policy) => policy.done_by?.includes(name)).map(({ pattern }) =>
    h("span.warn.tinted", {},
      "The policy of ", h("bdi", {}, pattern), ` waits for this subscription: ${effect}`));
}

/** @param {Subscription} subscription */
function describeLag({ lag_events: lag }) {
  return lag === null ? "an unknown number of unfinished events"
    : lag === 0 ? "no unfinished events" : counted(lag, "unfinished event");
}

/**
 * Throws unless the name is free.
 * @param {string} name
 * @param {AbortSignal} signal
 */
async function checkName(name, signal) {
  if (name === "" || name.startsWith(".")) { // the browser would drop "." or ".." from the path
    throw new Problem(400, "A subscription needs a name that does not begin with a dot");
  }
  const existing = await getJson(pathOf(name), signal).catch((error) => {
    if (toProblem(error).status !== 404) {
      throw error;
    }
  });
  if (existing) {
    throw new Problem(409, "A subscription of this name exists already");
  }
}

/** @param {(name: string) => void} done */
export function askToCreate(done) {
  showPlanDialog("create-dialog", "Create a subscription", "Create", async (field, signal) => {
    const name = field("subscription");
    const patterns = linesOf(field("patterns"));
    const [attr, any] = ["attr", "attr-any"].map((key) => linesOf(field(key)).map(trimMatch));
    const selection = { namespace: patterns, attr, "attr-any": any };
    const conflict = findConflict(attr);
    const start = await parseStart(field("start"), patterns, signal);
    const options = Object.fromEntries(
      ["group-key", "attempts", "ack-wait"].map((key) => [key, field(key)]));
    await checkName(name, signal);
    const source = withQuery("events", { ...selection, "on-gone": "continue" });
    return {
      effects: [
        conflict && h("span.warn.tinted", {}, conflict.text, " For either, move them to Any of."),
        await describeStart(source, start, signal),
        "The cluster keeps its position until you delete it. Events wait until a consumer starts.",
        ...await describePolicies(name, "it may remove the events before the start.", signal),
      ],
      async apply() {
        const path = withQuery(pathOf(name), { ...selection, ...start, ...options });
        if ((await change(path, { method: "PUT" })).status !== 201) {
          throw new Problem(409, "This subscription was created meanwhile, and keeps its position");
        }
        done(name);
      },
    };
  });
}

/**
 * @param {string} name
 * @param {string} title
 * @param {(subscription: Subscription) => void} done
 */
export function askToReset(name, title, done) {
  showPlanDialog("reset-dialog", `Reset ${title}`, "Reset", async (field, signal) => {
    /** @type {Subscription} */
    const subscription = await getJson(pathOf(name), signal);
    const patterns = [...subscription.patterns, ...subscription.names.map(escapeGlob)];
    const start = await parseStart(field("start"), patterns, signal);
    const { consumers, in_flight: inFlight } = subscription;
    const path = withQuery(`${pathOf(name)}/reset`, start);
    const dry = await request(withQuery(path, { "dry-run": "true" }), { method: "POST", signal });
    const { text: skipped } = await dry.json();
    return {
      effects: [
        `Its position is discarded. It now has ${describeLag(subscription)}.`,
        await describeStart(sourceOf(patterns, subscription), start, signal),
        Boolean(skipped) && h("span.warn.tinted", {}, `As of now, ${skipped}.`),
        "Events before the new start are skipped. Later events come again, even if they were done.",
        Boolean(consumers) && `Attached consumers (${count(consumers)}) go on from the new start.`,
        Boolean(inFlight) && `Events in flight (${count(inFlight)}) can no longer be acknowledged.`,
        ...await describePolicies(name, "it may remove the skipped events for good.", signal),
      ],
      apply: async () => done((await change(path, { method: "POST" })).body),
    };
  });
}

/**
 * @param {string} name
 * @param {Query} options
 * @returns {Promise<Subscription>}
 */
async function tune(name, options) {
  return (await change(withQuery(pathOf(name), options), { method: "PATCH" })).body;
}

/**
 * Pauses a subscription, or resumes a paused one.
 * @param {Subscription} subscription
 * @param {string} title
 * @param {(subscription: Subscription) => void} done
 */
export function askToPause(subscription, title, done) {
  const { name, paused, rate } = subscription;
  const verb = paused ? "Resume" : "Pause";
  showPlanDialog("confirm-dialog", `${verb} ${title}`, verb, async () => ({
    effects: paused
      ? [`It delivers again, ${rate ? `at most ${rate}` : "without a rate limit"}.`,
        `It has ${describeLag(subscription)}.`]
      : ["It delivers nothing until it is resumed. New events wait.",
        "Consumers stay connected, and finish the events that they have."],
    apply: () => tune(name, { paused: String(!paused) }).then(done),
  }));
}

/**
 * @param {Subscription} subscription
 * @param {string} title
 * @param {(subscription: Subscription) => void} done
 */
export function askForRate({ name, rate: before }, title, done) {
  fillForm("rate-dialog", { rate: before ?? "" });
  showPlanDialog("rate-dialog", `Limit the rate of ${title}`, "Save", async (field) => {
    const rate = field("rate") || "none";
    if (!/^(none|\d+\/\w+)$/.test(rate)) {
      throw new Problem(400, "Write it as EVENTS/PERIOD, such as 100/1s or 5/1m");
    }
    return {
      effects: [
        `Limit until now: ${before ?? "none"}`,
        rate === "none" ? "It will deliver as fast as its consumers work."
          : `All its consumers together will get at most ${rate}, repeats included.`,
      ],
      apply: () => tune(name, { rate }).then(done),
    };
  });
}

/**
 * @param {string} name
 * @param {string} title
 * @param {() => void} done
 */
export function askToDelete(name, title, done) {
  showPlanDialog("delete-dialog", `Delete ${title}`, "Delete", async (_, signal) => {
    /** @type {Subscription} */
    const subscription = await getJson(pathOf(name), signal);
    const { consumers } = subscription;
    return {
      effects: [
        `Its position is lost for good. It has ${describeLag(subscription)}.`,
        Boolean(consumers) && `Attached consumers (${count(consumers)}) end with an error.`,
        "No event is removed, and its parked events stay.",
        ...await describePolicies(name, "it stops removing finished events.", signal),
      ],
      async apply() {
        await change(pathOf(name), { method: "DELETE" });
        done();
      },
    };
  });
}

/**
 * @param {string} name
 * @param {"retry" | "discard"} action
 * @param {() => void} done is called after each attempt
 */
export function askToUnpark(name, action, done) {
  const [id, verb, result, effect] = action === "retry"
    ? ["confirm-dialog", "Retry", "Retried",
      "This subscription gets the events again, with fresh attempts. Other readers do not."]
    : ["delete-dialog", "Discard", "Discarded", "They are dropped for good. Their originals stay."];
  showPlanDialog(id, `${verb} all parked events?`, verb, async () => ({
    effects: [effect, "Only an administrator may do this."],
    async apply() {
      const { body } = await change(`${pathOf(name)}/${action}`, { method: "POST" }).finally(done);
      announce("good", `${result} ${counted(body.retried ?? body.discarded, "event")}.`);
    },
  }));
}
