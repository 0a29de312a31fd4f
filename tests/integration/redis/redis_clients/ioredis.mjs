// Uses a server through ioredis: ioredis.mjs PORT PASSWORD. See test_redis_clients.py.
import { deepStrictEqual as same, rejects } from "node:assert";
import { once } from "node:events";
import Redis from "ioredis";

const [port, password] = process.argv.slice(2);
const KEY = "/app/orders";

function connect(options) {
    const client = new Redis({ host: "127.0.0.1", port, password, ...options });
    return client.on("error", () => {}); // commands report errors too
}

const client = connect({ connectionName: "test" });
same(await client.client("GETNAME"), "test");
await rejects(connect({ password: "wrong", retryStrategy: null }).xlen(KEY), /WRONGPASS/);
if ((await client.info()).includes("weir_version")) {
    await rejects(connect({ db: 1 }).xadd(KEY, "*", "a", "b"), /only database 0/);
}

// Adding and reading
const binary = Buffer.from([0, 13, 10, 255]);
const first = await client.xadd(KEY, "*", "sku", "42", "binary", binary);
const second = await client.xadd(KEY, "MAXLEN", "~", 1000, "*", "data", "plain");
same((await client.xrangeBuffer(KEY, first, first))[0][1][3], binary);
same(await client.xrevrange(KEY, "+", "-", "COUNT", 1), [[second, ["data", "plain"]]]);

// Blocking
const reader = connect();
same(await reader.xread("BLOCK", 10, "STREAMS", KEY, "$"), null);
const blocked = reader.xread("BLOCK", 0, "STREAMS", KEY, second);
await client.ping();
const third = await client.xadd(KEY, "*", "n", "3");
same(await blocked, [[KEY, [[third, ["n", "3"]]]]]);

// Pipelines
for (const [key, batch] of [["/app/piped", client.pipeline()], ["/app/atomic", client.multi()]]) {
    for (let n = 0; n < 1000; n++) {
        batch.xadd(key, "*", "n", n);
    }
    const added = (await batch.exec()).map(([error, id], n) => error ?? [id, ["n", `${n}`]]);
    same(await client.xrange(key, "-", "+"), added);
}

// A group
same(await client.xgroup("CREATE", KEY, "mail", 0), "OK");
await rejects(client.xgroup("CREATE", KEY, "mail", 0), /^ReplyError: BUSYGROUP/);
const [[, taken]] = await client.xreadgroup("GROUP", "mail", "a", "COUNT", 2, "STREAMS", KEY, ">");
same(taken.map(([id]) => id), [first, second]);
same(await client.xack(KEY, "mail", first), 1);
same(await client.xpending(KEY, "mail"), [1, second, second, [["a", "1"]]]);
same(await client.xautoclaim(KEY, "mail", "b", 0, 0), ["0-0", [[second, ["data", "plain"]]], []]);
same(await client.xack(KEY, "mail", second), 1);

// The library repeats a blocked read on its new connection.
const interrupted = reader.xread("BLOCK", 0, "STREAMS", KEY, third);
console.log("restart");
await once(process.stdin, "data");
const fourth = await client.xadd(KEY, "*", "n", "4");
same(await interrupted, [[KEY, [[fourth, ["n", "4"]]]]]);
same(await client.quit(), "OK");
console.log("done");
process.exit(0);
