// The sources of logins, their rules and the blocks. The command changes them.

import { h } from "./dom.js";
import { describeRights, drawExpiry } from "./rights.js";
import { card, command, empty, table } from "./widgets.js";

const BLOCKS_SHOWN = 100;

/**
 * @param {string} name
 * @param {...string} lines
 */
export function described(name, ...lines) {
  return h("div.described", {},
    h("strong", {}, name), ...lines.map((line) => h("span.mono.muted", {}, line)));
}

/** @param {LoginSource} source */
function drawSource({ name, issuer, audience, key_ids: keys = [], fixed_keys: isFixed }) {
  const ids = keys.map((id) => id || "(no id)").join(", ") || "none";
  return issuer === undefined ? [name, described(name, "client certificates")]
    : [name, described(name, `JWTs of ${issuer} for the audience ${audience}`,
      `${isFixed ? "fixed keys" : "keys"}: ${ids}`)];
}

/** @param {LoginRule} rule */
function drawRule(rule) {
  const whom = rule.claims.length > 0 ? `logins with ${rule.claims.join(" and ")}` : "all logins";
  return [rule.name, described(rule.name, `${whom} from ${rule.source}`, describeRights(rule)),
    drawExpiry(rule)];
}

/** @param {LoginBlock[]} blocks */
function drawBlocks(blocks) {
  const hint = blocks.length > BLOCKS_SHOWN &&
    h("span.muted", {}, `${BLOCKS_SHOWN} of ${blocks.length}: weir access list shows all`);
  return card("Blocks", hint, table([["Login", "fill"], ["Expires", ""]],
    blocks.slice(0, BLOCKS_SHOWN).map((block) => [`${block.source} ${block.login}`,
      described(block.login || "(no name)", `from ${block.source}`), drawExpiry(block)])));
}

/** @param {(LoginSource | LoginRule | LoginBlock)[]} rows */
export function drawLogins(rows) {
  const sources = rows.flatMap((row) => (row.kind === "source" ? [row] : []));
  const rules = rows.flatMap((row) => (row.kind === "rule" ? [row] : []));
  const blocks = rows.flatMap((row) => (row.kind === "block" ? [row] : []));
  return [
    card("Sources of logins", null, sources.length > 0
      ? table([["Name and whom it admits", "fill"]], sources.map(drawSource))
      : empty("No identity provider or certificate authority is trusted",
        "People can log in with JWTs, and devices with certificates, after",
        command("weir access trust"))),
    sources.length + rules.length > 0 && card("Rules", null, rules.length > 0
      ? table([["Name, logins and rights", "fill"], ["Expires", ""]], rules.map(drawRule))
      : empty("No login has any right", "Add a rule with",
        command("weir access add NAME --from SOURCE"))),
    blocks.length > 0 && drawBlocks(blocks),
  ];
}
