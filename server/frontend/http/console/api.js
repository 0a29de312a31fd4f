// Calls the node's HTTP interface. Paths are relative, so a proxy may serve it under a prefix.

const TOKEN_KEY = "weir-token";

let lastId = ""; // lets any node behind a balancer show the event that this page has produced

/** A failed request. The status is 0 if the node did not answer. */
export class Problem extends Error {
  /**
   * @param {number} status
   * @param {string} detail
   * @param {string} type is empty unless a node has sent the problem
   */
  constructor(status, detail, type = "") {
    super(detail);
    this.status = status;
    this.type = type;
    this.needsToken = status === 401 || status === 403;
    this.isTemporary = status === 0 || status >= 500;
    /** Whether a write may have taken effect. A proxy's error does not tell. */
    this.isInDoubt = type === "unknown_outcome" || (this.isTemporary && !type);
  }
}

/** @param {unknown} error */
export function toProblem(error) {
  return error instanceof Problem ? error : new Problem(0, "The node does not answer.");
}

export function storedToken() {
  return sessionStorage.getItem(TOKEN_KEY) ?? "";
}

/**
 * Stores the token for this tab, and reloads the page to drop all data of the previous token.
 * @param {string} token is empty to forget the token
 */
export function switchToken(token) {
  if (token) {
    sessionStorage.setItem(TOKEN_KEY, token);
  } else {
    sessionStorage.removeItem(TOKEN_KEY);
  }
  location.reload();
}

/**
 * Lists the keys with their values. A list repeats its key, and empty values are left out.
 * @param {Query} parameters
 */
export function pairsOf(parameters) {
  return Object.entries(parameters).flatMap(([key, values]) =>
    [values].flat().filter((value) => value !== "").map((value) => [key, String(value)]));
}

/**
 * Returns the path with a query, or with more of it.
 * @param {string} path
 * @param {Query} parameters
 */
export function withQuery(path, parameters) {
  const query = String(new URLSearchParams(pairsOf(parameters))).replaceAll("+", "%20");
  return query ? `${path}${path.includes("?") ? "&" : "?"}${query}` : path;
}

/**
 * Returns a successful answer, or throws a Problem.
 * @param {string} path
 * @param {RequestInit} options
 */
export async function request(path, options, token = storedToken()) {
  const headers = new Headers(options.headers);
  if (token) {
    headers.set("Authorization", `Bearer ${token}`);
  }
  if (lastId) {
    headers.set("Weir-Last-Id", lastId);
  }
  const answer = await fetch(path, { ...options, headers });
  if (answer.ok) {
    lastId = answer.headers.get("Weir-Last-Id") ?? lastId;
    return answer;
  }
  const problem = await answer.json().catch(() => ({})); // a proxy may answer with HTML
  const detail = problem.detail ?? `The answer has status ${answer.status}.`;
  throw new Problem(answer.status, detail, /^urn:weir:(.*)/.exec(problem.type)?.[1]);
}

/**
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {Promise<any>}
 */
export async function getJson(path, signal) {
  return (await request(path, { signal })).json();
}

/**
 * Yields the objects of an answer that has one per line, in batches as they arrive.
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<any[]>}
 */
export async function* streamLines(path, signal) {
  const body = /** @type {ReadableStream} */ ((await request(path, { signal })).body);
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  try {
    for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
      const lines = piece.value.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? "";
      yield lines.filter(Boolean).map((line) => JSON.parse(line));
    }
  } finally {
    reader.cancel().catch(() => {}); // the stream may have failed already
  }
}

/**
 * Like streamLines, but throws a Problem at the mark of an error.
 * @param {string} path
 * @param {AbortSignal} signal
 */
export async function* checkedLines(path, signal) {
  for await (const batch of streamLines(path, signal)) {
    const failure = batch.find((line) => line.mark === "error");
    if (failure) {
      throw new Problem(500, failure.detail);
    }
    yield batch;
  }
}

/**
 * Returns the first `limit` objects of an answer that has one per line, without the marks.
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {Promise<any[]>}
 */
export async function getLines(path, signal, limit = Infinity) {
  const found = [];
  for await (const batch of checkedLines(path, signal)) {
    found.push(...batch.filter((line) => !line.mark));
    if (found.length >= limit) {
      break;
    }
  }
  return found.slice(0, limit);
}
