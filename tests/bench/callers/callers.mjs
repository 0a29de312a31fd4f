// For each line "CALLERS MILLISECONDS BYTES", produces single events and prints their number.
// usage: node callers.mjs PACKAGE_FOLDER URL

import { createInterface } from "node:readline";

const { Weir } = await import(`${process.argv[2]}/src/index.js`);
const weir = new Weir([process.argv[3]]);

for await (const line of createInterface({ input: process.stdin })) {
  const [callers, milliseconds, size] = line.split(" ").map(Number);
  const data = "x".repeat(size);
  const end = performance.now() + milliseconds;
  let count = 0;
  const produce = async () => {
    for (; performance.now() < end; count++) await weir.produce("/callers", data);
  };
  await Promise.all(Array.from({ length: callers }, produce));
  console.log(String(count));
}
