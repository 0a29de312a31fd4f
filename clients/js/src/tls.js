// The option `tls` of a client. Node.js's fetch has no such option, so the client sends its
// requests through its own copy of the global Agent, also if the program has replaced fetch.

import { copyAgent, findAgent, hasUndici } from "./dispatch.js";
import { checkOptions } from "./options.js";

export class Tls {
  #options;
  /** @type {Promise<any> | undefined} */
  #agent;

  /** @param {import("../index.js").TlsOptions} options */
  constructor(options) {
    checkOptions(options, "ca cert key pfx passphrase");
    if (!hasUndici) {
      throw new TypeError("the option tls needs Node.js; a browser chooses its certificate itself");
    }
    if (!options.cert !== !options.key) {
      throw new TypeError("tls.cert and tls.key belong together: pass both");
    }
    this.#options = Object.fromEntries(Object.entries(options).filter(([, value]) => value));
  }

  /** Resolves to the dispatcher for all requests, or rejects with a TypeError. */
  agent() {
    return this.#agent ??= this.#makeAgent();
  }

  async #makeAgent() {
    const specifier = "node:tls"; // Bundlers leave the import of a variable alone.
    const node = await import(/* webpackIgnore: true */ /* @vite-ignore */ specifier);
    const shared = findAgent();
    const agent = shared && copyAgent(shared, (connect) => {
      try {
        return { secureContext: node.createSecureContext({ ...connect, ...this.#options }) };
      } catch (cause) {
        throw new TypeError("the option tls needs the contents of a certificate and of its key, " +
          "and the passphrase if there is one: see this error's cause", { cause });
      }
    });
    if (!agent) {
      throw new TypeError("the option tls does not work with this program's dispatcher for " +
        "fetch, such as a proxy: give the certificates to that dispatcher instead");
    }
    return agent;
  }
}
