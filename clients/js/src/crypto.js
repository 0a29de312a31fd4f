// Random keys and SHA-256. WebCrypto cannot hash a stream, so browsers use the class below.

/** @returns {Promise<any>} Node's module, or undefined in a browser. */
async function nodeCrypto() {
  const specifier = "node:crypto"; // Bundlers leave the import of a variable alone.
  const isNode = /** @type {any} */ (globalThis).process?.versions?.node;
  return isNode ? import(/* webpackIgnore: true */ /* @vite-ignore */ specifier) : undefined;
}

/** @param {Uint32Array} words */
const hexOfWords = (words) => Array.from(words, (w) => w.toString(16).padStart(8, "0")).join("");

/** @type {Crypto | undefined} */
let found;

/** @returns {Promise<Crypto>} */
export async function webCrypto() {
  return globalThis.crypto ?? (found ??= (await nodeCrypto()).webcrypto); // Node 18 has no global.
}

/** Returns 16 random bytes. */
export async function randomHex() {
  return hexOfWords((await webCrypto()).getRandomValues(new Uint32Array(4)));
}

export async function randomKey() {
  // randomUUID is much faster in Node.js, but a page without https lacks it.
  return (await webCrypto()).randomUUID?.().replaceAll("-", "") ?? randomHex();
}

/** @typedef {{update(bytes: Uint8Array): unknown, digest(encoding: "hex"): string}} Hash */

/** @returns {Promise<Hash>} */
export async function newHash() {
  return (await nodeCrypto())?.createHash("sha256") ?? new Sha256();
}

/**
 * Returns the first 32 bits of the fractions of the roots of the first primes (FIPS 180-4).
 * @param {number} count @param {(prime: number) => number} root
 */
function rootFractions(count, root) {
  /** @type {number[]} */
  const primes = [];
  for (let candidate = 2; primes.length < count; candidate++) {
    if (primes.every((prime) => candidate % prime !== 0)) {
      primes.push(candidate);
    }
  }
  return Int32Array.from(primes, (prime) => (root(prime) % 1) * 2 ** 32);
}

/** @param {number} word @param {number} bits */
const rotate = (word, bits) => (word >>> bits) | (word << (32 - bits));

class Sha256 {
  constants = rootFractions(64, Math.cbrt);
  state = rootFractions(8, Math.sqrt);
  schedule = new Int32Array(64);
  block = new Uint8Array(64);
  view = new DataView(this.block.buffer);
  length = 0;

  /** @param {Uint8Array} bytes */
  update(bytes) {
    for (let at = 0; at < bytes.length;) {
      const used = this.length % 64;
      const piece = bytes.subarray(at, at + 64 - used);
      this.block.set(piece, used);
      at += piece.length;
      this.length += piece.length;
      if (this.length % 64 === 0) {
        this.compress();
      }
    }
  }

  compress() {
    const { constants, schedule, state } = this;
    for (let i = 0; i < 16; i++) {
      schedule[i] = this.view.getInt32(4 * i);
    }
    for (let i = 16; i < 64; i++) {
      const x = schedule[i - 15], y = schedule[i - 2];
      schedule[i] = schedule[i - 16] + (rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3)) +
        schedule[i - 7] + (rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10));
    }
    let [a, b, c, d, e, f, g, h] = state;
    for (let i = 0; i < 64; i++) {
      const first = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) +
        constants[i] + schedule[i];
      const second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
      h = g; g = f; f = e; e = (d + first) | 0;
      d = c; c = b; b = a; a = (first + second) | 0;
    }
    [a, b, c, d, e, f, g, h].forEach((word, i) => (state[i] += word));
  }

  digest() {
    const padding = new Uint8Array(72 - ((this.length + 8) % 64));
    padding[0] = 0x80;
    new DataView(padding.buffer).setBigUint64(padding.length - 8, BigInt(this.length * 8));
    this.update(padding);
    return hexOfWords(Uint32Array.from(this.state));
  }
}
