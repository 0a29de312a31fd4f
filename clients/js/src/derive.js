// Derived tokens, signed by WebCrypto. weir's docs/protocol.md has their layout.

import { base64OfBytes, bytesOfBase64, bytesOfText } from "./bytes.js";
import { webCrypto } from "./crypto.js";
import { checkOptions, checkText } from "./options.js";

const PREFIX = "weir_d.";
const LENGTH_MAX = 4096;
const LIFETIME_MS_MAX = 7 * 24 * 3600 * 1000;
const ENTRIES_MAX = 32;
const NAME_BYTES_MAX = 1024;
const NAME = /^(?!\/\$)[^\p{Cc}\p{Cs}]+$/u;
const LIKE_PATTERN = /(^|\/)\*\*$|\\/;
const SUBTREE = /^(?!\/\$)([^*?[\\\p{Cc}\p{Cs}]*\/)?\*\*$/u;
// WebCrypto imports a seed only inside PKCS #8 (RFC 8410).
const PKCS8_HEAD = [48, 46, 2, 1, 0, 48, 5, 6, 3, 43, 101, 112, 4, 34, 4, 32];

/** @typedef {{privateKey: CryptoKey, publicKey: Uint8Array}} Keys */

/** @type {{maker: string, keys: Keys} | undefined} Importing a key costs more than signing. */
let latest;

/** @param {string} text */
const bytesOfBase64Url = (text) => bytesOfBase64(text.replace(/-/g, "+").replace(/_/g, "/"));

/** @param {Uint8Array} bytes */
const base64UrlOfBytes = (bytes) =>
  base64OfBytes(bytes).replace(/\+/g, "-").replace(/\//g, "_").replace(/=/g, "");

/** @param {SubtleCrypto} subtle @param {string} maker @returns {Promise<Keys>} */
async function keysOf(subtle, maker) {
  if (latest?.maker === maker) {
    return latest.keys;
  }
  if (maker.startsWith(PREFIX)) {
    throw new TypeError("a derived token cannot make further tokens");
  }
  if (maker.split(".").length === 3) {
    throw new TypeError("a JWT cannot make tokens: use a token from `weir access add --delegate`");
  }
  if (!/^weir_[\w-]{42}[AEIMQUYcgkosw048]$/.test(maker)) {
    throw new TypeError("the maker must be a token as `weir access add --delegate` printed it");
  }
  const secret = await subtle.importKey("raw", Uint8Array.from(bytesOfBase64Url(maker.slice(5))),
    { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  const seed = await subtle.sign("HMAC", secret, bytesOfText("weir: key for derived tokens"));
  const pkcs8 = Uint8Array.of(...PKCS8_HEAD, ...new Uint8Array(seed));
  const privateKey = await subtle.importKey("pkcs8", pkcs8, "Ed25519", true, ["sign"]);
  const { x } = await subtle.exportKey("jwk", privateKey);
  latest = { maker, keys: { privateKey, publicKey: bytesOfBase64Url(/** @type {string} */ (x)) } };
  return latest.keys;
}

/** @param {string} right @param {boolean} isName */
function encodeEntry(right, isName) {
  checkText(right, "a right");
  const text = bytesOfText(right);
  if (text.length > NAME_BYTES_MAX || !(isName ? NAME : SUBTREE).test(right)) {
    const kind = isName ? "a name such as /orders/7" : "a whole subtree such as /orders/**";
    throw new TypeError(
      `this right must be ${kind}, outside /$, not ${JSON.stringify(right.slice(0, 100))}`);
  }
  return [isName ? 1 : 0, text.length >> 8, text.length & 255, ...text];
}

/**
 * @param {"produce" | "read" | "trim"} option
 * @param {import("../index.js").DeriveOptions} options
 */
function encodeEntries(option, options) {
  const { [option]: own = [], [`${option}Subtree`]: below = [] } = /** @type {any} */ (options);
  const names = [option === "read" ? options.consume ?? [] : [], own].flat();
  const entries = [
    ...[below].flat().map((subtree) => encodeEntry(subtree, false)),
    ...names.map((name) => encodeEntry(name, true)),
  ];
  const doubtful = options.literal ? undefined : names.find((name) => LIKE_PATTERN.test(name));
  if (doubtful) {
    throw new TypeError(`the name ${JSON.stringify(doubtful.slice(0, 100))} looks like a ` +
      `pattern: pass a subtree as ${option}Subtree, or add literal: true for a namespace with ` +
      "exactly this name");
  }
  if (entries.length > ENTRIES_MAX) {
    throw new RangeError(`a list of rights has at most ${ENTRIES_MAX} names and subtrees`);
  }
  return entries;
}

/** @param {string} maker @param {import("../index.js").DeriveOptions} options */
export async function deriveToken(maker, options) {
  checkText(maker, "the maker");
  checkOptions(options,
    "produce read consume trim produceSubtree readSubtree trimSubtree literal lifetime");
  const { lifetime = 600000 } = options;
  if (typeof lifetime !== "number" || !(lifetime >= 1 && lifetime <= LIFETIME_MS_MAX)) {
    throw new RangeError("the lifetime of a derived token must be from 1 ms to 7 days");
  }
  const produced = encodeEntries("produce", options), consumed = encodeEntries("read", options);
  const trimmed = encodeEntries("trim", options);
  if (produced.length + consumed.length + trimmed.length === 0) {
    throw new TypeError("a derived token needs rights: pass produce or read");
  }
  const { subtle } = await webCrypto();
  const { privateKey, publicKey } = await keysOf(subtle, maker.trim());
  const now = Date.now();
  const times = new DataView(new ArrayBuffer(16));
  times.setBigUint64(0, BigInt(now));
  times.setBigUint64(8, BigInt(now + Math.round(lifetime)));
  const body = [
    1, ...publicKey.subarray(0, 16), ...new Uint8Array(times.buffer),
    0, produced.length, consumed.length, ...produced.flat(), ...consumed.flat(),
    ...(trimmed.length > 0 ? [0x74, trimmed.length, ...trimmed.flat()] : []),
  ];
  const message = Uint8Array.from([...bytesOfText("weir: derived token"), ...body]);
  const signature = new Uint8Array(await subtle.sign("Ed25519", privateKey, message));
  const token = PREFIX + base64UrlOfBytes(Uint8Array.from([...body, ...signature]));
  if (token.length > LENGTH_MAX) {
    throw new RangeError(`a derived token has at most ${LENGTH_MAX} characters: give fewer rights`);
  }
  return token;
}
