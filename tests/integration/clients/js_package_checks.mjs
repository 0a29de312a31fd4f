// Checks of the JavaScript package that the shared scenarios do not make. test_js_package.py runs
// each against a node of its own: node js_package_checks.mjs NAME URL WEIR SOCKET

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import net from "node:net";
import { inspect } from "node:util";
import * as client from "../../../clients/js/src/index.js";
import { errorOfProblem } from "../../../clients/js/src/errors.js";
import { Nodes, Retries } from "../../../clients/js/src/nodes.js";

const { NewEvent, Weir } = client;
const [check, url, program, socketPath] = process.argv.slice(2);
const weir = new Weir(url);
const remove = (id) =>
  execFileSync(program, ["rm", "--yes", id, "--socket", socketPath], { stdio: "pipe" });
const texts = async (reader) => (await reader.toArray()).map((item) => item.text);
const numbers = (count) => Array.from({ length: count }, (_, i) => String(i));
const pattern = (length) => new Uint8Array(length).map((_, i) => i * 7 + (i >> 9));
const nameOf = (bytes) => "sha256-" + createHash("sha256").update(bytes).digest("hex");

// Returns the URL of a proxy to the node. `passes(request, piece, sent)` returns the number of
// bytes of a piece of the answer that get through; if they are fewer, the connection ends there.
async function proxy(passes) {
  return listen((near) => {
    const far = net.connect(new URL(url).port, "127.0.0.1");
    let request = "", sent = 0;
    near.on("data", (bytes) => {
      request = /^(GET|POST|PUT) .*/.exec(bytes.toString("latin1"))?.[0] ?? request;
      sent = 0;
      far.write(bytes);
    });
    far.on("data", (piece) => {
      const count = passes(request, piece, sent);
      sent += piece.length;
      near.write(piece.subarray(0, count));
      if (count < piece.length) {
        far.destroy();
      }
    });
    far.on("error", () => {}).on("close", () => near.end()).unref();
    near.on("close", () => far.destroy());
  });
}

async function listen(onConnection) {
  const server = net.createServer((socket) => onConnection(socket.on("error", () => {}).unref()));
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

// Returns a client that loses the first answer to a request that contains the text.
async function losingOneAnswer(text) {
  let losses = 0;
  return new Weir(await proxy((line) => (line.includes(text) && !losses++ ? 0 : Infinity)));
}

// Imitates a proxy that hides the headers of answers from a page, and a token without --monitor.
// Returns the paths that were asked for.
function hideHeaders() {
  const paths = [], realFetch = fetch;
  globalThis.fetch = async (target, init) => {
    paths.push(new URL(target).pathname);
    const answer = await realFetch(target, init);
    const text = (await answer.text()).replace(/"events":\d+,/, "");
    return new Response(text, { status: answer.status });
  };
  return paths;
}

async function blobBytes(name) {
  const pieces = [];
  for await (const piece of weir.getBlob(name)) {
    pieces.push(piece);
  }
  return new Uint8Array(Buffer.concat(pieces));
}

// Returns a token function, and `revoke`. A node treats a removed token like an expired one.
function newIssuer() {
  const command = ["access", "add", "admin", "--admin", "-q", "--socket", socketPath];
  const admin = new Weir(url, { token: String(execFileSync(program, command, { stdio: "pipe" })) });
  const rights = { produce: "/**", consume: "/**", trim: "/**", delegate: true };
  const issuer = {
    count: 0,
    token: async () => (await admin.addToken(`t${++issuer.count}`, rights)).token,
    revoke: () => admin.removeToken(`t${issuer.count}`),
  };
  return issuer;
}

const checks = {
  async last_reads_again_if_its_event_is_removed_meanwhile() {
    const lines = ['{"mark":"error","type":"urn:weir:gone","detail":"gone"}', '{"mark":"end"}'];
    const url = await listen((socket) => socket.once("data", () => {
      const head = "HTTP/1.1 200 OK\r\nWeir-Cluster: none\r\nConnection: close\r\n\r\n";
      socket.end(`${head}${lines.shift()}\n`);
    }));
    assert.equal(await new Weir(url).last("/a"), undefined);
    assert.deepEqual(lines, []);
  },

  async data_and_names_come_back_unchanged() {
    const bytes = pattern(300);
    const data = ["\ufeffé\n\u2028", bytes.subarray(100), { a: [1] }, null, 0, "", undefined];
    for (const namespace of ["/a b+c/é?&#%", "/star*[x]", "/dots/../x", "/two//parts"]) {
      const { id, count } = await weir.produceBatch(namespace, data, { key: "ключ" });
      assert.equal(count, data.length);
      assert.equal((await weir.get(id)).namespace, namespace);
      assert.equal((await weir.last(namespace)).namespace, namespace);
    }
    const events = await weir.consume("/a b+c/*").toArray();
    assert.deepEqual(events.splice(1, 1)[0].data, bytes.slice(100));
    assert.deepEqual(events.map((e) => e.text), [data[0], '{"a":[1]}', "null", "0", "", ""]);
    assert.ok(events[0].timestamp.getTime() > 0);
    const own = new NewEvent("x", { namespace: "/own", attributes: { b: "=&" } });
    await weir.produceBatch("/shared", [own], { attributes: { a: 1 }, parent: events[0].id });
    const [found] = await weir.consume("/own", { attributes: { b: "=&" } }).toArray();
    assert.deepEqual([found.attributes, found.parent], [{ a: "1", b: "=&" }, events[0].id]);
    assert.equal(await weir.last("/nothing"), undefined);
  },

  async repeated_and_binary_attributes_are_read() {
    await fetch(`${url}/events/a?attr=k=1&attr=k=2&attr=b=%FF`, { method: "POST" });
    const found = await weir.last("/a");
    assert.deepEqual(found.attributes, { k: ["1", "2"], b: "\ufffd" });
    assert.deepEqual(found.toJSON().attributes.b, { base64: "/w==" });
    assert.deepEqual(await texts(weir.consume("/a", { attributes: { k: ["1", "2"] } })), [""]);
  },

  async different_keys_store_different_events() {
    const keys = ["k", '"k"', " k", "k ", "k\\", "é"];
    for (const key of [...keys, ...keys]) {
      await weir.produce("/a", key, { key });
    }
    assert.deepEqual(await texts(weir.consume("/a")), keys);
  },

  async errors_do_not_quote_a_token() {
    const hidesToken = (error) => error instanceof TypeError && !inspect(error).includes("secret");
    await assert.rejects(async () => new Weir(url, { token: "secret\nx" }).last("/a"), hidesToken);
    assert.throws(() => new Weir("http://weir:secret@127.0.0.1:port"), hidesToken);
  },

  async values_that_would_change_are_refused() {
    await assert.rejects(weir.produce("/a", NaN), /NaN cannot be stored/);
    for (const ttl of [NaN, Infinity]) {
      await assert.rejects(weir.produce("/a", "x", { ttl }), { name: "TypeError", message: /ttl/ });
      await assert.rejects(weir.produceBatch("/a", [new NewEvent("x", { ttl })]), TypeError);
    }
    for (const attributes of [{ a: undefined }, { a: Uint8Array.of(1) }, { "a=b": "c" }]) {
      await assert.rejects(weir.consume("/a", { attributes }).toArray(), /the attribute/);
    }
    await assert.rejects(weir.produce("/a", "", { attributes: { a: Uint8Array.of(1) } }), /bytes/);
  },

  async mistakes_are_refused_with_typed_errors() {
    assert.throws(() => new Weir("db1:3000"), TypeError);
    assert.throws(() => new Weir([]), TypeError);
    assert.throws(() => new Weir("http://db1", "http://db2"), /several URLs as an array/);
    await assert.rejects(weir.produce("/a", "x", { expected: 3 }), /no option "expected"/);
    await assert.rejects(weir.produce("/a", new Map([[1, 2]])), /a Map cannot be stored/);
    await assert.rejects(weir.produce("/a", "x", { expect: null }), client.BadRequest);
    assert.throws(() => new client.Append("/a", ["x"], { expect: undefined }), /must be a version/);
    await assert.rejects(weir.produce("/a", "x".repeat(2 << 20)), { type: "too_large" });
    await assert.rejects(weir.produceBatch("/a", "abc"), TypeError);
    await assert.rejects(weir.produceBatch("/a", []), /BadRequest.*at least one event/);
    await assert.rejects(weir.consume("/**a", { follow: true }).toArray(), client.BadRequest);
    await assert.rejects(weir.work("unknown").next(), client.NotFound);
    await assert.rejects(weir.handle("unknown", () => {}, { concurrency: 2 }), client.NotFound);
    await assert.rejects(weir.request("/nobody", "x", { timeout: 50 }), client.NoReply);
    await weir.subscribe("s", "/a");
    await assert.rejects(weir.subscribe("s", "/b"), client.Conflict);
    await weir.unsubscribe("s");
    await weir.unsubscribe("s");
    assert.deepEqual(await texts(weir.consume("/a")), []);
  },

  async update_fails_after_a_real_loss_unless_it_has_on_gone() {
    const ids = [];
    for (const text of numbers(3)) {
      ids.push((await weir.update("/n", () => [text])).id);
    }
    remove(ids[0]);
    remove(ids[2]);
    const message = /onGone.*fromNumber: 2/;
    const gone = { name: "Gone", message, firstRemainingNumber: 2, maybe: false };
    await assert.rejects(weir.update("/n", () => ["x"]), gone);
    const inside = { message: /events\. Earlier numbers remain, and 4 is/, firstNumber: 3 };
    await assert.rejects(weir.update("/n", () => ["x"], { fromNumber: 2 }), inside);
    const seen = [];
    const decide = (events) => seen.push(events.map((item) => item.number)) && ["x"];
    const onGone = (notice) => seen.push(`${notice.first_number} to ${notice.last_number}`);
    assert.equal((await weir.update("/n", decide, { onGone })).number, 4);
    assert.deepEqual(seen, ["1 to 3", [2]]);
  },

  async a_read_by_number_resumes_by_number_and_is_told_once() {
    await weir.produceBatch("/n", numbers(100), { expect: "none" });
    remove((await weir.consume("/n", { fromNumber: 90, limit: 1 }).toArray())[0].id);
    const requests = new Set(), told = [];
    const cut = new Weir(await proxy((request, _, sent) => {
      requests.add(request);
      return Math.max(0, 7001 - sent);
    }));
    const onGone = (notice) => told.push(notice.last_number);
    const read = await texts(cut.consume("/n", { fromNumber: 1, onGone }));
    assert.deepEqual([read, told], [numbers(100).filter((text) => text !== "89"), [90]]);
    assert.ok(requests.size > 1 && ![...requests].some((request) => request.includes("from=")));
  },

  async a_worker_warns_of_removed_jobs() {
    await weir.subscribe("s", "/jobs");
    remove((await weir.produce("/jobs", "removed")).id);
    await weir.produce("/jobs", "kept");
    const warnings = [];
    console.warn = (...parts) => warnings.push(parts.join(" "));
    for await (const job of weir.work("s")) {
      assert.equal(job.text, "kept");
      break;
    }
    assert.deepEqual(warnings, ["weir: s has missed removed events of /jobs"]);
  },

  async reads_that_are_cut_off_deliver_each_event_once() {
    const all = numbers(300).map((text) => text + "é");
    await weir.produceBatch("/n", all, { expect: "none" });
    let cuts = 0;
    const cutting = await proxy((_, piece, sent) => Math.max(0, 7001 + cuts - sent));
    const cut = new Weir([cutting, cutting + "/"], { onRetry: () => cuts++ });
    assert.deepEqual(await texts(cut.consume("/n")), all);
    assert.deepEqual(await texts(cut.consume("/n", { last: 100 })), all.slice(200));
    assert.deepEqual(await texts(cut.consume("/n", { fromNumber: 201 })), all.slice(200));
    const { id } = await weir.last("/n");
    assert.deepEqual(await texts(cut.consume("/n", { last: 99, before: id })), all.slice(200, -1));
    const follow = { follow: true, limit: 100, since: "1h" };
    assert.deepEqual(await texts(cut.consume("/n", follow)), all.slice(0, 100));
    for (const age of ["old", ""]) {
      const values = all.map((text) => new NewEvent(age + text, { namespace: `/k/${text}` }));
      await weir.produceBatch("/k", values);
    }
    assert.deepEqual(await texts(cut.consume("/k/*", { latest: true })), all);
    assert.ok(cuts >= 8, `only ${cuts} answers were cut off`);
  },

  async a_resumed_read_of_the_last_events_does_not_grow() {
    await weir.produceBatch("/n", numbers(300));
    let cuts = 0;
    const cutting = await proxy((_, piece, sent) => (cuts ? Infinity : Math.max(0, 3000 - sent)));
    const read = [];
    for await (const item of new Weir(cutting, { onRetry: () => cuts++ }).consume("/n", {
      last: 100,
    })) {
      if (read.push(item.text) === 1) {
        await weir.produce("/n", "new");
      }
    }
    assert.deepEqual([read, cuts], [numbers(300).slice(200), 1]);
  },

  async an_answer_without_its_end_mark_is_not_complete() {
    const answer = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    const empty = await listen((socket) => socket.on("data", () => socket.end(answer)));
    await assert.rejects(new Weir(empty, { timeout: 500 }).last("/a"), /cut off/);
  },

  async a_garbled_line_does_not_shorten_a_read() {
    await weir.produceBatch("/a", numbers(3));
    const realFetch = globalThis.fetch;
    globalThis.fetch = async (...args) => {
      globalThis.fetch = realFetch;
      const [first] = (await (await realFetch(...args)).text()).split("\n");
      return new Response(`${first}\n<h1>Bad Gateway</h1>\n`);
    };
    assert.deepEqual(await texts(weir.consume("/a", { limit: 3 })), numbers(3));
  },

  async a_signal_ends_a_waiting_read() {
    const stop = new AbortController();
    const options = { follow: true, signal: stop.signal, onCaughtUp: () => stop.abort() };
    await assert.rejects(weir.consume("/a", options).toArray(), { name: "AbortError" });
  },

  async a_signal_ends_a_processor_without_an_error() {
    await weir.produceBatch("/in", numbers(3));
    const copy = (item) => [new client.Append("/out", [item.text])];
    const early = new AbortController(), late = new AbortController();
    const abort = (item) => early.abort() ?? copy(item);
    await weir.process("/position", "/in", abort, { signal: early.signal });
    const waiting = weir.process("/position", "/in", copy, { signal: late.signal });
    await weir.consume("/out", { follow: true, limit: 3 }).toArray();
    late.abort();
    await waiting;
    assert.deepEqual(await texts(weir.consume("/out")), numbers(3));
  },

  async requests_are_repeated_after_a_lost_answer() {
    assert.ok((await (await losingOneAnswer("POST")).produce("/a", "1")).repeated);
    assert.ok((await (await losingOneAnswer("POST")).produce("/a", "2", { key: true })).repeated);
    assert.deepEqual(await texts(weir.consume("/a")), ["1", "2"]);
    assert.equal((await (await losingOneAnswer("POST")).update("/b", () => ["1"])).number, 1);
    await weir.subscribe("s", "/b");
    for await (const job of (await losingOneAnswer("/next")).work("s")) {
      assert.equal(job.attempt, 1);
      break;
    }
  },

  async a_plain_produce_passes_a_silent_node() {
    const silent = await listen(() => {});
    await new Weir([silent, url], { timeout: 9000 }).produce("/a", "x");
    await assert.rejects(new Weir(silent, { timeout: 100 }).produce("/a", "y"), client.Unavailable);
    assert.deepEqual(await texts(weir.consume("/a")), ["x"]);
  },

  async handlers_run_at_once_and_their_failures_come_again() {
    await weir.subscribe("s", "/jobs");
    await weir.produceBatch("/jobs", numbers(3));
    const stop = new AbortController(), errors = [], done = [];
    let running = 0, open;
    const allRunning = new Promise((resolve) => (open = resolve));
    const options = { concurrency: 3, retryDelay: 1, signal: stop.signal };
    await weir.handle("s", async (job) => {
      if (++running === 3) {
        open();
      }
      await allRunning;
      if (job.text === "1" && job.attempt === 1) {
        throw new Error("é".repeat(300));
      }
      if (done.push(`${job.text}:${job.attempt}`) === 3) {
        stop.abort();
      }
    }, { ...options, onError: (error) => errors.push(error.name) });
    assert.deepEqual([done.sort(), errors], [["0:1", "1:2", "2:1"], ["Error"]]);
    assert.ok((await weir.work("s", { idle: 0 }).next()).done);
  },

  async every_failure_backs_off_from_the_attempt_of_its_job() {
    await weir.subscribe("s", "/jobs", { attempts: 0 });
    await weir.produce("/jobs", "x");
    const delays = [], realFetch = globalThis.fetch;
    globalThis.fetch = (target, init) => {
      if (!target.endsWith("/nack")) {
        return realFetch(target, init);
      }
      const { delay, ...rest } = JSON.parse(init.body);
      delays.push(parseInt(delay));
      return realFetch(target, { ...init, body: JSON.stringify({ ...rest, delay: "0s" }) });
    };
    for await (const job of weir.work("s", { retryDelay: 1000 })) {
      if (job.attempt === 11) {
        break;
      }
      if (job.attempt % 2) {
        await job.nack();
      }
    }
    const stop = new AbortController();
    await weir.handle("s", async (job) => {
      if (job.attempt < 14) {
        throw new Error("down");
      }
      await job.nack({ delay: 0 });
      stop.abort();
    }, { retryDelay: 10, retryDelayMax: 30000, signal: stop.signal, onError() {} });
    const expected = [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 20.48, 30].map((s) => s * 1000);
    assert.equal(delays.pop(), 0);
    const ratios = delays.map((ms, i) => ms / expected[i]);
    assert.equal(ratios.length, expected.length);
    assert.ok(ratios.every((r) => r >= 1 && r <= 1.25) && new Set(ratios).size > 3, `${delays}`);
    await assert.rejects(weir.work("s", { retryDelay: "1s" }).next(), RangeError);
    await assert.rejects(weir.handle("s", () => {}, { retryDelayMax: -1 }), RangeError);
  },

  async an_aborted_worker_gives_its_jobs_back_without_an_attempt() {
    await weir.subscribe("s", "/jobs", { attempts: 1, ackWait: 300000 });
    await weir.produceBatch("/jobs", numbers(2));
    const seen = [], errors = [], options = { batch: 2, idle: 10000 };
    const stop = new AbortController();
    for await (const job of weir.work("s", { ...options, signal: stop.signal })) {
      seen.push(`${job.text}:${job.attempt}`);
      stop.abort();
    }
    for (const error of [undefined, new Error("the pool is closed")]) {
      const stop = new AbortController();
      await weir.handle("s", (job) => {
        seen.push(`${job.text}:${job.attempt}`);
        stop.abort();
        throw error ?? stop.signal.reason;
      }, { ...options, signal: stop.signal, onError: ({ message }) => errors.push(message) });
    }
    for await (const job of weir.work("s", options)) {
      await job.ack();
      if (seen.push(`${job.text}:${job.attempt}`) === 5) {
        break;
      }
    }
    assert.deepEqual([seen.join(" "), errors], ["0:1 0:1 0:1 0:1 1:1", ["the pool is closed"]]);
  },

  async after_a_failed_return_the_lease_ends_by_itself() {
    await weir.subscribe("s", "/jobs", { attempts: 1, ackWait: 1000 });
    await weir.produce("/jobs", "x");
    const stop = new AbortController(), realFetch = globalThis.fetch;
    globalThis.fetch = (target, init) => realFetch(target.replace("/return", "/unknown"), init);
    for await (const _ of weir.work("s", { signal: stop.signal })) {
      stop.abort();
    }
    const jobs = weir.work("s", { idle: 10000 });
    assert.equal((await jobs.next()).value.text, "x");
    await jobs.return();
  },

  async a_lost_lease_aborts_the_signal_of_its_job() {
    await weir.subscribe("s", "/jobs", { ackWait: 1000 });
    await weir.produce("/jobs", "x");
    for await (const job of weir.work("s")) {
      const lost = once(job.signal, "abort");
      await fetch(`${url}/subscriptions/s/reset?from=end`, { method: "POST" });
      await lost;
      assert.ok(job.signal.reason instanceof client.LeaseLost);
      await assert.rejects(job.ack(), client.LeaseLost);
      break;
    }
  },

  async jobs_that_were_not_begun_are_not_parked() {
    await weir.subscribe("s", "/jobs", { attempts: 1, ackWait: 300000 });
    await weir.produceBatch("/jobs", numbers(2));
    const begun = [];
    for (const _ of numbers(2)) {
      for await (const job of weir.work("s", { batch: 2, idle: 10000 })) {
        begun.push(job.text);
        await job.ack();
        break;
      }
    }
    assert.deepEqual(begun, numbers(2));
  },

  async any_text_can_be_the_reason_of_a_failure() {
    await weir.subscribe("s", "/jobs");
    await weir.produce("/jobs", "x");
    for await (const job of weir.work("s")) {
      await job.nack({ reason: "a\0\ud800" });
      break;
    }
  },

  async a_lease_is_extended_until_its_ack_is_answered() {
    await weir.subscribe("s", "/jobs", { ackWait: 1000 });
    await weir.produce("/jobs", "x");
    let isExtended = false;
    const losing = await proxy((line) => {
      isExtended ||= line.includes("/extend");
      return line.includes("/ack") && !isExtended ? 0 : Infinity;
    });
    for await (const job of new Weir(losing, { timeout: 10000 }).work("s")) {
      await job.ack();
      assert.ok(!job.signal.aborted);
      break;
    }
  },

  async an_upload_gives_up_if_its_parts_fail() {
    let uploads = 0;
    const realFetch = globalThis.fetch;
    globalThis.fetch = async (target, init) => {
      uploads += target.includes("backwards");
      assert.ok(uploads < 3, "the upload starts over without end");
      return init.method === "POST" ? new Response("", { status: 502 }) : realFetch(target, init);
    };
    await assert.rejects(new Weir(url, { timeout: 1000 }).putBlob("x"), /answered 502/);
  },

  async blobs_are_continued_repaired_and_stored_once() {
    const bytes = pattern(2_500_000), name = nameOf(bytes), namespace = `/blobs/${name}`;
    const version = async () => (await weir.last(namespace)).number;
    await assert.rejects(blobBytes(name), client.NotFound);
    const short = { size: 3, offset: 0, start: 1 };
    await weir.produce(namespace, "bad", { expect: 0, attributes: short });
    await assert.rejects(blobBytes(name), /damaged/);
    const wrong = { size: bytes.length, offset: 0, start: 2 };
    await weir.produce(namespace, "bad", { expect: 1, attributes: wrong });
    const other = pattern(2_400_000);
    for (const content of [bytes, other]) {
      const stop = new AbortController();
      const interrupted = { signal: stop.signal, onProgress: () => stop.abort() };
      await assert.rejects(weir.putBlob(content, interrupted), { name: "AbortError" });
    }
    await assert.rejects(blobBytes(name), /damaged/); // the last complete copy is the short one
    await assert.rejects(blobBytes(nameOf(other)), /incomplete/);
    assert.deepEqual(await Promise.all([weir.putBlob(bytes), weir.putBlob(bytes)]), [name, name]);
    await weir.putBlob(new Blob([bytes]));
    assert.equal(await version(), 5);
    assert.equal(nameOf(await blobBytes(name)), name);
    assert.equal((await blobBytes(await weir.putBlob(""))).length, 0);
    let reads = 0;
    await assert.rejects(weir.putBlob(async function* () {
      yield Uint8Array.of(reads++);
    }), /changed/);
  },

  async stores_a_snapshot_only_if_it_decodes_to_the_same_state() {
    class Seats {
      sold = new Set([7]);
    }
    const shared = { owner: "ada" }, constant = Object.freeze({});
    const entries = { encode: (map) => [...map], decode: (list) => new Map(list) };
    const asObject = { encode: Object.fromEntries, decode: (o) => new Map(Object.entries(o)) };
    const seats = { encode: ({ sold }) => [...sold], decode: (list) => ({ sold: new Set(list) }) };
    const cases = [
      [/key 7 of state changes from Number to String/, new Map([[7, "sold"]]), asObject],
      [/state.a and state.b.0 are one object/, { a: shared, b: [shared] }],
      [/become one object/, [[], []], { encode: () => 0, decode: () => Array(2).fill([]) }],
      [/order/, new Map([["b", 1], ["a", 2]]), { ...entries, encode: (map) => [...map].sort() }],
      [/from Seats to Object/, new Seats(), seats],
      [/state.at changes from Date to String/, { at: new Date() }],
      [/state.mean changes from Number to Null/, { mean: NaN }],
      [/broken/, 1, { encode: String, decode: () => assert.fail("broken") }],
      [undefined, new Map([[7, { list: [1.5, null] }]]), entries],
      [undefined, new Seats(), { ...seats, decode: () => new Seats() }],
      [undefined, { a: constant, b: constant }],
      [/state loses the key 7/, { 7: undefined }],
      [/state gains the key a/, {}, { encode: () => 0, decode: () => ({ a: undefined }) }],
      [/state.0 changes from Undefined to Null/, [undefined]],
      [/state.debt changes from -0 to 0/, { debt: -0 }],
      [/state changes the order of its keys/, { b: 1, a: 2 },
        { encode: ({ a, b }) => [a, b], decode: ([a, b]) => ({ a, b }) }],
      [undefined, { a: undefined }, { encode: () => 0, decode: () => ({ a: undefined }) }],
    ];
    await weir.produce("/show", 1, { expect: 0 });
    for (const [index, [fault, state, conversion]] of cases.entries()) {
      let warning = "";
      console.warn = (text) => (warning = text);
      const snapshots = { folder: `/s${index}`, revision: 1, every: 1, ...conversion };
      const show = new client.Aggregate(
        { initial: () => 0, apply: () => state, snapshots, name: "" });
      await weir.load("/show", show);
      assert.match(warning, fault ?? /^$/);
      assert.equal(!(await weir.last(`/s${index}/show`)), Boolean(fault), warning);
    }
  },

  async refuses_values_that_json_would_empty() {
    const map = new Map([["a", 1]]);
    for (const value of [map, new Set([1]), { toJSON: () => map }]) {
      await assert.rejects(weir.produce("/a", { order: [{ items: value }] }), /in "items" cannot/);
    }
    await assert.rejects(weir.transact([new client.Append("/a", [[map]])]), /a Map/);
    await assert.rejects(weir.produce("/a", 1, { attributes: map }), /fromEntries/);
    await assert.rejects(weir.produce("/a", 1, { attributes: { tags: map } }), /a Map/);
    await assert.rejects(weir.produce("/a", 1, new Map([["expect", 0]])), /must be an object/);
    assert.throws(() => weir.consume("/a", { attributes: map }), /fromEntries/);
    await weir.produce("/a", { empty: {}, mean: null, own: { toJSON: () => [...map] } });
    assert.deepEqual(await texts(weir.consume("/a")), ['{"empty":{},"mean":null,"own":[["a",1]]}']);
  },

  async refuses_errors_and_numbers_that_json_lacks_at_any_depth() {
    const coded = Object.assign(new Error("x"), { code: 7 });
    const others = [new Set(), new Map(), /x/, new Blob(["x"]), new Date(NaN), NaN, -Infinity];
    for (const value of [new Error("x"), coded, ...others]) {
      await assert.rejects(weir.produce("/a", value), /cannot be stored/);
      await assert.rejects(weir.produce("/a", [{ value }]), /in "value" cannot be stored/);
      await assert.rejects(weir.produce("/a", 1, { attributes: { value } }), /cannot be stored/);
    }
    assert.deepEqual(await texts(weir.consume("/a")), []);
  },

  async refuses_an_object_with_only_private_fields() {
    class Money {
      #cents = 5;
      get cents() {
        return this.#cents;
      }
    }
    await weir.produceBatch("/a", [{}, { a: Object.create(null) }, { toJSON: () => ({}) }]);
    await assert.rejects(weir.produce("/a", new Money()), /a Money cannot be stored.*toJSON/);
  },

  async tries_a_refused_snapshot_again_only_when_the_next_is_due() {
    let encodings = 0;
    console.warn = () => {};
    const encode = () => ++encodings;
    const snapshots = { folder: "/s", revision: 1, every: 2, encode, decode: String };
    const load = (more) => weir.load("/a", new client.Aggregate(
      { initial: () => 0, apply: () => 0, snapshots: { ...snapshots, ...more }, name: "" }));
    for (const count of [0, 1, 1, 2]) {
      await weir.produce("/a", 1, { expect: "any" });
      await load();
      await load();
      assert.equal(encodings, count);
    }
    await load({ encode: String, decode: Number });
    assert.ok(await weir.last("/s/a"));
  },

  async gives_up_only_when_each_node_is_foreign() {
    const urls = ["http://127.0.0.1:1", "http://127.0.0.1:2"];
    const retries = new Retries(new Nodes(urls, {}), Infinity);
    const foreign = new client.Unavailable("foreign", { type: "wrong_cluster" });
    await retries.after(foreign, urls[1]);
    await retries.after(foreign, urls[1]); // concurrent calls have moved the client back
    await assert.rejects(retries.after(foreign, urls[0]), /foreign/);
  },

  async a_page_that_sees_no_headers_asks_for_the_status_once_for_many_calls() {
    let now = 1;
    Object.defineProperty(performance, "now", { value: () => now });
    globalThis.origin = "https://shop.example";
    const page = new Weir(url), paths = hideHeaders();
    const statusCount = () => paths.splice(0).filter((path) => path === "/status").length;
    for (let i = 0; i < 5; i++) {
      await page.produce("/a", i);
    }
    assert.ok(statusCount() <= 2);
    now += 5000;
    const controller = new AbortController();
    const aborted = page.produce("/a", "aborted", { signal: controller.signal });
    const others = numbers(20).map((text) => page.produce("/a", text));
    await new Promise(setImmediate);
    controller.abort();
    await assert.rejects(aborted, { name: "AbortError" });
    await Promise.all(others);
    assert.equal(statusCount(), 1);
  },

  async a_page_of_another_origin_compares_the_status_instead_of_sending_the_header() {
    let now = 1, status = "blocked";
    Object.defineProperty(performance, "now", { value: () => (now += 2000) });
    globalThis.origin = "https://shop.example";
    const page = new Weir(url), realFetch = fetch;
    globalThis.fetch = async (target, init) => {
      const isStatus = target.endsWith("/status");
      if (new Headers(init.headers).has("If-Weir-Cluster") || (isStatus && status === "blocked")) {
        throw new TypeError("Failed to fetch"); // as after a refused preflight
      }
      return isStatus && status === "foreign"
        ? new Response("", { status: 401, headers: { "Weir-Cluster": randomUUID() } })
        : realFetch(target, init);
    };
    for (status of ["blocked", "own"]) {
      await page.produce("/a", "1");
      await page.produce("/a", "2");
    }
    assert.deepEqual(await texts(page.consume("/a")), ["1", "2", "1", "2"]);
    status = "foreign";
    await assert.rejects(page.produce("/a", "3"), { name: "Unavailable", type: "wrong_cluster" });
  },

  async a_page_of_another_origin_sends_its_last_id_only_if_the_preflight_allows_it() {
    let now = 1, isAllowed = false, trials = 0, sent;
    Object.defineProperty(performance, "now", { value: () => now });
    globalThis.origin = "https://shop.example";
    const page = new Weir(url), realFetch = fetch;
    globalThis.fetch = async (target, init) => {
      sent = new Headers(init.headers).get("Weir-Last-Id");
      trials += Boolean(sent) && target.endsWith("/status");
      if (sent && !isAllowed) {
        throw new TypeError("Failed to fetch"); // as after a refused preflight
      }
      return realFetch(target, init);
    };
    for (const text of numbers(3)) {
      await page.produce("/a", text);
    }
    assert.equal(trials, 1);
    isAllowed = true;
    now += 60_000;
    const { id } = await page.produce("/a", "4");
    await page.produce("/a", "5");
    assert.deepEqual([trials, sent.split("@")[0]], [2, id]);
  },

  async a_page_of_another_origin_sends_tags_only_if_the_preflight_allows_them() {
    let now = 1, isAllowed = false, trials = 0, losses = 0;
    Object.defineProperty(performance, "now", { value: () => now });
    globalThis.origin = "https://shop.example";
    const page = new Weir(url), realFetch = fetch;
    globalThis.fetch = async (target, init) => {
      const headers = new Headers(init.headers);
      const hasTag = headers.has("Weir-Tag") || headers.has("If-Weir-Node");
      trials += hasTag && target.endsWith("/status");
      const answer = hasTag && !isAllowed ? undefined : await realFetch(target, init);
      if (!answer || (init.method === "POST" && losses-- > 0)) {
        throw new TypeError("Failed to fetch"); // a refused preflight looks like a lost answer
      }
      return answer;
    };
    await page.produce("/a", "1");
    losses = 1;
    await assert.rejects(page.produce("/a", "2"), client.UnknownOutcome);
    [isAllowed, now, losses] = [true, 60_000, 1];
    assert.ok((await page.produce("/a", "3")).repeated);
    assert.deepEqual([trials, await texts(weir.consume("/a"))], [2, ["1", "2", "3"]]);
  },

  async a_produce_is_repeated_at_the_node_to_which_a_reader_has_moved() {
    let losses = 0;
    const better = await proxy((line) => (line.startsWith("POST") && !losses++ ? 0 : Infinity));
    const nodes = new Nodes([url, better], {});
    const call = { method: "POST", body: "x", stores: true, hasTag: true };
    await nodes.call("/events/a", call);
    nodes.changeTo(better);
    assert.ok((await nodes.call("/events/a", call)).json.repeated);
  },

  async a_lane_is_dropped_after_a_pause_by_the_wall_clock() {
    const lanes = [], realFetch = fetch;
    globalThis.fetch = (target, init) => {
      lanes.push(...new Headers(init.headers).get("Weir-Tag")?.split(".", 1) ?? []);
      return realFetch(target, init);
    };
    for (const seconds of [100, 109, 120, 119]) {
      Date.now = () => seconds * 1000;
      await weir.produce("/a", "x");
    }
    assert.deepEqual(lanes.map((lane) => lanes.indexOf(lane)), [0, 0, 2, 3]);
  },

  async calls_tails_blobs_and_processors_outlast_derived_tokens() {
    const issuer = newIssuer();
    const rights = { produceSubtree: "/**", readSubtree: "/**", trimSubtree: "/**" };
    const token = async () => client.deriveToken(await issuer.token(), rights);
    const user = new Weir(url, { token, onRetry: assert.fail });
    for (const count of [1, 2]) {
      await Promise.all(numbers(8).map((text) => user.produce("/many", text)));
      assert.equal(issuer.count, count);
      await issuer.revoke();
    }
    assert.equal((await texts(weir.consume("/many"))).length, 16);
    const tail = user.consume("/a", { follow: true })[Symbol.asyncIterator]();
    for (const text of numbers(3)) {
      await weir.produce("/a", text);
      assert.equal((await tail.next()).value.text, text);
      await issuer.revoke();
    }
    await tail.return();
    assert.equal(await user.putBlob(pattern(3e6)), nameOf(pattern(3e6)));
    await issuer.revoke();
    await user.produce("/large", pattern(1e6));
    await user.process("/position", "/a", async ({ text }) => {
      await (text === "1" && issuer.revoke());
      return [new client.Append("/b", [text])];
    }, { idle: 200 });
    assert.deepEqual(await texts(user.consume("/b")), numbers(3));
  },

  async a_waiting_worker_outlasts_several_tokens() {
    const issuer = newIssuer();
    await weir.subscribe("mail", "/mail");
    const jobs = new Weir(url, { token: issuer.token }).work("mail"), waiting = jobs.next();
    for (const count of [1, 2]) {
      for (let isWaiting = false; !isWaiting;) {
        const hasToken = issuer.count === count;
        isWaiting = (await weir.subscription("mail")).consumers > 0 && hasToken;
      }
      await issuer.revoke();
    }
    await weir.produce("/mail", "x");
    const job = (await waiting).value;
    await issuer.revoke();
    await job.ack();
    await jobs.return();
    assert.deepEqual([job.text, job.attempt, issuer.count], ["x", 1, 4]);
  },

  async a_bad_token_or_function_fails_only_the_current_call() {
    const issuer = newIssuer(), revoked = await issuer.token();
    await issuer.revoke();
    const failing = [() => assert.fail("secret"), () => {}, () => "a\nsecret"];
    const sources = [() => revoked, () => revoked, ...failing, issuer.token];
    const user = new Weir(url, { token: () => sources.shift()() });
    await assert.rejects(user.produce("/a"), { name: "Denied", status: 401 });
    for (const cause of ["AssertionError", "TypeError", "TypeError"]) {
      await assert.rejects(user.produce("/a"), (error) =>
        error.name === "WeirError" && error.cause.name === cause && !/secret/.test(error.message));
    }
    await assert.rejects(user.tokens().next(), { name: "Denied", status: 403 });
    assert.deepEqual(await texts(user.consume("/a")), []);
    const stuck = new Weir(url, { token: () => new Promise(() => {}), timeout: 50 });
    const stop = new AbortController(), aborted = stuck.get("1.1", { signal: stop.signal });
    stop.abort();
    await assert.rejects(aborted, { name: "AbortError" });
    await assert.rejects(stuck.get("1.1"), /the token function has failed/);
  },

  async a_worker_follows_the_backoff_and_ack_wait_of_its_subscription() {
    await weir.subscribe("s", "/a", { ackWait: 3e6, retryDelay: 1e6, retryDelayMax: 2e6 });
    await weir.produceBatch("/a", numbers(9));
    const realFetch = fetch, delays = [], extensions = new EventTarget();
    globalThis.fetch = (target, init) => {
      if (target.endsWith("/nack")) {
        delays.push(JSON.parse(init.body).delay);
      } else if (target.endsWith("/extend")) {
        extensions.dispatchEvent(new Event("sent"));
      }
      return realFetch(target, init);
    };
    const jobs = weir.work("s"), own = weir.work("s", { retryDelay: 0 });
    await (await jobs.next()).value.nack();
    await (await jobs.next()).value.nack({ delay: 5e6 });
    await own.next();
    await own.return();
    assert.deepEqual(delays, [undefined, "5000000ms", "0ms"]);
    const settings = { attempts: 0, concurrency: 7, ackWait: 1500, retryDelay: 1 };
    const { attempts, concurrency, retryDelayMaxMs } = await weir.setSubscription("s", settings);
    assert.deepEqual([attempts, concurrency, retryDelayMaxMs], [0, 7, 2e6]);
    await jobs.next();
    await once(extensions, "sent");
    await jobs.return();
    await assert.rejects(weir.setSubscription("s", { groupKey: "namespace" }), TypeError);
    await assert.rejects(weir.setSubscription("none", settings), client.NotFound);
  },

  async large_and_queued_produces_leave_a_frozen_node() {
    console.warn = () => {};
    const silent = await listen(() => {});
    await new Weir([silent, url], { timeout: 6000 }).produce("/a", pattern(1e6), { key: true });
    let isFrozen = false;
    const realFetch = fetch, user = new Weir([`${url}/first`, url], { timeout: 6000 });
    globalThis.fetch = (target, init) => realFetch(
      isFrozen && target.includes("/first") ? silent : target.replace("/first", ""), init);
    await user.produce("/a");
    isFrozen = true;
    const stop = new AbortController(), { signal } = stop;
    const stuck = numbers(4).map(() => user.produce("/c", "", { signal }).catch(() => {}));
    const ids = await Promise.all(numbers(9).map((text) => user.produce("/b", text)));
    stop.abort();
    await Promise.all(stuck);
    assert.deepEqual(await texts(weir.consume("/b")), numbers(9));
    assert.equal(new Set(ids.map(({ cursor }) => cursor)).size, 1);
  },

  async a_burst_of_produces_needs_two_requests() {
    const realFetch = fetch, counts = [];
    await weir.produce("/first");
    globalThis.fetch = (target, init) => {
      counts.push(init.body.filter((byte) => byte === 10).length);
      return realFetch(target, init);
    };
    await Promise.all(numbers(50).map((text) => weir.produce("/a", text)));
    assert.deepEqual(counts, [1, 49]);
  },

  async a_busy_node_gets_shared_requests_again_and_its_refusal_is_named() {
    console.warn = () => {};
    const realFetch = fetch, problem = { type: "urn:weir:busy", detail: "it has its maximum" };
    let refusals = 5; // the four slots, and the first shared request
    let open = 0, most = 0;
    globalThis.fetch = async (target, init) => {
      if (init.method !== "POST" || refusals-- <= 0) {
        most = Math.max(most, ++open);
        return realFetch(target, init).finally(() => open--);
      }
      const headers = { "Content-Type": "application/problem+json" };
      return new Response(JSON.stringify(problem), { status: 503, headers });
    };
    const ids = await Promise.all(numbers(100).map((text) => weir.produce("/a", text)));
    assert.ok(most <= 8, `${most} requests at once`); // the slots, and the first four calls
    assert.equal(new Set(ids.map(({ id }) => id)).size, 100);
    assert.deepEqual((await texts(weir.consume("/a"))).sort(), numbers(100).sort());
    refusals = Infinity;
    const user = new Weir(url, { timeout: 3000, maxConnections: 2 });
    const refusal = { name: "Unavailable", message: /has its maximum/ };
    await Promise.all(numbers(100).map((text, index) =>
      assert.rejects(user.produce("/b", text, index % 2 ? { key: true } : {}), refusal)));
  },

  async a_full_pool_is_named_and_a_read_does_not_hold_it() {
    const nodes = new Nodes(url, { timeout: 50, maxConnections: 1 });
    nodes.pools[url].enter();
    await assert.rejects(nodes.call("/livez", {}), { name: "Unavailable", message: /maxConn/ });
    const user = new Weir(url, { maxConnections: 1 });
    await user.produceBatch("/a", numbers(2));
    for await (const { text } of user.consume("/a")) {
      await user.produce("/b", text);
    }
    await assert.rejects(user.erase("/a", { before: undefined }), TypeError);
  },

  async an_ack_without_a_token_loses_only_its_lease() {
    console.warn = () => {};
    const issuer = newIssuer();
    await weir.subscribe("s", "/a", { ackWait: 3e6 });
    await weir.produceBatch("/a", numbers(2));
    let token = issuer.token;
    const jobs = new Weir(url, { token: () => token(), timeout: 2000 }).work("s");
    const job = (await jobs.next()).value;
    await issuer.revoke();
    token = assert.fail;
    await assert.rejects(job.ack(), client.LeaseLost);
    token = issuer.token;
    assert.equal((await jobs.next()).value.text, "1");
    await jobs.return();
  },

  async workers_with_idle_and_replies_wait_for_a_token() {
    console.warn = () => {};
    const issuer = newIssuer();
    await weir.subscribe("s", "/a", { ackWait: 3e6 });
    await weir.produceBatch("/a", numbers(2));
    const faults = [assert.fail];
    const user = new Weir(url, { token: () => (faults.pop() ?? issuer.token)(), timeout: 2000 });
    const hang = () => new Promise(() => {});
    for (const [options, fault] of [[{ idle: 30000 }, assert.fail], [{}, hang]]) {
      for await (const job of user.work("s", options)) {
        await issuer.revoke();
        faults.push(fault);
        await job.reply(job.text);
        await job.ack();
        break;
      }
    }
    assert.deepEqual(await texts(weir.consume("/a/reply")), numbers(2));
  },

  async cancelled_produces_leave_nothing_that_keeps_the_program_alive() {
    const user = new Weir(await listen(() => {}), { timeout: 1e9 });
    const stops = numbers(6).map(() => new AbortController());
    const calls = stops.map(({ signal }) => user.produce("/a", "", { signal }).catch(() => {}));
    for (const [index, stop] of stops.entries()) {
      stop.abort();
      await calls[index];
    }
  },

  async the_detail_code_does_not_depend_on_the_text() {
    for (const [problem, code] of [
      [{ detail: "this node needs a token", detail_code: "later" }, "later"],
      [{ detail: "this node needs a token: send it" }, undefined],
      [{ detail: "gone", maybe: true }, "maybe_gone"],
    ]) {
      assert.equal(errorOfProblem({ type: "urn:weir:a", ...problem }, 400).detailCode, code);
    }
  },
};

await checks[check]();
console.log("passed");
