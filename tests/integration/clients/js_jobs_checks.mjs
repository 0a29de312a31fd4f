// The JavaScript package's time limits, replies, and warnings about timers and times.
// test_js_jobs.py runs each check against a node of its own: node js_jobs_checks.mjs NAME URL TOKEN

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { Append, LeaseLost, Weir } from "../../../clients/js/src/index.js";

const REASON = "the job has exceeded its time limit of 300 ms";
const [check, url, token] = process.argv.slice(2);
const weir = new Weir(url, { token });
const warnings = [];
console.warn = (text) => warnings.push(text);
const countWarnings = (part) => warnings.filter((text) => text.includes(part)).length;
const firstParked = async () =>
  (await weir.consume("/$weir/parked/mail", { follow: true, limit: 1 }).toArray())[0];

async function take(act) {
  for await (const job of weir.work("mail", { idle: 10_000 })) {
    await act(job);
    return job;
  }
  assert.fail("no job has come");
}

async function answer(job) {
  await job.reply("done");
  await job.ack();
}

const checks = {
  async the_signal_is_an_ordinary_property_of_a_job() {
    await weir.subscribe("mail", "/mail");
    await weir.produce("/mail", "x");
    await take(async (job) => {
      const { id, ...rest } = job, other = new AbortController().signal;
      assert.ok(rest.signal instanceof AbortSignal);
      assert.equal(rest.signal, job.signal);
      assert.equal(new Proxy(job, {}).signal, job.signal);
      assert.equal(Object.assign(job, { signal: other }).signal, other);
      await job.ack();
    });
  },

  async an_iterator_yields_nothing_once_it_is_told_to_end() {
    await weir.produceBatch("/a", ["1", "2", "3"]);
    for (const end of ["return", "throw"]) {
      const reader = weir.consume("/a"), iterator = reader[Symbol.asyncIterator]();
      await iterator.next();
      const { cursor } = reader, ending = iterator[end]().catch(() => {});
      assert.deepEqual(await iterator.next(), { value: undefined, done: true });
      await ending;
      assert.equal(reader.cursor, cursor);
    }
  },

  async a_handler_that_hangs_fails_its_job_and_loses_its_place() {
    await weir.subscribe("mail", "/mail", { attempts: 2, retryDelay: 10 });
    await weir.produceBatch("/mail", ["hang", "next"]);
    const jobs = [], errors = [], rejects = [];
    await weir.handle("mail", (job) => {
      jobs.push(job);
      return job.text === "hang" && new Promise((_, reject) => rejects.push(reject));
    }, { batch: 2, timeLimit: 300, idle: 1000, onError: (error) => errors.push(error.message) });
    assert.deepEqual(jobs.map((job) => `${job.text} ${job.attempt} ${job.signal.aborted}`).sort(),
      ["hang 1 true", "hang 2 true", "next 1 false"]);
    rejects.forEach((reject) => reject(new Error("late")));
    await assert.rejects(jobs[0].reply("late"), LeaseLost);
    assert.equal((await firstParked()).attributes.reason, REASON);
    assert.deepEqual([errors, await weir.last("/mail/reply")], [[REASON, REASON], undefined]);
    for (const timeLimit of [0, -1, NaN, "1s", null]) {
      await assert.rejects(weir.handle("mail", () => {}, { timeLimit }), RangeError);
    }
  },

  async a_loop_that_hangs_fails_its_job_and_gives_its_batch_back() {
    await weir.subscribe("mail", "/mail", { attempts: 1 });
    await weir.produceBatch("/mail", ["hang", "next"]);
    for await (const job of weir.work("mail", { batch: 2, timeLimit: 300, idle: 200 })) {
      assert.equal(job.text, "hang");
      const other = await take((each) => each.ack());
      assert.deepEqual([other.text, other.attempt], ["next", 1]);
      await assert.rejects(job.ack(), { name: "LeaseLost", message: REASON });
    }
    assert.equal((await firstParked()).attributes.reason, REASON);
  },

  async a_stopped_worker_gives_back_the_job_of_an_aborted_poll() {
    await weir.subscribe("mail", "/mail", { attempts: 1, ackWait: 60_000 });
    await weir.produce("/mail", "x");
    const stop = new AbortController(), realFetch = globalThis.fetch;
    globalThis.fetch = async (...request) => {
      const response = await realFetch(...request);
      if (String(request[0]).includes("/next") && !stop.signal.aborted) {
        stop.abort();
        stop.signal.throwIfAborted();
      }
      return response;
    };
    await weir.handle("mail", assert.fail, { signal: stop.signal });
    assert.equal((await take((job) => job.ack())).attempt, 1);
  },

  async subscribe_takes_a_rate() {
    for (const [rate, count] of [["5/s", 0], [undefined, 0], ["5/1000ms", 0], ["7/s", 1]]) {
      await weir.subscribe("mail", "/mail", { rate });
      assert.equal((await weir.subscription("mail")).rate, "5/1s");
      assert.equal(countWarnings("keeps its rate"), count);
    }
    await weir.subscribe("mail", "/mail", { rate: "none", update: true });
    assert.equal((await weir.subscription("mail")).rate, undefined);
    await assert.rejects(weir.subscribe("mail", "/mail", { rate: 5 }), { name: "BadRequest" });
  },

  async a_request_takes_only_its_child_and_a_retry_is_found_by_correlation() {
    await weir.subscribe("mail", "/mail");
    const rights = { produce: "/mail", consume: "/mail/reply" };
    const caller = new Weir(url, { token: (await weir.addToken("caller", rights)).token });
    const waiting = caller.request("/mail", "x", { timeout: 3000 }).catch((error) => error);
    const attributes = { correlation: (await take((job) => job.park())).id };
    const step = await weir.produce("/step", "x", { attributes }); // the caller may not read it
    await weir.produce("/mail/reply", "step", { attributes, parent: step.id });
    await firstParked();
    assert.equal(await weir.retry("mail"), 1);
    await take(answer);
    assert.match(String(await waiting), /NoReply.*parked/);
    const replies = await caller.consume("/mail/reply", { attributes }).toArray();
    assert.deepEqual(replies.map((reply) => reply.text), ["step", "done"]);
  },

  async the_text_of_a_time_needs_a_zone() {
    for (const since of ["10m", "2020-01-31T10:00:00Z", "2020-01-31 10:00 UTC", new Date()]) {
      await weir.consume("/a", { since, until: "1042.1" }).toArray();
    }
    for (const call of [
      async () => weir.consume("/a", { since: "10:00" }),
      async () => weir.consume("/a", { since: " 2020-01-31 10:00" }),
      async () => weir.consume("/a", { until: "today" }),
      () => weir.subscribe("s", "/a", { since: "2020-01-31" }),
      () => weir.resetSubscription("s", { since: "yesterday" }),
      () => weir.erase("/a", { before: "2020-01-31T10:00" }),
      () => weir.setTokenExpiry("a", "2100-01-31"),
    ]) {
      await assert.rejects(call, { name: "TypeError", message: /10:00:00Z/ }, String(call));
    }
  },

  async a_guess_about_an_expiry_is_logged_once() {
    await weir.addToken("a", { read: "/a", expires: 3_600_000 });
    assert.deepEqual(warnings, []);
    await weir.setTokenExpiry("a", Date.now() + 60_000);
    await weir.setTokenExpiry("a", Date.now() + 60_000);
    assert.equal(warnings.splice(0).length, 1);
  },

  async each_warning_of_a_node_is_logged_once() {
    const texts = ["It is Late", "It is Late", "doubt"];
    const mock = http.createServer((request, response) => {
      response.writeHead(201, { "Weir-Cluster": "0".repeat(32), "Weir-Warning": texts.shift() });
      request.resume().on("end", () => response.end('{"id":"1.1","cursor":"c","parts":[]}'));
    });
    await once(mock.listen(0, "127.0.0.1"), "listening");
    const client = new Weir(`http://127.0.0.1:${mock.address().port}`);
    await client.produce("/a", "x", { delay: 1 });
    await client.produce("/a", "x", { delay: 1 });
    await client.transact([new Append("/a", ["x"], { delay: 1 })]);
    mock.close();
    mock.closeAllConnections();
    assert.deepEqual(warnings, ["weir: It is Late", "weir: doubt"]);
  },

  async a_repeat_tells_of_its_timers_and_warns_if_they_are_cancelled() {
    const later = { delay: 3_600_000 };
    const set = () => weir.produce("/a", "x", { ...later, key: "k" });
    const first = await set();
    assert.ok(!(await set()).cancelled);
    await weir.cancelTimer(first.timer);
    await assert.rejects(set, { name: "Conflict", type: "exists" });
    const parts = [new Append("/a", ["x"]), new Append("/b", ["x"], later)];
    const move = async () => (await weir.transact(parts, { key: "t" })).parts[1];
    const { timer } = await move(), repeat = await move();
    assert.deepEqual([repeat.timer, repeat.cancelled, warnings], [timer, undefined, []]);
    await weir.cancelTimer(timer);
    for (const call of [move, move]) {
      assert.equal((await call()).cancelled, true);
    }
    assert.deepEqual(countWarnings("was set in /b,"), 1);
  },
};

await checks[check]();
console.log("passed");
