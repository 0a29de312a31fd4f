// The JavaScript package behaves the same with fetch and without it. test_js_transport.py runs:
// node js_transport_checks.mjs direct|fetch URL FOLDER [UNDICI]
//
// FOLDER has authority.pem, node.pem and their keys. UNDICI is the folder of that package.
// The program must end by itself, although its connections to the node stay open.

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import http2 from "node:http2";
import https from "node:https";
import { createRequire } from "node:module";
import net from "node:net";
import zlib from "node:zlib";

const [mode, url, folder, undiciFolder] = process.argv.slice(2);
let fetches = 0;
if (mode === "fetch") { // before the import, and as well hidden as a wrapper can be
  globalThis.fetch = new Proxy(fetch, { apply: (real, _, args) => (fetches++, real(...args)) });
}
const { Weir } = await import("../../../clients/js/src/index.js");
const undici = undiciFolder && createRequire(import.meta.url)(undiciFolder);

const file = (name) => readFileSync(`${folder}/${name}`);
const texts = async (reader) => (await reader.toArray()).map((item) => item.text);
const line = (data) => `${JSON.stringify({ id: "1", namespace: "/a", data })}\n`;
const END = '{"mark":"end"}\n';
const STORED = '{"id":"1"}';
/** @type {(() => unknown)[]} */
const cleanups = [];

async function listen(server, scheme = "http") {
  server.on("connection", (socket) => cleanups.push(() => socket.destroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  cleanups.push(() => server.close());
  return `${scheme}://127.0.0.1:${server.address().port}`;
}

/** Returns a handler that answers the client's probes, and passes on other requests. */
const asNode = (handle) => (request, response) => {
  response.setHeader("Weir-Cluster", "none");
  request.resume().on("end", () =>
    (request.url === "/livez" ? response.end() : handle(request, response)));
};

const imitate = (handle, tls) => tls
  ? listen(https.createServer(tls, asNode(handle)), "https")
  : listen(http.createServer(asNode(handle)));

/** A node that is cut off, and has only heartbeats for its readers. */
const imitateCutOff = (tls) => imitate((request, response) => {
  if (request.url.startsWith("/readyz")) {
    response.writeHead(503).end();
    return;
  }
  const beating = setInterval(() => response.write('{"mark":"heartbeat","reach":1}\n'), 10);
  response.on("close", () => clearInterval(beating));
}, tls);

/** Sets the dispatcher until the check ends. */
function useDispatcher(dispatcher) {
  const before = undici.getGlobalDispatcher();
  undici.setGlobalDispatcher(dispatcher);
  cleanups.push(() => undici.setGlobalDispatcher(before));
}

/** Returns the number of requests that went through fetch, which adds a header of its own. */
async function countFetches(action) {
  let count = 0;
  const note = ({ request }) => (count += Number(String(request.headers).includes("sec-fetch")));
  subscribe("undici:request:create", note);
  await action().finally(() => unsubscribe("undici:request:create", note));
  return count;
}

const checks = {
  async fetch_is_used_only_while_it_is_replaced() {
    const weir = new Weir(url), before = globalThis.fetch;
    const count = await countFetches(() => weir.produce("/a", "x"));
    assert.deepEqual([count, fetches], mode === "fetch" ? [2, 2] : [0, 0]);
    const types = [];
    globalThis.fetch = (target, init) => {
      types.push(init.headers.get("content-type"));
      return before(target, init);
    };
    assert.equal(await countFetches(() => weir.produce("/a", "x")), 1);
    globalThis.fetch = before;
    await weir.produce("/a", "x");
    assert.deepEqual(types, ["application/x-ndjson"]);
  },

  async odd_names_keys_and_texts_arrive_whole() {
    const weir = new Weir(url), name = `/${mode} it's (ü)/~!`, key = 'ü "€"';
    const data = Array.from({ length: 300 }, (_, i) => "\ufeff€😀".repeat(i * 3 + 1));
    await weir.produceBatch(name, data, { key });
    assert.equal((await weir.produceBatch(name, data, { key })).repeated, true);
    assert.deepEqual(await texts(weir.consume(name)), data);
    assert.equal((await weir.last(name)).text, data.at(-1));
    await assert.rejects(weir.produce(name, "", { key: "a\r\nb: c" }), TypeError);
  },

  async an_iterator_keeps_its_order_cursor_and_signal() {
    const weir = new Weir(url), name = `/iterator/${mode}`, stop = new AbortController();
    await weir.produceBatch(name, [..."abcdef"]);
    const reader = weir.consume(name, { signal: stop.signal });
    const iterator = reader[Symbol.asyncIterator]();
    const first = await Promise.all([iterator.next(), iterator.next(), iterator.next()]);
    first.push(await iterator.next());
    assert.deepEqual(first.map(({ value }) => value.text), [..."abcd"]);
    stop.abort();
    await assert.rejects(iterator.next(), { name: "AbortError" });
    assert.equal((await iterator.next()).done, true);
    const rest = weir.consume(name, { start: reader.cursor })[Symbol.asyncIterator]();
    assert.equal((await rest.next()).value.text, "e");
    await rest.return();
    assert.equal((await rest.next()).done, true);
  },

  async a_redirect_is_not_followed() {
    const paths = [];
    const weir = new Weir(await imitate((request, response) => {
      paths.push(request.method);
      response.writeEarlyHints({ link: "</a>; rel=preload" });
      response.writeHead(302, { Location: "/elsewhere" }).end("moved");
    }));
    await assert.rejects(weir.produce("/a", "x"), { status: 302, message: /moved/ });
    assert.deepEqual(paths, ["POST"]);
  },

  async compressed_answers_are_read() {
    const data = Array.from({ length: 2000 }, (_, i) => `€${i}`.repeat(20));
    const body = data.map(line).join("") + END;
    for (const [encoding, bytes] of [
      ["gzip", zlib.gzipSync(body)],
      ["GZIP", zlib.gzipSync(body, { level: 0 })],
      ["deflate", zlib.deflateSync(body)],
      ["br", zlib.brotliCompressSync(body)],
      ["identity", body],
      // The fetch of Node.js 18 knows neither.
      ...(mode === "fetch" ? [] : [
        ["deflate", zlib.deflateRawSync(body)],
        ["deflate, gzip", zlib.gzipSync(zlib.deflateSync(body))],
      ]),
    ]) {
      const weir = new Weir(await imitate((request, response) => {
        assert.match(request.headers["accept-encoding"], /gzip/);
        response.writeHead(200, { "Content-Encoding": encoding }).end(bytes);
      }));
      assert.deepEqual(await texts(weir.consume("/a")), data, encoding);
    }
  },

  async a_compressed_tail_arrives_at_once_and_can_be_left() {
    let closed;
    const weir = new Weir(await imitate((_, response) => {
      closed = once(response.writeHead(200, { "Content-Encoding": "gzip" }), "close");
      response.write(zlib.gzipSync(line("a"), { finishFlush: zlib.constants.Z_SYNC_FLUSH }));
    }));
    assert.deepEqual(await (async () => {
      for await (const { text } of weir.consume("/a", { follow: true })) {
        return text;
      }
    })(), "a");
    await closed;
  },

  async a_failure_after_sending_is_an_unknown_outcome() {
    const gzip = { "Content-Encoding": "gzip" };
    for (const fail of [
      (response) => response.destroy(),
      (response) => response.socket.resetAndDestroy(),
      (response) => response.socket.end("nonsense\r\n\r\n"),
      (response) => response.writeHead(407).end(),
      (response) => response.writeHead(201, gzip).end("not gzip"),
      (response) => response.writeHead(201).write(STORED, () => response.destroy()),
      (response) => response.writeHead(201).write(STORED),
      (response) => response.writeHead(201, gzip).write(zlib.gzipSync(STORED).subarray(0, 12)),
      () => {},
    ]) {
      let count = 0;
      const weir = new Weir(await imitate((_, response) => (count++, fail(response))),
        { timeout: 1000 });
      await assert.rejects(weir.produce("/a", "x"), { name: "UnknownOutcome" }, String(fail));
      assert.equal(count, 1);
    }
  },

  async closed_connections_are_replaced_and_a_refused_one_has_sent_nothing() {
    let count = 0;
    const sockets = new Set();
    const server = http.createServer(asNode((_, response) => (count++, response.end(STORED))));
    server.on("connection", (socket) => sockets.add(socket));
    const closeIdle = () => Promise.all([...sockets].map((socket) =>
      (sockets.delete(socket), socket.closed || once(socket.end(), "close"))));
    const stop = new AbortController(), causes = [];
    const onRetry = (error) => (causes.push(error.cause.code), stop.abort());
    const weir = new Weir(await listen(server), { onRetry });
    await weir.produce("/a", "x");
    await closeIdle();
    await weir.produce("/a", "x");
    await closeIdle();
    server.close();
    await assert.rejects(weir.produce("/a", "x", { signal: stop.signal }), { name: "AbortError" });
    assert.deepEqual([count, causes], [2, ["ECONNREFUSED"]]);
  },

  async an_abort_closes_the_connection() {
    for (const hasBegun of [false, true]) {
      const stop = new AbortController(), reason = new Error("enough");
      let closed;
      const weir = new Weir(await imitate((_, response) => {
        closed = once(response, "close");
        return hasBegun ? response.write('{"mark":"caught-up"}\n') : stop.abort(reason);
      }));
      const onCaughtUp = () => setImmediate(() => stop.abort(reason));
      const reader = weir.consume("/a", { follow: true, signal: stop.signal, onCaughtUp });
      await assert.rejects(reader.toArray(), (error) => error === reason);
      await closed;
    }
  },

  async a_reader_that_waits_holds_its_node_back() {
    const piece = Buffer.from(line("x".repeat(1000)).repeat(100)), pieces = 600;
    let written = 0;
    const weir = new Weir(await imitate(async (request, response) => {
      for (; request.method === "GET" && written < pieces; written++) {
        await new Promise((resolve) => response.write(piece, resolve));
      }
      response.end(END);
    }));
    let count = 0;
    for await (const events of weir.consume("/a").batches()) {
      // Each request takes a turn of the loop, in which the server could write another piece.
      for (let turn = 0; count === 0 && turn < pieces; turn++) {
        await weir.unsubscribe("s");
      }
      count += events.length;
      assert.ok(written - count / 100 < pieces / 2, `${written} pieces for ${count} events`);
    }
    assert.equal(count, 100 * pieces);
  },

  async tls_needs_a_trusted_authority() {
    const identity = { cert: file("node.pem"), key: file("node.key") };
    const server = https.createServer(identity, asNode((_, response) => response.end(STORED)));
    const weir = new Weir(await listen(server, "https"));
    const refusal = { name: "Unavailable", message: /NODE_EXTRA_CA_CERTS/ };
    await assert.rejects(weir.produce("/a", "x"), refusal);
    if (undici) {
      useDispatcher(new undici.Agent({ connect: { ca: file("authority.pem") } }));
      assert.equal((await weir.produce("/a", "x")).id, "1");
    }
  },

  async the_option_tls_concerns_only_its_client() {
    const tls = { ca: file("authority.pem"), cert: file("node.pem"), key: file("node.key") };
    const names = [];
    const server = https.createServer({ ...tls, requestCert: true }, asNode((request, response) => {
      names.push(request.socket.getPeerCertificate().subject.CN);
      response.end(request.method === "POST" ? STORED : line("x"));
    }));
    const address = await listen(server, "https");
    assert.equal((await new Weir(address, { tls }).produce("/a", "x")).id, "1");
    const searching = new Weir([await imitateCutOff(tls), address], { tls });
    assert.deepEqual(await texts(searching.consume("/a", { follow: true, limit: 1 })), ["x"]);
    assert.deepEqual(names, ["node", "node", "node"]);
    await assert.rejects(new Weir(address).produce("/a", "x"), { message: /tls\.ca/ });
    await assert.rejects(fetch(address));
  },

  async wrong_tls_options_end_even_a_tail() {
    const cert = file("node.pem"), key = file("node.key"), address = url.replace("http", "https");
    for (const tls of [{ cert }, { key }, { certificate: cert }, null]) {
      assert.throws(() => new Weir(address, { tls }), TypeError);
    }
    for (const urls of [url, [address, url]]) {
      const refusal = { name: "TypeError", message: /https:/ };
      assert.throws(() => new Weir(urls, { tls: { cert, key } }), refusal);
    }
    for (const tls of [{ cert: "node.pem", key }, { cert, key: file("authority.key") }]) {
      const weir = new Weir(address, { tls }), refusal = { name: "TypeError", message: /contents/ };
      await assert.rejects(weir.produce("/a", "x"), refusal);
      await assert.rejects(weir.consume("/a", { follow: true }).toArray(), refusal);
      await assert.rejects(weir.handle("s", () => {}), refusal);
    }
  },

  // A handshake that gets no answer keeps the socket connecting, as dropped packets do.
  async the_end_of_a_search_closes_a_connecting_socket() {
    if (mode === "fetch") { // it hides its sockets
      return;
    }
    // Without a time limit, only the end of the search can close the socket.
    const symbol = Symbol.for(`undici.globalDispatcher.${parseInt(process.versions.undici) >= 8 ? 2 : 1}`);
    const before = globalThis[symbol];
    globalThis[symbol] = new before.constructor({ connect: { timeout: 0 } });
    cleanups.push(() => {
      globalThis[symbol] = before;
    });
    const silent = net.createServer(), stop = new AbortController();
    const weir = new Weir([await imitateCutOff(), await listen(silent, "https")]);
    const reading = weir.consume("/a", { follow: true, signal: stop.signal }).toArray();
    const [socket] = await once(silent, "connection");
    stop.abort();
    await assert.rejects(reading, { name: "AbortError" });
    await once(socket.resume(), "close");
  },
};

const checksWithUndici = {
  async a_dead_connection_to_a_proxy_with_http2_is_replaced() {
    if (mode === "fetch") { // it chooses the protocol itself
      return;
    }
    const identity = { cert: file("node.pem"), key: file("node.key"), allowHTTP1: true };
    let deadPort;
    const proxy = http2.createSecureServer(identity, asNode((request, response) => {
      deadPort ??= request.socket.remotePort;
      if (request.socket.remotePort !== deadPort) {
        response.end(line("x") + END);
      }
    }));
    useDispatcher(new undici.Agent({ connect: { ca: file("authority.pem") } }));
    const weir = new Weir(await listen(proxy, "https"), { timeout: 4000 });
    assert.deepEqual(await texts(weir.consume("/a")), ["x"]);
  },

  async a_search_trusts_the_authority_of_the_agent() {
    const identity = { cert: file("node.pem"), key: file("node.key") };
    const better = https.createServer(identity, asNode((_, response) => response.end(line("x"))));
    useDispatcher(new undici.Agent({ connect: { ca: file("authority.pem") } }));
    const weir = new Weir([await imitateCutOff(), await listen(better, "https")]);
    assert.deepEqual(await texts(weir.consume("/a", { follow: true, limit: 1 })), ["x"]);
  },

  async a_proxy_gets_the_requests() {
    let count = 0;
    const { port } = new URL(url), weir = new Weir(url);
    const proxy = http.createServer((request, response) => {
      count++;
      const { method, headers, url: path } = request;
      request.pipe(http.request({ host: "127.0.0.1", port, method, headers, path }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode, answer.headers))));
    }).on("connect", (_, near) => {
      count++;
      const far = net.connect(port, "127.0.0.1");
      cleanups.push(() => far.destroy());
      near.write("HTTP/1.1 200 OK\r\n\r\n");
      near.on("error", () => {}).pipe(far).on("error", () => {}).pipe(near);
    });
    const address = await listen(proxy);
    await weir.produce("/a", "x");
    for (const agent of [
      new undici.ProxyAgent(address),
      new undici.EnvHttpProxyAgent({ httpProxy: address, noProxy: "" }),
    ]) {
      count = 0;
      useDispatcher(agent);
      await weir.produce("/a", "x");
      assert.ok(count > 0, agent.constructor.name);
    }
  },

  async the_option_tls_does_not_go_around_a_proxy() {
    useDispatcher(new undici.ProxyAgent(url));
    const weir = new Weir(url.replace("http", "https"), { tls: { ca: file("authority.pem") } });
    await assert.rejects(weir.produce("/a", "x"), { name: "TypeError", message: /dispatcher/ });
  },

  async a_mock_answers() {
    const weir = new Weir(url), agent = new undici.MockAgent();
    await weir.produce("/a", "x");
    agent.disableNetConnect();
    agent.get(url).intercept({ path: "/events?namespace=%2Fa", method: "POST" }).reply(201, STORED);
    useDispatcher(agent);
    assert.equal((await weir.produce("/a", "x")).id, "1");
  },

  async an_interceptor_is_called_by_fetch() {
    const modes = [], weir = new Weir(url);
    useDispatcher(new undici.Agent().compose((dispatch) => (request, handler) => {
      modes.push(request.headers["sec-fetch-mode"]);
      return dispatch(request, handler);
    }));
    await weir.produce("/a", "x");
    assert.deepEqual(modes, ["cors", "cors"]);
  },
};

for (const [name, check] of Object.entries({ ...checks, ...(undici && checksWithUndici) })) {
  console.log(name);
  await check();
  cleanups.splice(0).reverse().forEach((cleanup) => cleanup());
}
console.log("passed");
