// Prints the data of each job that it gets. Arguments: a subscription, and the ports of the nodes.

import { Weir } from "../../../../clients/js/src/index.js";

const [name, ...ports] = process.argv.slice(2);
const weir = new Weir(ports.map((port) => `http://127.0.0.1:${port}`));
for await (const job of weir.work(name, { batch: 3 })) {
  console.log(job.text);
  await job.ack();
}
