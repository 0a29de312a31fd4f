// The error classes, which index.d.ts describes, and their relation to the answers of a node.
// Names are spelled out, because minifiers rename classes.
// No other module looks into the text of a node's error.

export class WeirError extends Error {
  name = "WeirError";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details.cause ? { cause: details.cause } : undefined);
    /** @type {number | undefined} */
    this.status = details.status;
    /** @type {string | undefined} */
    this.type = details.type;
    /** @type {string | undefined} */
    this.detailCode = details.detail_code ?? (details.maybe ? "maybe_gone" : undefined);
    /** @type {number | undefined} */
    this.part = details.part ?? undefined;
    /** @type {string | undefined} */
    this.namespace = details.namespace ?? undefined;
  }
}

export class BadRequest extends WeirError {
  name = "BadRequest";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details);
    /** @type {string | undefined} */
    this.restoredCursor = details.restored_cursor;
  }
}

export class Denied extends WeirError {
  name = "Denied";
}

export class NotFound extends WeirError {
  name = "NotFound";
}

export class Gone extends WeirError {
  name = "Gone";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details);
    /** @type {boolean} */
    this.maybe = details.maybe ?? false;
    /** @type {number | undefined} */
    this.firstNumber = details.first_number ?? undefined;
    /** @type {number | undefined} */
    this.firstRemainingNumber = details.first_remaining_number;
  }
}

export class Conflict extends WeirError {
  name = "Conflict";
}

export class LeaseLost extends Conflict {
  name = "LeaseLost";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details);
    /** @type {{lease: string, type: string, detail: string}[]} */
    this.failed = details.failed ?? [];
  }
}

export class Unavailable extends WeirError {
  name = "Unavailable";
}

/** Handlers throw it, so it is not a WeirError. */
export class Park extends Error {
  name = "Park";
}

export class BadBlob extends WeirError {
  name = "BadBlob";
}

export class VersionConflict extends Conflict {
  name = "VersionConflict";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details);
    /** @type {number} */
    this.version = details.version;
    /** @type {"too_low" | "too_high"} */
    this.expectation = details.expectation;
  }
}

export class UnknownOutcome extends WeirError {
  name = "UnknownOutcome";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details);
    /** @type {string | undefined} */
    this.key = details.key;
  }
}

export class NotReplicated extends WeirError {
  name = "NotReplicated";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details);
    /** @type {import("../index.js").Produced} */
    this.produced = details.produced;
  }
}

export class NoReply extends WeirError {
  name = "NoReply";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details);
    /** @type {string} */
    this.id = details.id;
  }
}

export class ErrorReply extends WeirError {
  name = "ErrorReply";

  /** @param {string} message @param {any} [details] */
  constructor(message, details = {}) {
    super(message, details);
    /** @type {import("../index.js").WeirEvent} */
    this.reply = details.reply;
  }
}

const CLASS_OF_STATUS = new Map([
  [400, BadRequest], [401, Denied], [403, Denied], [404, NotFound], [405, BadRequest],
  [408, Unavailable], [409, Conflict], [410, Gone], [412, VersionConflict], [413, BadRequest],
  [415, BadRequest], [421, Unavailable], [429, Unavailable], [431, BadRequest], [501, WeirError],
]);

// An error in the middle of a stream has no status. Other nodes would repeat these errors.
const CLASS_OF_TYPE = new Map([
  ["gone", Gone], ["no_token", Denied], ["denied", Denied], ["forbidden", Denied],
  ["lease_lost", LeaseLost],
]);

/**
 * Returns true if the connection ended during the handshake of TLS. Node.js has no code for that.
 * @param {any} cause
 */
export const isCutHandshake = (cause) =>
  /before secure TLS connection was established/.test(cause?.message);

/**
 * Returns the error for a problem document, or for the error mark of a stream.
 * @param {any} problem @param {number} [status]
 */
export function errorOfProblem(problem, status) {
  if (status === 404 && String(problem.detail).startsWith("there is nothing at this path")) {
    // This is not a missing event or subscription, but the node has no detail code to say so.
    const message = "this node is too old for this call (unknown path): " +
      "upgrade weir on all nodes, or check the URL";
    return new WeirError(message, { status, type: "needs_upgrade" });
  }
  const type = problem.type?.replace("urn:weir:", "");
  const fallback = status === undefined || status >= 500 ? Unavailable : WeirError;
  const Class = CLASS_OF_TYPE.get(type) ?? CLASS_OF_STATUS.get(status ?? 0) ?? fallback;
  const message = type === "gone"
    ? `${problem.detail}. In JavaScript, pass onGone to go on`
    : problem.detail;
  return new Class(message, { ...problem, status, type });
}

/**
 * Rewrites the node's advice, which names the parameters of HTTP, for `update`.
 * @param {string} namespace @param {Gone} cause @param {number} fromNumber
 */
export function goneInUpdate(namespace, cause, fromNumber) {
  const { maybe, firstNumber, firstRemainingNumber: number, status, type } = cause;
  const advice = (firstNumber ?? 0) > fromNumber
    ? `. Earlier numbers remain, and ${number} is the first number after the gap`
    : `, or fromNumber: ${number}, the first remaining number`;
  const message = `events of ${namespace} ${maybe ? "may be" : "are"} gone, so its history is ` +
    "incomplete: pass onGone to decide on the remaining events" +
    (number === undefined ? "" : advice);
  const numbers = { first_number: firstNumber, first_remaining_number: number };
  return new Gone(message, { maybe, ...numbers, status, type });
}

/** @param {string} namespace */
export const plainInHistory = (namespace) => new Conflict(
  `${namespace} has plain events, which the state would lack: produce them again with an expect ` +
  "and a new key, and remove them with `weir rm ID`, or pass skipPlain: true. If it has only " +
  "plain events, produce them to a new namespace");

/** @param {string} namespace @param {Gone} cause */
export function goneInAggregate(namespace, cause) {
  const { maybe, firstNumber, firstRemainingNumber, status, type } = cause;
  const message = `events of ${namespace} ${maybe ? "may be" : "are"} gone` +
    (firstNumber ? `, with a gap at number ${firstNumber}` : "") +
    ", so its state cannot be loaded, although snapshots may still hold the removed data: " +
    "go on in a new namespace, and keep removals and times to live away from it";
  const numbers = { first_number: firstNumber, first_remaining_number: firstRemainingNumber };
  return new Gone(message, { maybe, ...numbers, status, type });
}

/** @param {Gone} cause */
export function goneInProcessor({ maybe, message: said, status, type }) {
  const message = `events that the processor has not read ${maybe ? "may be" : "are"} gone: pass ` +
    `onGone to go on without them. The node says: ${said.split(": ")[0]}`;
  const doubt = said.match(/\. Likely cause: [^.]*/)?.[0] ?? "";
  return new Gone(message + doubt, { maybe, status, type });
}

/**
 * Adds a note to the message of an error, which may be any thrown value, and returns the error.
 * @param {unknown} error @param {string} note
 */
export function withNote(error, note) {
  if (error instanceof Error) {
    const { message, stack = "" } = error, noted = `${message}; ${note}`;
    Reflect.set(error, "message", noted);
    Reflect.set(error, "stack", stack.replace(message, () => noted));
  }
  return error;
}

/**
 * Returns the error for an answer, which may come from a proxy instead of a node.
 * @param {string} url @param {number} status @param {string} body
 */
export function errorOfAnswer(url, status, body) {
  try {
    const problem = JSON.parse(body);
    if (problem.type.startsWith("urn:weir:")) {
      return errorOfProblem(problem, status);
    }
  } catch (error) {
    // The body is not a problem document, so it is quoted below.
  }
  return errorOfProblem({ detail: `${url} answered ${status}: ${body.slice(0, 200)}` }, status);
}
