// Uses a server through node-redis, which speaks RESP3: node_redis.mjs PORT PASSWORD.
// See test_redis_clients.py.
import { deepEqual as same, rejects } from "node:assert";
import { once } from "node:events";
import { createClient } from "redis";

const [port, password] = process.argv.slice(2);
const KEY = "/app/orders";

function connect(options) {
    const client = createClient({ url: `redis://127.0.0.1:${port}`, password, ...options });
    return client.on("error", () => {}).connect(); // commands report errors too
}

const client = await connect({ name: "test" });
same(await client.clientGetName(), "test");
await rejects(connect({ password: "wrong", socket: { reconnectStrategy: false } }), /WRONGPASS/);

// Adding and reading
const first = await client.xAdd(KEY, "*", { sku: "42", text: "é\r\n" });
const second = await client.xAdd(KEY, "*", { data: "plain" });
const entries = [
    { id: first, message: { sku: "42", text: "é\r\n" } },
    { id: second, message: { data: "plain" } },
];
same(await client.xRange(KEY, "-", "+"), entries);
const info = await client.xInfoStream(KEY);
same([info.length, info["first-entry"], info["last-entry"]], [2, ...entries]);

// Blocking
const reader = await connect();
same(await reader.xRead({ key: KEY, id: "$" }, { BLOCK: 10 }), null);
const blocked = reader.xRead({ key: KEY, id: second }, { BLOCK: 0 });
await client.ping();
const third = await client.xAdd(KEY, "*", { n: "3" });
same(await blocked, [{ name: KEY, messages: [{ id: third, message: { n: "3" } }] }]);

// Pipelines
for (const [key, run] of [["/app/piped", "execAsPipeline"], ["/app/atomic", "exec"]]) {
    const batch = client.multi();
    for (let n = 0; n < 1000; n++) {
        batch.xAdd(key, "*", { n: `${n}` });
    }
    const added = (await batch[run]()).map((id, n) => ({ id, message: { n: `${n}` } }));
    same(await client.xRange(key, "-", "+"), added);
}

// A group
same(await client.xGroupCreate(KEY, "mail", "0"), "OK");
await rejects(client.xGroupCreate(KEY, "mail", "0"), /BUSYGROUP/);
const taken = await client.xReadGroup("mail", "a", { key: KEY, id: ">" }, { COUNT: 2 });
same(taken, [{ name: KEY, messages: entries }]);
same(await client.xAck(KEY, "mail", first), 1);
same((await client.xPending(KEY, "mail")).consumers, [{ name: "a", deliveriesCounter: 1 }]);
same((await client.xAutoClaim(KEY, "mail", "b", 0, "0")).messages, [entries[1]]);
same((await client.xInfoGroups(KEY)).map((group) => [group.name, group.pending]), [["mail", 1]]);
same(await client.xAck(KEY, "mail", second), 1);

const reconnected = new Promise((resolve) => client.once("ready", resolve));
console.log("restart");
await Promise.all([once(process.stdin, "data"), reconnected]);
const fourth = await client.xAdd(KEY, "*", { n: "4" });
same((await client.xRange(KEY, "-", "+")).map(({ id }) => id), [first, second, third, fourth]);
console.log("done");
process.exit(0);
