// Runs the commands of test_package_scenarios.py with the JavaScript package. The arguments are
// the URLs of the nodes. Commands, items and results are lines of JSON.

import { createReadStream, createWriteStream } from "node:fs";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream/promises";
import { LeaseLost, Weir, WeirError, patternOf } from "../../../clients/js/src/index.js";

const milliseconds = (seconds) => (seconds === undefined ? undefined : seconds * 1000);
const print = (line) => process.stdout.write(JSON.stringify(line) + "\n");
const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const weir = new Weir(process.argv.slice(2), {
  token: process.env.WEIR_TOKEN,
  timeout: milliseconds(process.env.ADAPTER_TIMEOUT),
});

function withdrawal(balance, amount, raises) {
  if (balance < amount && raises) {
    throw new WeirError("not enough money");
  }
  return balance >= amount ? [-amount] : [];
}

const outcome = (produced) => produced && { number: produced.number, repeated: produced.repeated };

const commands = {
  async produce({ namespace, data, ...options }) {
    const { id, number = null, repeated } = await weir.produce(namespace, data, options);
    return { id, number, repeated };
  },

  async produce_batch({ namespace, data, ...options }) {
    const { id, count } = await weir.produceBatch(namespace, data, options);
    return { id, count };
  },

  async consume({ patterns, gone, ...options }) {
    const onGone = gone ? () => print({ item: { gone: true } }) : undefined;
    const events = weir.consume(patterns, { ...options, onGone });
    for await (const { id, namespace, text, cursor } of events) {
      print({ item: { id, namespace, text, cursor } });
    }
  },

  async work({ subscription, batch, idle, hold, reply, once }) {
    for await (const job of weir.work(subscription, { batch, idle: milliseconds(idle) })) {
      print({ item: { id: job.id, text: job.text, attempt: job.attempt } });
      if (hold) {
        await input.next();
      }
      if (reply && job.text === "fail") {
        await job.reply("refused", { error: "refused" });
      } else if (reply) {
        await job.reply(job.text.toUpperCase(), { once });
      }
      await job.ack().catch((error) => {
        if (!(error instanceof LeaseLost)) {
          throw error;
        }
      });
    }
  },

  async request({ namespace, data, timeout }) {
    return (await weir.request(namespace, data, { timeout: milliseconds(timeout) })).text;
  },

  async increment({ namespace }) {
    const { number } = await weir.update(namespace, (events) => [String(events.length + 1)]);
    return { number };
  },

  async withdraw({ namespace, amount, raises, key }) {
    const decide = (events) =>
      withdrawal(events.reduce((sum, item) => sum + item.json(), 0), amount, raises);
    return outcome(await weir.update(namespace, decide, { key }));
  },

  pattern_of: ({ namespace }) => patternOf(namespace),
  put_blob: ({ path }) => weir.putBlob(() => createReadStream(path)),
  get_blob: ({ hash, path }) => pipeline(weir.getBlob(hash), createWriteStream(path)),
};

for (let line; !(line = await input.next()).done;) {
  const { do: verb, ...command } = JSON.parse(line.value);
  try {
    print({ ok: (await commands[verb](command)) ?? null });
  } catch (error) {
    if (!(error instanceof WeirError)) {
      throw error;
    }
    print({ error: error.name, detail: error.message });
  }
}
