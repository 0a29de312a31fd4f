// The tokens, and the dialogs that add, change and delete them.

import { Problem, getLines } from "./api.js";
import { askForToken, changeEverywhere, fillForm, linesOf, showPlanDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { dateTime } from "./format.js";
import { described, drawLogins } from "./logins.js";
import { parsePlace } from "./place.js";
import { Resource } from "./resource.js";
import { FLAGS, LISTS, describeRights, drawExpiry } from "./rights.js";
import { command, empty, loaded, rowActions, table } from "./widgets.js";

const PAUSE_MS = 5000;
const OWN_TOKEN = "If this tab uses the token, it may lose its access too.";

/** @param {string} name */
function pathOf(name) {
  if (/^\.{0,2}$/.test(name)) { // the browser would drop it from the path
    throw new Problem(400, "Give the token a name, such as shop");
  }
  return `tokens/${encodeURIComponent(name)}`;
}

/**
 * Gives a typed date the browser's time zone, because the node would read it in its own.
 * @param {string} text
 */
function withZone(text) {
  return (/[-:]/.test(text) && parsePlace(text)?.text) || text;
}

/** @param {Token} [token] */
function expiryOf(token) {
  return token?.expires ? dateTime(token.expires) : "never";
}

/**
 * @param {Token} [token]
 * @returns {() => Rights} reads the rights in the form
 */
function prepareForm(token) {
  const form = fillForm("rights-dialog", {
    holder: token?.name ?? "",
    expires: expiryOf(token),
    ...Object.fromEntries(LISTS.map((key) => [key, token?.[key]?.join("\n") ?? ""])),
    ...Object.fromEntries(FLAGS.map((key) => [key, token?.[key] ?? false])),
  });
  form.holder.disabled = Boolean(token);
  return () => Object.fromEntries([
    ...LISTS.map((key) => [key, linesOf(form[key].value, token?.[key])]),
    ...FLAGS.map((key) => [key, form[key].checked]),
  ]);
}

/**
 * @param {string} method
 * @param {string} path
 * @param {object} parameters
 */
function send(method, path, parameters) {
  const headers = { "Content-Type": "application/json" };
  return changeEverywhere(path, { method, headers, body: JSON.stringify(parameters) });
}

/** @param {() => void} done */
function askToAdd(done) {
  const readRights = prepareForm();
  showPlanDialog("rights-dialog", "Add a token", "Save", async (field) => {
    const path = pathOf(field("holder"));
    const rights = readRights();
    const expires = field("expires");
    return {
      effects: [
        `Rights: ${describeRights(rights)}`,
        `Expires: ${expires}`,
        rights.admin && h("span.warn.tinted", {}, "It may do everything, even remove all events."),
      ],
      apply: () => send("POST", path, { ...rights, expires: withZone(expires) }).finally(done),
    };
  });
}

/**
 * Sends only the parts that were edited.
 * @param {Token} token
 * @param {() => void} done
 */
function askToEdit(token, done) {
  const readRights = prepareForm(token);
  const before = JSON.stringify(readRights());
  showPlanDialog("rights-dialog", "Edit a token", "Save", async (field) => {
    const path = pathOf(token.name);
    const rights = readRights();
    const expires = field("expires");
    const hasNewRights = JSON.stringify(rights) !== before;
    const hasNewExpiry = expires !== expiryOf(token);
    if (!hasNewRights && !hasNewExpiry) {
      throw new Problem(400, "You have not changed anything");
    }
    const changes = [
      hasNewExpiry && { part: "expiry", parameters: { expires: withZone(expires) } },
      hasNewRights && { part: "rights", parameters: rights },
    ].flatMap((found) => found || []);
    // A token for URLs must expire, so it has to lose that right before it can lose its expiry.
    const [first, second] = token.url ? changes.reverse() : changes;
    const apply = async () => {
      await send("PUT", `${path}/${first.part}`, first.parameters);
      if (second) {
        await send("PUT", `${path}/${second.part}`, second.parameters).catch((error) => {
          throw new Problem(error.status, `Saved the ${first.part}, but then: ${error.message}`);
        });
      }
    };
    return {
      effects: [
        hasNewRights && `Rights until now: ${describeRights(token)}`,
        hasNewRights && `New rights: ${describeRights(rights)}`,
        hasNewExpiry && `Expires: ${expires}`,
        "The change applies to connected clients at once.",
        token.admin && OWN_TOKEN,
      ],
      apply: () => apply().finally(done),
    };
  });
}

/**
 * @param {Token} token
 * @param {() => void} done
 */
function askToDelete(token, done) {
  showPlanDialog("delete-dialog", `Delete the token ${token.name}`, "Delete", async () => {
    const path = pathOf(token.name);
    return {
      effects: [
        "Its clients lose their access at once. This cannot be undone.",
        token.delegate && "The tokens that were derived from it end too.",
        token.admin && OWN_TOKEN,
      ],
      apply: () => changeEverywhere(path, { method: "DELETE" }).finally(done),
    };
  });
}

/**
 * @param {Token[]} tokens
 * @param {() => void} done
 */
function drawList(tokens, done) {
  return table([["Name and rights", "fill"], ["Expires", ""], ["", "number"]],
    tokens.map((token) => [
      token.name,
      described(token.name, describeRights(token)),
      drawExpiry(token),
      rowActions(token.name, () => askToEdit(token, done), () => askToDelete(token, done)),
    ]));
}

/** @returns {View} */
export function openView() {
  const tokens = new Resource((signal) => getLines("tokens?all=true", signal), PAUSE_MS);
  const logins = new Resource((signal) => getLines("logins", signal), PAUSE_MS);
  const done = () => tokens.refresh();
  const draw = () => [
    h("div.toolbar", {},
      h("h1", {}, "Tokens"),
      tokens.value && !tokens.problem &&
        h("button.primary", { id: "add-token", onclick: () => askToAdd(done) }, "Add…")),
    h("section.card", {}, tokens.problem?.needsToken
      ? empty("Only an administrator may see the tokens",
        "This holds even while access is off. On a node's machine, make such a token with",
        command("weir access add NAME --admin"),
        h("button", { onclick: askForToken }, "Enter a token"))
      : loaded(tokens, "the tokens", (list) => drawList(list, done))),
    ...(logins.problem || !logins.value
      ? [!tokens.problem && h("section.card", {}, loaded(logins, "the logins", () => null))]
      : drawLogins(logins.value)),
  ];
  const close = () => {
    tokens.close();
    logins.close();
  };
  return { draw, close };
}
