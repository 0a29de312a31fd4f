// The forms of index.html: how they open and submit, entering a token, and producing an event.

import { Problem, request, switchToken, toProblem, withQuery } from "./api.js";
import { addressOf, byId, h, patch } from "./dom.js";
import { sentence } from "./format.js";
import { parseDue } from "./place.js";
import { produceOnce } from "./repeat.js";

/** @typedef {(name: string) => string} Fields returns the text of a form's field */

/**
 * @typedef {object} Plan a change that waits for confirmation
 * @property {Child[]} effects one sentence each
 * @property {() => Promise<void>} apply
 */

/**
 * Opens a dialog. `attempt` runs one task at a time, and shows its failure in the form.
 * @param {string} id
 */
function openDialog(id) {
  const dialog = /** @type {HTMLDialogElement} */ (byId(id));
  const form = /** @type {HTMLFormElement} */ (dialog.querySelector("form"));
  const message = /** @type {HTMLElement} */ (form.querySelector(".form-error"));
  let isBusy = false;
  /** @param {() => Promise<void>} task */
  const attempt = async (task) => {
    if (isBusy) {
      return;
    }
    isBusy = true;
    patch(message, []);
    await task().catch((error) => {
      const problem = toProblem(error);
      patch(message, [sentence(problem.message), problem.needsToken && id !== "token-dialog" &&
        h("button.plain", { type: "button", onclick: askForToken }, "Enter a token")]);
    });
    isBusy = false;
  };
  patch(message, []);
  form.cancel.onclick = () => dialog.close();
  if (!dialog.open) {
    dialog.showModal();
  }
  /** @type {Fields} */
  const field = (name) => form[name].value;
  return { dialog, form, field, attempt };
}

/**
 * Shows a dialog until `submit` succeeds or the user cancels.
 * @param {string} id
 * @param {(field: Fields) => Promise<void>} submit
 */
function showDialog(id, submit) {
  const { dialog, form, field, attempt } = openDialog(id);
  form.onsubmit = (event) => {
    event.preventDefault();
    attempt(() => submit(field).then(() => dialog.close()));
  };
}

/**
 * Shows a dialog that says what a change will do, and makes the change only after a confirmation.
 * Editing a field withdraws the plan. A form without fields shows its plan at once.
 * @param {string} id
 * @param {string} title
 * @param {(field: Fields, signal: AbortSignal) => Promise<Plan>} makePlan
 */
export function showPlanDialog(id, title, makePlan) {
  const { dialog, form, field, attempt } = openDialog(id);
  const list = /** @type {HTMLElement} */ (form.querySelector(".plan"));
  let controller = new AbortController();
  /** @param {Plan} [plan] */
  const setPlan = (plan) => {
    controller.abort();
    controller = new AbortController();
    patch(list, (plan?.effects ?? []).filter(Boolean).map((effect) => h("li", {}, effect)));
    form.review.hidden = Boolean(plan);
    form.confirm.hidden = !plan;
    form.confirm.onclick = (/** @type {MouseEvent} */ event) => {
      if (plan && event.detail < 2) { // a double click is not a confirmation
        attempt(() => plan.apply().then(() => dialog.close(), (error) => {
          setPlan(); // the change may have happened, so the plan may be out of date
          throw error;
        }));
      }
    };
  };
  const review = () => attempt(async () => {
    setPlan();
    const { signal } = controller;
    patch(list, [h("li.muted", {}, "Looking…")]);
    try {
      const plan = await makePlan(field, signal);
      signal.throwIfAborted();
      setPlan(plan);
      list.focus(); // not the button, which a held Enter key would press
    } catch (error) {
      if (!signal.aborted) {
        setPlan();
        throw error;
      }
    }
  });
  patch(/** @type {Element} */ (form.querySelector("h2")), [title]);
  setPlan();
  form.oninput = () => setPlan();
  // This event comes late, perhaps after the dialog has been opened again.
  dialog.onclose = () => dialog.open || setPlan();
  form.onsubmit = (event) => {
    event.preventDefault();
    review();
  };
  if (!form.querySelector("input")) {
    review();
  }
}

/**
 * Asks before a change that needs no fields.
 * @param {string} title
 * @param {string} verb the label of the button that confirms
 * @param {() => Promise<Plan>} makePlan
 */
export function askToConfirm(title, verb, makePlan) {
  patch(fillForm("confirm-dialog", {}).confirm, [verb]);
  showPlanDialog("confirm-dialog", title, makePlan);
}

/**
 * Sends a request that changes something. Without an answer, its outcome is unknown.
 * @param {string} path
 * @param {RequestInit} options
 */
export function change(path, options, doubt = "The change may have been made") {
  return request(path, options).catch((error) => {
    throw error instanceof Problem
      ? error : new Problem(0, `The node did not answer. ${doubt}: look before you try again`);
  });
}

/**
 * Changes a token or a policy. If the answer has a secret, or some members lack the change, a
 * dialog says so.
 * @param {string} path
 * @param {RequestInit} options
 */
export async function changeEverywhere(path, options) {
  const { everywhere, text, token } = await (await change(path, options)).json();
  if (everywhere && !token) {
    return;
  }
  showOutcome([
    h("h2", {}, token ? "Copy the token now" : "Some members lack the change"),
    token && h("p.muted", {}, "It is shown only this once."),
    token && h("code.command", {}, token),
    !everywhere && h("p.banner.warn", {}, sentence(text)),
  ]);
}

/** @param {Parameters<typeof patch>[1]} content */
function showOutcome(content) {
  const dialog = /** @type {HTMLDialogElement} */ (byId("outcome-dialog"));
  patch(byId("outcome"), content);
  dialog.onclose = () => dialog.open || patch(byId("outcome"), []);
  if (!dialog.open) {
    dialog.showModal();
  }
}

/**
 * Sets the fields of a dialog, and returns its form.
 * @param {string} id
 * @param {Record<string, string | boolean>} values a boolean for a checkbox
 */
export function fillForm(id, values) {
  const form = /** @type {HTMLFormElement} */ (byId(id).querySelector("form"));
  for (const [name, value] of Object.entries(values)) {
    form[name][typeof value === "boolean" ? "checked" : "value"] = value;
  }
  return form;
}

/** @param {string} text */
export function linesOf(text) {
  return text.split("\n").filter((line) => line.trim());
}

export function askForToken() {
  showDialog("token-dialog", async (field) => {
    const token = field("token").trim().replace(/^Bearer +/i, "");
    if (!/^[!-~]+$/.test(token)) {
      throw new Problem(401, "This is not a token: paste one word that begins with weir_ or eyJ");
    }
    await request("status", {}, token);
    switchToken(token);
  });
}

/**
 * Produces an event or sets a timer, and opens it.
 * @param {string} delay is suggested
 * @param {(id: string) => string} addressOfEvent
 */
export function askForEvent(delay, addressOfEvent = (id) => addressOf("events", { id })) {
  fillForm("produce-dialog", { delay });
  showDialog("produce-dialog", async (field) => {
    const due = parseDue(field("delay").trim());
    if (!due) {
      throw new Problem(400, "Write a delay (1h30m), a later time today, or 2030-01-31 14:30");
    }
    const path = withQuery("events", {
      namespace: field("namespace").trim(),
      parent: field("parent").trim(),
      attr: linesOf(field("attr")),
      expect: field("expect").trim(),
      ...due,
    });
    // Bytes are sent without a Content-Type, which would become an attribute.
    const body = new TextEncoder().encode(field("data"));
    const answer = await (field("expect").trim() || field("delay").trim()
      ? change(path, { method: "POST", body }, "The event may be stored")
      : produceOnce(path, body));
    const { id, timer } = await answer.json();
    location.assign(timer ? addressOf("timers", { id }) : addressOfEvent(id));
    const warning = answer.headers.get("Weir-Warning");
    if (warning) {
      const title = h("h2", {}, "The timer will be late");
      showOutcome([title, h("p.banner.warn", {}, sentence(warning))]);
    }
  });
}
