// Runs the commands of package_client.py with the JavaScript package. The arguments are
// the URLs of the nodes. Commands, items and results are lines of JSON.

import { createReadStream, createWriteStream } from "node:fs";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream/promises";
import {
  Aggregate, Append, Cancel, Check, LeaseLost, NewEvent, Park, Trim, Weir, WeirError, patternOf,
} from "../../../../clients/js/src/index.js";
import { compilePattern } from "../../../../clients/js/src/pattern.js";

const milliseconds = (seconds) => (seconds === undefined ? undefined : seconds * 1000);
const camelCase = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
const keepUndefined = (_, value) => value ?? null;
const print = (line) => process.stdout.write(JSON.stringify(line, keepUndefined) + "\n");
const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const bytesOf = (hex) => Buffer.from(hex, "hex");
const tokenFile = process.env.ADAPTER_TOKEN_FILE;

async function readToken() {
  const text = (await readFile(tokenFile, "utf8")).trim();
  if (text === "fail") {
    throw new Error("no token");
  }
  if (text === "hang") {
    process.stderr.write("token function hangs\n");
    await new Promise(() => {});
  }
  return text;
}

const pem = process.env.ADAPTER_CERTIFICATE && await readFile(process.env.ADAPTER_CERTIFICATE);
const weir = new Weir(process.argv.slice(2), {
  tls: pem && { cert: pem, key: pem },
  token: tokenFile ? readToken : process.env.WEIR_TOKEN,
  maxConnections: Number(process.env.ADAPTER_MAX_CONNECTIONS ?? 32),
  cluster: process.env.ADAPTER_CLUSTER,
  timeout: milliseconds(process.env.ADAPTER_TIMEOUT),
});

const DURATIONS = [
  "ack_wait", "age", "expires", "keep", "keep_after_done", "retry_delay", "retry_delay_max",
];

// Converts the names and units of Python.
const optionsOf = (options) => Object.fromEntries(Object.entries(options).map(([key, value]) =>
  [camelCase(key), DURATIONS.includes(key) ? milliseconds(value) : value]));

function withdrawal(balance, amount, raises) {
  if (balance < amount && raises) {
    throw new WeirError("not enough money");
  }
  return balance >= amount ? [-amount] : [];
}

const outcome = (produced) => produced && { number: produced.number, repeated: produced.repeated };

const timerOf = (delay, at) => ({ delay: milliseconds(delay), at: at && new Date(at) });
const rowOf = ({ id, namespace, due, text, cut }) => ({ id, namespace, due, text, cut });

function partOf({ namespace, events, expect, delay, at, cancel, ...bound }) {
  if (cancel) {
    return new Cancel(namespace, cancel);
  }
  if (Object.keys(bound).length > 0) {
    return new Trim(namespace, bound);
  }
  const eventOf = ({ data, ...options }) => new NewEvent(data, options);
  const list = events?.map((each) => (typeof each === "object" ? eventOf(each) : each));
  const options = expect === undefined ? {} : { expect };
  return list
    ? new Append(namespace, list, { ...options, ...timerOf(delay, at) })
    : new Check(namespace, options);
}

const account = (snapshots, applied = [], name = "") => new Aggregate({
  name: name ?? undefined,
  initial: () => 0,
  apply: (balance, item) => applied.push(item) && balance + item.json(),
  snapshots,
});

function parkInHandler(subscription) {
  const stop = new AbortController();
  return weir.handle(subscription, (job) => {
    print({ item: { text: job.text, attempt: job.attempt } });
    stop.abort();
    throw new Park("hopeless");
  }, { signal: stop.signal });
}

const commands = {
  async produce({ namespace, hex = "", data = bytesOf(hex), delay, at, cancel_after, ...options }) {
    const signal = cancel_after && AbortSignal.timeout(Math.ceil(milliseconds(cancel_after)));
    const all = { ...options, ...timerOf(delay, at), signal };
    try {
      return { number: null, ...(await weir.produce(namespace, data, all)) };
    } catch (error) {
      if (!signal?.aborted) {
        throw error;
      }
      return { cancelled: true };
    }
  },

  produce_many({ callers }) {
    const runs = callers.map(async (events) => {
      const results = [];
      for (const item of events) {
        results.push(await commands.produce(item).then(
          ({ id, repeated, nodes, cancelled }) =>
            (cancelled ? { cancelled } : { id, repeated, nodes }),
          ({ name, message }) => ({ error: name, detail: message })));
      }
      return results;
    });
    print({ item: { started: true } });
    return Promise.all(runs);
  },

  async produce_batch({ namespace, hex, data = hex.map(bytesOf), delay, ...options }) {
    const all = { ...options, ...timerOf(delay) };
    const { id, count, repeated, nodes } = await weir.produceBatch(namespace, data, all);
    return { id, count, repeated, nodes };
  },

  async timers({ pattern, linearizable }) {
    const rows = [];
    for await (const timer of weir.timers(pattern, { linearizable })) {
      rows.push(rowOf(timer));
    }
    return rows;
  },

  timer: async ({ id, linearizable }) => rowOf(await weir.timer(id, { linearizable })),
  cancel_timer: ({ id }) => weir.cancelTimer(id),

  async consume({ patterns, gone, until, ...options }) {
    const onGone = gone ? () => print({ item: { gone: true } }) : undefined;
    const events = weir.consume(patterns,
      { ...optionsOf(options), until: until && new Date(until), onGone });
    for await (const { id, namespace, attributes, data, cursor } of events) {
      const [text, hex] = ["utf8", "hex"].map((form) => Buffer.from(data).toString(form));
      print({ item: { id, namespace, attributes, text, hex, cursor } });
    }
  },

  subscribe: ({ name, patterns, ...options }) => weir.subscribe(name, patterns, optionsOf(options)),
  change: ({ name, ...options }) => weir.setSubscription(name, optionsOf(options)),
  pause: ({ name, paused }) => weir.setSubscription(name, { paused }),
  limit_rate: ({ name, per_minute: jobs }) =>
    weir.setSubscription(name, { rate: jobs ? `${jobs}/60s` : "none" }),
  state: ({ name }) => weir.subscription(name),

  async work({ subscription, batch, idle, hold, reply, once, fail = 0, delay, stop_after, park }) {
    if (park === "handler") {
      return parkInHandler(subscription);
    }
    let count = 0;
    for await (const job of weir.work(subscription, { batch, idle: milliseconds(idle) })) {
      print({ item: { id: job.id, text: job.text, attempt: job.attempt } });
      if (park) {
        return job.park({ reason: "hopeless" });
      }
      if (hold) {
        await input.next();
      }
      if (reply && job.text === "fail") {
        await job.reply("refused", { error: "refused" });
      } else if (reply) {
        await job.reply(job.text.toUpperCase(), { once });
      }
      const failure = { reason: "failed", delay: milliseconds(delay) };
      await (job.attempt <= fail ? job.nack(failure) : job.ack()).catch((error) => {
        if (!(error instanceof LeaseLost)) {
          throw error;
        }
      });
      if (++count === stop_after) {
        break;
      }
    }
  },

  async request({ namespace, data, timeout }) {
    return (await weir.request(namespace, data, { timeout: milliseconds(timeout) })).text;
  },

  async increment({ namespace }) {
    const { number } = await weir.update(namespace, (events) => [String(events.length + 1)]);
    return { number };
  },

  async withdraw({ namespace, amount, raises, key, skip_plain: skipPlain }) {
    const decide = (events) =>
      withdrawal(events.reduce((sum, item) => sum + item.json(), 0), amount, raises);
    return outcome(await weir.update(namespace, decide, { key, skipPlain }));
  },

  transact: ({ parts, key }) => weir.transact(parts.map(partOf), { key }),

  async load({ namespace, snapshots, name, skip_plain: skipPlain }) {
    const applied = [];
    const { state, version } =
      await weir.load(namespace, account(snapshots, applied, name), { skipPlain });
    return [state, version, applied.length];
  },

  // The state is a Set, which JSON cannot hold.
  async load_types({ namespace, snapshots, converts }) {
    const conversion = converts && { encode: (set) => [...set], decode: (list) => new Set(list) };
    const { state } = await weir.load(namespace, new Aggregate({
      name: "",
      initial: () => new Set(),
      apply: (types, item) => types.add(item.type),
      snapshots: { ...snapshots, ...conversion },
    }));
    return [...state].sort();
  },

  async execute({ namespace, amount, snapshots, key, hold }) {
    const decide = async (balance) => {
      if (hold) {
        print({ item: balance });
        await input.next();
      }
      return withdrawal(balance, amount);
    };
    return outcome(await weir.execute(namespace, account(snapshots), decide, { key }));
  },

  // Copies events. Some texts have other results, and a JSON array is a list of parts.
  process({ position, patterns, into, gone, idle, ...options }) {
    const special = {
      large: ["x".repeat(2 ** 21)], many: Array(40000).fill(""), most: Array(60000).fill(""),
    };
    const handler = (item) => {
      if (item.text === "fail") {
        throw new WeirError("the handler has failed");
      }
      return item.text.startsWith("[")
        ? item.json().map(partOf)
        : [new Append(into, special[item.text] ?? [item.text])];
    };
    const onGone = gone ? () => print({ item: { gone: true } }) : undefined;
    return weir.process(position, patterns, handler,
      { ...optionsOf(options), idle: milliseconds(idle), onGone });
  },

  // Appends the number of events in `into` to it, for each event.
  add_up({ position, patterns, into, idle }) {
    const count = new Aggregate({ initial: () => 0, apply: (n) => n + 1 });
    const handler = async () => {
      const { state, version } = await weir.load(into, count);
      return [new Append(into, [state + 1], { expect: version })];
    };
    return weir.process(position, patterns, handler, { idle: milliseconds(idle) });
  },

  // A deposit needs no state. A withdrawal that the balance does not cover has no result.
  keep_account({ position, patterns, into, idle }) {
    const handler = async (item) => {
      const balance = item.json() < 0 ? (await weir.load(into, account())).state : 0;
      return balance + item.json() >= 0 ? [new Append(into, [item.json()], { expect: "any" })] : [];
    };
    return weir.process(position, patterns, handler, { idle: milliseconds(idle) });
  },

  misuse({ namespace, mistake }) {
    const decided = { part: [new Append("/other", [1])], nothing: undefined, async: [1] }[mistake];
    const later = new Aggregate({ initial: () => 0, apply: async (state) => state });
    return weir.execute(namespace, mistake === "async" ? later : account(), () => decided);
  },

  // Calls any method, with the names and units of Python. An iterator becomes a list.
  async manage({ method, arguments: given, options }) {
    const value = await weir[camelCase(method)](...given, optionsOf(options));
    if (!value?.[Symbol.asyncIterator]) {
      return value;
    }
    const rows = [];
    for await (const row of value) {
      rows.push(row);
    }
    return rows;
  },

  matching: ({ pattern, names }) => names.filter((name) => compilePattern(pattern).test(name)),
  pattern_of: ({ namespace }) => patternOf(namespace),
  put_blob: ({ path }) => weir.putBlob(() => createReadStream(path)),
  get_blob: ({ hash, path }) => pipeline(weir.getBlob(hash), createWriteStream(path)),
};

for (let line; !(line = await input.next()).done;) {
  const { do: verb, ...command } = JSON.parse(line.value);
  try {
    print({ ok: (await commands[verb](command)) ?? null });
  } catch (error) {
    if (!(error instanceof WeirError || error instanceof TypeError)) {
      throw error;
    }
    const { name, message: detail, part, namespace, version } = error;
    print({ error: name === "TypeError" ? "Mistake" : name, detail, part, namespace, version });
  }
}
