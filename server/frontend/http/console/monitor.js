// Watches the node for as long as the page is open, so that charts and the list of cluster changes
// also cover the time spent in other views.

import { getJson, request, withQuery } from "./api.js";
import { counted, sentence } from "./format.js";
import { parseMetrics, perSecond, quantileMs } from "./metrics.js";
import { Resource } from "./resource.js";

const HISTORY_MS = 5 * 60 * 1000;
const PAUSE_MS = 2000;
const FOLLOWERS_PAUSE_MS = 5000;
const FOLLOWERS_TIMEOUT_MS = 60000;
const NAMED_MAX = 3;
const CHANGES_MAX = 20;
const FULL_MESH_MAX = 8; // in a larger cluster, a node links only to some members

/** @typedef {import("./metrics.js").Reading} Reading */
/** @typedef {ReturnType<typeof sampleOf>} Sample */
/** @typedef {{time: number, tone: Tone, text: string}} Change */

/**
 * @param {Reading} before
 * @param {Reading} after
 */
function sampleOf(before, after) {
  return {
    time: after.time,
    eventsIn: perSecond(before, after, "weir_events_received_total"),
    eventsOut: perSecond(before, after, "weir_events_sent_total"),
    bytesIn: perSecond(before, after, "weir_network_received_bytes_total"),
    bytesOut: perSecond(before, after, "weir_network_sent_bytes_total"),
    produceMedian: quantileMs(before, after, "weir_produce_duration_seconds", 0.5),
    produceP99: quantileMs(before, after, "weir_produce_duration_seconds", 0.99),
    syncMedian: quantileMs(before, after, "weir_sync_duration_seconds", 0.5),
    syncP99: quantileMs(before, after, "weir_sync_duration_seconds", 0.99),
  };
}

/** @type {Reading | undefined} */
let lastReading;

/** @type {Resource<Sample[]>} */
export const samples = new Resource(async (signal) => {
  const before = lastReading;
  lastReading = undefined; // after a failure, no rate spans the gap
  const text = await (await request("metrics", { signal })).text();
  const after = parseMetrics(text, Date.now());
  lastReading = after;
  const kept = (samples.value ?? []).filter(({ time }) => time >= after.time - HISTORY_MS);
  return [...kept, sampleOf(before ?? after, after)];
}, PAUSE_MS);

/** @type {Resource<NodeStatus>} */
export const status = new Resource((signal) => getJson("status", signal), PAUSE_MS);

/**
 * The stalled followers come first, then those with parked jobs, then the paused.
 * @type {Resource<Follower[]>}
 */
export const followers = new Resource(async (signal) => {
  /** @type {Follower[]} */
  const all = [];
  let after = "";
  do {
    const page = await getJson(withQuery("followers", { after }), signal);
    all.push(...page.followers);
    after = page.next;
  } while (after);
  const urgency = (/** @type {Follower} */ { stalled, parked, state }) =>
    stalled ? 3 : parked ? 2 : Number(state === "paused");
  return all.sort((a, b) => urgency(b) - urgency(a));
}, FOLLOWERS_PAUSE_MS, FOLLOWERS_TIMEOUT_MS);

/**
 * The newest change comes first.
 * @type {Change[]}
 */
export const changes = [];

/** @type {Resource<ClusterStatus>} */
export const cluster = new Resource(async (signal) => {
  const now = await getJson("cluster", signal);
  if (cluster.value) {
    changes.unshift(...changesBetween(cluster.value, now));
    changes.splice(CHANGES_MAX);
  }
  return now;
}, PAUSE_MS / 2);

/** @param {Member} member */
function isReportedMissing({ actor }) {
  const beginning = `member_unreachable: actor ${actor} `;
  return status.value?.alarms?.some((alarm) => alarm.startsWith(beginning));
}

/**
 * Describes this node's link to a member.
 * @param {Member} member
 * @param {Member[]} members
 * @returns {{kind: "self" | "retired" | "linked" | "indirect" | "lost", tone: Tone, text: string}}
 */
export function linkOf(member, members) {
  if (member.is_self) {
    return { kind: "self", tone: "quiet", text: "this node" };
  }
  if (member.state === "retired") {
    return { kind: "retired", tone: "quiet", text: "retired" };
  }
  if (member.is_connected) {
    return { kind: "linked", tone: "good", text: "linked" };
  }
  const isLarge = members.filter(({ state }) => state === "active").length > FULL_MESH_MAX;
  if (isLarge && !isReportedMissing(member)) {
    return { kind: "indirect", tone: "quiet", text: "not linked" };
  }
  return { kind: "lost", tone: "bad", text: "unreachable" };
}

/**
 * @param {ClusterStatus} before
 * @param {ClusterStatus} after
 */
function changesBetween(before, after) {
  const time = Date.now();
  const known = new Map(
    before.members.map((member) => [member.actor, linkOf(member, before.members).text]));
  /** @type {Change[]} */
  const found = [];
  for (const member of after.members) {
    const { tone, text } = linkOf(member, after.members);
    if (text !== known.get(member.actor)) {
      found.push({ time, tone, text: `Node ${member.actor} is ${text}` });
    }
  }
  if (before.leader !== after.leader) {
    found.unshift(after.leader === null
      ? { time, tone: "warn", text: "This node knows no leader" }
      : { time, tone: "quiet", text: `Node ${after.leader} is the leader` });
  }
  return found;
}

/** Lists the alarms of this node, and then those of the other members. */
export function allAlarms() {
  const own = (status.value?.alarms ?? []).map((line) => {
    const [code, ...text] = line.split(": ");
    return { node: "This node", code, text: text.join(": ") };
  });
  const members = cluster.problem ? [] : cluster.value?.members ?? [];
  const others = members.filter((member) => !member.is_self).flatMap(
    ({ actor, alarms }) => (alarms ?? []).map((alarm) => ({ node: `Node ${actor}`, ...alarm })));
  return [...own, ...others];
}

/** @param {Member[]} members */
function namesOf(members) {
  return `node${members.length > 1 ? "s" : ""} ${members.map(({ actor }) => actor).join(", ")}`;
}

/** @param {Follower[]} some */
function listOf(some) {
  const names = some.slice(0, NAMED_MAX).map(({ name }) => name).join(", ");
  return some.length > NAMED_MAX ? `${names} and ${some.length - NAMED_MAX} more` : names;
}

/**
 * Returns undefined if no follower needs attention.
 * @returns {{tone: Tone, title: string, detail: string} | undefined}
 */
function healthOfFollowers() {
  if (followers.problem) {
    const tone = followers.problem.needsToken ? "quiet" : "warn";
    return { tone, title: "Followers unknown", detail: sentence(followers.problem.message) };
  }
  const stalled = followers.value?.filter((follower) => follower.stalled) ?? [];
  const parking = followers.value?.filter((follower) => follower.parked) ?? [];
  const jobs = counted(parking.reduce((sum, { parked }) => sum + (parked ?? 0), 0), "parked job");
  const advice = parking.length > 0 ? `Retry or discard the ${jobs} of ${listOf(parking)}.` : "";
  if (stalled.length > 0) {
    const title = `${counted(stalled.length, "follower")} stalled`;
    return { tone: "warn", title, detail: `Look at ${listOf(stalled)}. ${advice}` };
  }
  return advice ? { tone: "warn", title: jobs, detail: advice } : undefined;
}

/** @param {Follower[]} all none of which is stalled */
function describeFollowers(all) {
  const remarks = ["paused", "away", "partial", "unknown"].map((state) => {
    const some = all.filter((follower) => follower.state === state);
    return some.length > 0 ? ` ${sentence(`${state}: ${listOf(some)}`)}` : "";
  });
  return remarks.join("") || (all.length > 0 ? " No follower below is stalled." : "");
}

/**
 * Sums up the state of the cluster, worst news first. Returns undefined before the first answer.
 * @returns {{tone: Tone, title: string, detail: string} | undefined}
 */
export function health() {
  if (status.problem) {
    const detail = sentence(status.problem.message);
    if (status.problem.needsToken) {
      return { tone: "quiet", title: "Token needed", detail };
    }
    const title = status.problem.status === 503 ? "Refusing requests" : "No answer";
    return { tone: "bad", title, detail };
  }
  if (!status.value || (!cluster.value && !cluster.problem)) {
    return undefined;
  }
  if (!status.value.alarms) {
    const detail = "This token may not read the node's health. Use a token with --monitor.";
    return healthOfFollowers() ?? { tone: "quiet", title: "Health unknown", detail };
  }
  if (cluster.value && !cluster.value.may_produce) {
    return { tone: "bad", title: "Refusing events", detail: sentence(cluster.value.why_not) };
  }
  return healthOfCluster();
}

/** @returns {{tone: Tone, title: string, detail: string}} */
function healthOfCluster() {
  if (cluster.value?.why_no_leader) {
    const detail = "Plain produces, MQTT and local keys work at this node, and so do reads and " +
      "subscriptions in arrival order. Expected versions, other keys, timers, Redis writes such " +
      `as XADD, and linearizable reads fail. ${sentence(cluster.value.why_no_leader)}`;
    const title = cluster.value.leader ? "Too few voters can store" : "No leader";
    return { tone: "bad", title, detail };
  }
  const members = (cluster.value?.members ?? []).filter(({ state }) => state !== "retired");
  const lost = members.filter((member) => linkOf(member, members).kind === "lost");
  if (lost.length > 0) {
    const detail = `This node has no link to ${namesOf(lost)}. Produces work here, but reads in ` +
      "stable order wait. Start the missing nodes or check the network: they catch up by " +
      "themselves.";
    return { tone: "warn", title: `${counted(lost.length, "node")} unreachable`, detail };
  }
  const alarmsCount = allAlarms().length;
  if (alarmsCount > 0) {
    const detail = "Each alarm below names its node, its cause and what to do.";
    return { tone: "warn", title: counted(alarmsCount, "alarm"), detail };
  }
  if (cluster.problem && !cluster.problem.needsToken) {
    return { tone: "warn", title: "No cluster status", detail: sentence(cluster.problem.message) };
  }
  const trouble = healthOfFollowers();
  if (trouble || !followers.value) {
    return trouble ?? { tone: "quiet", title: "Connected", detail: "Looking at the followers…" };
  }
  const unknown = members.filter(({ alarms }) => !alarms);
  if (unknown.length > 0) {
    const detail = `The health of ${namesOf(unknown)} is unknown here. A node learns the alarms ` +
      "of the nodes that it is linked to.";
    return { tone: "quiet", title: "No known alarms", detail };
  }
  const reach = members.length > 1 ? `All ${members.length} nodes are reachable. ` : "";
  const detail = `${reach}There are no alarms.${describeFollowers(followers.value)}`;
  return { tone: "good", title: "Healthy", detail };
}
