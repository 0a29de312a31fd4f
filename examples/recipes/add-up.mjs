// Keeps a total for each account. `groupKey` keeps its payments in order, `key` prevents a second
// total for a repeated payment, and `expect` fails one of two workers that overlap.
import { Weir } from "weir-client";

const weir = new Weir("http://127.0.0.1:3000");

async function addUp(payment) {
  const amount = payment.json();
  if (!Number.isFinite(amount)) throw new Error("the payment is not a number");
  const totals = payment.namespace.replace("/payments/", "/totals/");
  const last = await weir.last(totals, { linearizable: true });
  const total = (last?.json() ?? 0) + amount;
  const key = payment.attributes.retry_of ?? payment.id;
  await weir.produce(totals, total, { parent: payment.id, expect: last?.number ?? 0, key });
}

await weir.subscribe("totals", "/payments/*", { groupKey: "namespace" });
await weir.handle("totals", addUp, { concurrency: 4, idle: 2000 });
