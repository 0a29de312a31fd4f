// Finds the changes that JSON.stringify makes in silence.

/** @param {unknown} value @returns {string} Such as "Map", "Object" or "Number". */
const kindOf = (value) => Object.prototype.toString.call(value).slice(8, -1);

/** @param {object} value @returns {boolean} Whether it has no class, also in another realm. */
const isPlain = (value) => !Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype);

/** @param {string | number} key */
const placeOf = (key) => (key === "" ? "" : ` in "${key}"`);

/** @param {unknown} subject @param {string | number} key @param {string} loss */
function refuse(subject, key, loss, remedy = "convert it first") {
  throw new TypeError(
    `${subject}${placeOf(key)} cannot be stored, because JSON would ${loss}; ${remedy}`);
}

/**
 * Visits the values that JSON.stringify has visited. A replacer would be much slower.
 * @param {any} given @param {string | number} key
 */
function checkMember(given, key) {
  const value = typeof given === "object" && typeof given?.toJSON === "function"
    ? given.toJSON(String(key))
    : given;
  if (typeof value !== "object" || value === null) {
    if (typeof value === "number" ? !Number.isFinite(value) : !value && given instanceof Date) {
      refuse(given, key, "make null of it", "pass null, or a string");
    }
  } else if (Array.isArray(value)) {
    value.forEach(checkMember);
  } else {
    const keys = Object.keys(value);
    if (value instanceof Error && !keys.includes("message")) {
      refuse("an Error", key, "drop its message", "pass String(error), or { message, stack }");
    }
    if (keys.length === 0) {
      checkEmpty(value, key);
    }
    for (const name of keys) {
      checkMember(value[name], name);
    }
  }
}

/** @param {any} value An object without keys. @param {string | number} key */
function checkEmpty(value, key) {
  const kind = kindOf(value), loss = "make {} of it";
  if (kind === "Map" || kind === "Set") {
    refuse(`a ${kind}`, key, loss, "pass [...set] or Object.fromEntries(map)");
  }
  // An instance may have private fields.
  if (kind === "Object" ? !isPlain(value) : JSON.stringify(value) === "{}") {
    refuse(`a ${typeName(value)}`, key, loss, "convert it, or give its class a toJSON method");
  }
}

/**
 * Like JSON.stringify, but throws if a value would become {} or null, or an Error lose its message.
 * @param {unknown} value
 */
export function toJson(value) {
  const json = JSON.stringify(value); // it finds cycles
  checkMember(value, "");
  return json;
}

/**
 * Throws unless a state and its decoded snapshot are the same. Types and the order in a Map, a Set
 * or a plain object count, and an object that the state has in two places must be one object in the
 * copy too.
 * @param {unknown} state @param {unknown} copy
 */
export function checkSame(state, copy) {
  new Comparison().compare(state, copy, "state");
}

/** @param {any} value */
const typeName = (value) =>
  (value && typeof value === "object" ? value.constructor?.name ?? "no class" : kindOf(value));

/** @param {unknown} key */
const shorten = (key) => String(key).slice(0, 40);

class Comparison {
  /** @type {Map<object, {path: string, partner: object}>} */
  #originals = new Map();
  /** @type {Map<object, string>} */
  #copies = new Map();

  /** @param {any} value @param {any} copy @param {string} path */
  compare(value, copy, path) {
    if (Object.is(value, copy)) {
      return;
    }
    const isObject = typeof value === "object" && value !== null;
    if (kindOf(value) !== kindOf(copy) ||
      (isObject && Object.getPrototypeOf(value) !== Object.getPrototypeOf(copy))) {
      throw new TypeError(`${path} changes from ${typeName(value)} to ${typeName(copy)}`);
    }
    if (value instanceof Date) {
      this.compare(value.getTime(), copy.getTime(), path);
    } else if (value instanceof RegExp || value instanceof URL) {
      this.compare(String(value), String(copy), path);
    } else if (!isObject && typeof value !== "function") { // code is not state
      const change = Object.is(value, -0) ? `from -0 to ${copy}` : "its value";
      throw new TypeError(`${path} changes ${change}`);
    } else if (isObject && this.#isNewPair(value, copy, path)) {
      this.#compareContent(value, copy, path);
    }
  }

  /** @param {object} value @param {object} copy @param {string} path */
  #isNewPair(value, copy, path) {
    const first = this.#originals.get(value);
    if (first?.partner === copy) {
      return false;
    }
    const isConstant = Object.isFrozen(value) && !(value instanceof Map || value instanceof Set);
    if (first && !isConstant) {
      throw new TypeError(`${first.path} and ${path} are one object, and become two`);
    }
    if (this.#copies.has(copy) && !isConstant) {
      throw new TypeError(`${this.#copies.get(copy)} and ${path} become one object`);
    }
    this.#originals.set(value, { path, partner: copy });
    this.#copies.set(copy, path);
    return true;
  }

  /** @param {any} value @param {any} copy @param {string} path */
  #compareContent(value, copy, path) {
    if (value instanceof ArrayBuffer) {
      this.compare(new Uint8Array(value), new Uint8Array(copy), path);
    } else if (value instanceof Map || value instanceof Set) {
      this.compare(value.size, copy.size, `the size of ${path}`);
      const copies = copy.entries();
      for (const [key, member] of value.entries()) {
        const [copiedKey, copied] = copies.next().value;
        if (copy.has(key) && !Object.is(key, copiedKey)) {
          throw new TypeError(`${path} changes its order`);
        }
        const shown = typeof key === "object" ? "..." : shorten(key);
        this.compare(key, copiedKey, `the key ${shown} of ${path}`);
        this.compare(member, copied, `${path}.get(${shown})`);
      }
    }
    this.#compareMembers(value, copy, path);
  }

  /** @param {any} value @param {any} copy @param {string} path */
  #compareMembers(value, copy, path) {
    const keys = Reflect.ownKeys(value), copiedKeys = Reflect.ownKeys(copy);
    for (const key of new Set([...keys, ...copiedKeys])) {
      const isOwn = Object.hasOwn(value, key);
      if (isOwn !== Object.hasOwn(copy, key)) {
        throw new TypeError(`${path} ${isOwn ? "loses" : "gains"} the key ${shorten(key)}`);
      }
      this.compare(value[key], copy[key], `${path}.${shorten(key)}`);
    }
    if (isPlain(value) && keys.some((key, index) => key !== copiedKeys[index])) {
      throw new TypeError(`${path} changes the order of its keys`);
    }
  }
}
