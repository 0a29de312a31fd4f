// Runs weir-server as a child process. Node.js's modules are loaded on first use, so that browsers
// can import this file.

import { WeirError } from "./errors.js";
import { checkOptions } from "./options.js";
import { Weir } from "./weir.js";

const LOG_LENGTH_KEPT = 4096;

const { process } = /** @type {any} */ (globalThis);

/** @type {Set<() => Promise<void>>} */
const running = new Set();

/** A script waits for its nodes, so that its next run finds their directories unlocked. */
function stopAll() {
  running.forEach((stop) => stop());
}

/** @param {string} specifier Bundlers leave the import of a variable alone. */
function load(specifier) {
  return import(/* webpackIgnore: true */ /* @vite-ignore */ specifier);
}

/** Runtimes and bundlers report a missing package with different errors. */
function findServer() {
  return load("weir-bin").then((found) => found.serverPath, () => "weir-server");
}

/**
 * @param {string} program @param {string} place
 * @param {object} settings @param {string} [token]
 */
async function spawnServer(program, place, settings, token) {
  const [{ spawn }, { randomUUID }, fs, { tmpdir }] = await Promise.all(
    ["node:child_process", "node:crypto", "node:fs", "node:os"].map(load));
  const inherited = Object.entries(process.env).filter(([key]) => !key.startsWith("WEIR_"));
  const path = `${tmpdir()}/weir-settings-${randomUUID()}`;
  const config = fs.openSync(path, "wx+", 0o600);
  try {
    fs.unlinkSync(path);
    fs.writeFileSync(config, JSON.stringify(settings));
    const server = spawn(program, [place, "--config=/dev/stdin", `--parent=${process.pid}`], {
      stdio: [config, "ignore", "pipe"],
      env: { ...Object.fromEntries(inherited), WEIR_ADMIN_TOKEN: token },
      detached: true, // The application may still need its node after Ctrl-C.
    });
    await new Promise((resolve, reject) => {
      server.on("spawn", resolve).on("error", (/** @type {any} */ cause) => {
        const remedy = "install weir-server or the weir-bin tarball, or pass its path as `program`";
        reject(new WeirError(`cannot run ${program}: ${cause.code}; ${remedy}`, { cause }));
      });
    });
    return server;
  } finally {
    fs.closeSync(config);
  }
}

/**
 * Leaving the loop closes the pipe, so that the rest of the log is dropped and cannot block.
 * @param {any} server @param {Promise<number | string>} ended
 */
async function readUrl(server, ended) {
  let log = "";
  for await (const text of server.stderr.setEncoding("utf8")) {
    log = log.slice(-LOG_LENGTH_KEPT) + text;
    const address = /^ready: native (.*)\n/m.exec(log)?.[1];
    if (address?.startsWith("unix:")) {
      throw new WeirError("this package needs TCP: the setting listen must not be empty");
    }
    if (address) {
      return `http://${address.replace(/^(\*|0\.0\.0\.0|\[::\]):/, "localhost:")}`;
    }
  }
  const message = log.replace(/\/dev\/stdin[:\d]*/, "settings:").trim();
  throw new WeirError(`weir-server did not start (status ${await ended}): ${message}`);
}

/** @param {import("../index.js").NodeOptions} options */
export async function startNode(options = {}) {
  checkOptions(options, "directory settings adminToken program");
  const { directory, settings = {}, program = await findServer() } = options;
  if (!process?.versions?.node) {
    throw new TypeError("startNode needs Node.js");
  }
  if ((directory !== undefined && typeof directory !== "string") || "data_dir" in settings) {
    throw new TypeError("pass the data directory as a string in the option `directory`");
  }
  let token = options.adminToken;
  if (directory === undefined && token === undefined) {
    token = `weir_${(await load("node:crypto")).randomBytes(32).toString("base64url")}`;
  }
  const place = directory === undefined ? "--temporary" : `--data-dir=${directory}`;
  const server = await spawnServer(program, place, { port: 0, ...settings }, token);
  const ended = new Promise((resolve) => {
    server.on("exit", () => resolve(server.exitCode ?? server.signalCode));
  });

  async function stop() {
    running.delete(stop);
    server.ref();
    server.kill();
    const code = await ended;
    if (code !== 0) {
      throw new WeirError(`weir-server ended with status ${code}; set log.dest to keep its log`);
    }
  }

  try {
    const url = await readUrl(server, ended);
    const client = Object.assign(new Weir(url, { token }), { url, token, pid: server.pid, stop });
    server.unref();
    running.add(stop);
    process.off("beforeExit", stopAll).on("beforeExit", stopAll);
    return client;
  } catch (error) {
    server.kill();
    await ended;
    throw error;
  }
}
