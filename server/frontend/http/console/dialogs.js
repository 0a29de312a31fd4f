// The two forms of index.html: entering a token and producing an event.

import { Problem, request, switchToken, toProblem, withQuery } from "./api.js";
import { byId } from "./dom.js";
import { sentence } from "./format.js";

/**
 * Shows a dialog until `submit` succeeds or the user cancels.
 * @param {string} id
 * @param {(field: (name: string) => string) => Promise<void>} submit
 */
function showDialog(id, submit) {
  const dialog = /** @type {HTMLDialogElement} */ (byId(id));
  const form = /** @type {HTMLFormElement} */ (dialog.querySelector("form"));
  const message = /** @type {HTMLElement} */ (form.querySelector(".form-error"));
  let isBusy = false;
  message.textContent = "";
  form.cancel.onclick = () => dialog.close();
  form.onsubmit = (event) => {
    event.preventDefault();
    if (isBusy) {
      return;
    }
    isBusy = true;
    submit((name) => form[name].value)
      .then(() => dialog.close())
      .catch((error) => (message.textContent = sentence(toProblem(error).message)))
      .finally(() => (isBusy = false));
  };
  if (!dialog.open) {
    dialog.showModal();
  }
}

export function askForToken() {
  showDialog("token-dialog", async (field) => {
    const token = field("token").trim();
    if (!/^[!-~]+$/.test(token)) {
      throw new Problem(401, "This is not a token: a token is one word that begins with weir_");
    }
    await request("status", {}, token);
    switchToken(token);
  });
}

/** @param {(id: string) => void} done gets the id of the new event */
export function askForEvent(done) {
  showDialog("produce-dialog", async (field) => {
    const attributes = field("attr").split("\n").filter((line) => line.trim());
    const path = withQuery("events", {
      namespace: field("namespace").trim(),
      parent: field("parent").trim(),
    }) + attributes.map((line) => `&attr=${encodeURIComponent(line)}`).join("");
    // Bytes are sent without a Content-Type, which would become an attribute.
    const body = new TextEncoder().encode(field("data"));
    const answer = await request(path, { method: "POST", body }).catch((error) => {
      throw error instanceof Problem ? error : new Problem(0,
        "The node did not answer. The event may be stored: look for it before you try again");
    });
    done((await answer.json()).id);
  });
}
