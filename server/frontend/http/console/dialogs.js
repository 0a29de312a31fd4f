// The forms of index.html: how they open and submit, entering a token, and producing an event.

import { Problem, request, switchToken, toProblem, withQuery } from "./api.js";
import { addressOf, byId, h, patch } from "./dom.js";
import { sentence } from "./format.js";
import { trimMatch } from "./matches.js";
import { parseDue } from "./place.js";
import { produceOnce } from "./repeat.js";

/** @typedef {(name: string) => string} Fields returns the trimmed text of a form's field */

/**
 * @typedef {object} Plan a change that waits for confirmation
 * @property {Child[]} effects one sentence each
 * @property {() => Promise<void>} apply
 */

/** Is aborted when the user closes the dialog whose task is running. */
let running = new AbortController();
let noticeAddress = "";

/**
 * Tells the outcome of a write, until the address changes or a dialog opens.
 * @param {Tone} tone
 * @param {...Child} text is empty to remove the notice
 */
export function announce(tone, ...text) {
  noticeAddress = location.hash;
  patch(byId("notice"), [text.length > 0 && h(`div.banner.${tone}`, {}, h("p", {}, ...text),
    h("button.plain", { onclick: () => announce(tone) }, "Dismiss"))]);
}

addEventListener("hashchange", () => location.hash === noticeAddress || announce("quiet"));

/**
 * Opens a dialog with a title above its fields, and the buttons below them. `attempt` runs one
 * task at a time, and shows that it waits and why it fails.
 * @param {string} id
 * @param {string} title
 * @param {...Element} buttons
 */
function openDialog(id, title, ...buttons) {
  const dialog = /** @type {HTMLDialogElement} */ (byId(id));
  const form = fillForm(id, {});
  const controller = new AbortController();
  const close = () => {
    controller.abort();
    dialog.close();
  };
  const list = /** @type {HTMLElement} */ (
    h("ul.plan", { tabindex: -1, "aria-label": "What will happen" }));
  const message = h("p.form-error", { role: "alert" });
  const progress = h("span.progress", { role: "status" });
  /**
   * @param {string} label
   * @param {() => Promise<void>} task
   */
  const attempt = async (label, task) => {
    if (progress.textContent) {
      return;
    }
    running = controller;
    patch(progress, [label]);
    patch(message, []);
    progress.scrollIntoView({ block: "nearest" });
    await task().catch((error) => {
      const problem = toProblem(error);
      if (!controller.signal.aborted) {
        patch(message, [sentence(problem.message), problem.needsToken && id !== "token-dialog" &&
          h("button.plain", { type: "button", onclick: askForToken }, "Enter a token")]);
        progress.scrollIntoView({ block: "nearest" });
      } else if (problem === error) {
        announce("warn", sentence(problem.message));
      }
    });
    patch(progress, []);
  };
  form.querySelectorAll("h2, footer").forEach((part) => part.remove());
  form.prepend(h("h2", {}, title));
  form.append(h("footer.stack", {}, list, message, h("div.actions", {}, progress,
    h("button", { type: "button", name: "cancel", onclick: close }, form[0] ? "Cancel" : "Back"),
    ...buttons)));
  Object.assign(form, { autocapitalize: "off", autocomplete: "off", spellcheck: false });
  dialog.ariaLabel = title;
  dialog.addEventListener("cancel", close, { signal: controller.signal });
  // This event comes late, perhaps after the dialog has been opened again.
  dialog.onclose = () => dialog.open || close();
  announce("quiet");
  dialog.open || dialog.showModal();
  /** @type {Fields} */
  const field = (name) => form[name].value.trim();
  /** @param {() => void} submit */
  const onSubmit = (submit) => {
    form.onsubmit = (event) => {
      event.preventDefault();
      submit();
    };
  };
  return { form, list, field, attempt, onSubmit, close, closed: controller.signal };
}

/**
 * Shows a dialog that says what a change will do, and makes the change only after a confirmation.
 * Editing a field withdraws the plan. A form without fields shows its plan at once.
 * @param {string} id
 * @param {string} title
 * @param {string} verb the label of the button that confirms
 * @param {(field: Fields, signal: AbortSignal) => Promise<Plan>} makePlan
 */
export function showPlanDialog(id, title, verb, makePlan) {
  const [reviewer, confirmer] = /** @type {HTMLElement[]} */ ([
    h("button.primary", { name: "review" }, "Review"),
    h("button.primary", { type: "button", name: "confirm" }, verb),
  ]);
  const { form, list, field, attempt, onSubmit, close, closed } =
    openDialog(id, title, reviewer, confirmer);
  let controller = new AbortController();
  /** @param {Plan} [plan] */
  const setPlan = (plan) => {
    controller.abort();
    controller = new AbortController();
    patch(list, (plan?.effects ?? []).filter(Boolean).map((effect) => h("li", {}, effect)));
    reviewer.hidden = Boolean(plan);
    confirmer.hidden = !plan;
    confirmer.onclick = (event) => {
      if (plan && event.detail < 2) { // a double click is not a confirmation
        attempt("Waiting…", () => plan.apply().then(close, (error) => {
          setPlan(); // the change may have happened, so the plan may be out of date
          throw error;
        }));
      }
    };
  };
  const review = () => attempt("Looking…", async () => {
    setPlan();
    const { signal } = controller;
    try {
      const plan = await makePlan(field, signal);
      signal.throwIfAborted();
      setPlan(plan);
      list.focus(); // not the button, which a second Enter would press
    } catch (error) {
      if (!signal.aborted) {
        throw error;
      }
    }
  });
  setPlan();
  form.oninput = closed.onabort = () => setPlan();
  onSubmit(review);
  if (!form.querySelector("input")) {
    review();
  }
}

/**
 * Sends the write of the open dialog, and returns the status and the body of its answer.
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<{status: number, body: any}>}
 */
export async function change(path, options) {
  try {
    const answer = await request(path, { ...options, signal: running.signal });
    return { status: answer.status, body: answer.status === 204 || await answer.json() };
  } catch (error) {
    const { isInDoubt, type } = toProblem(error);
    throw isInDoubt && !type ? new Problem(0,
      "The node has not answered, but may make the change: look before you try again") : error;
  }
}

/**
 * Changes a token or a policy. If the answer has a secret, or some nodes lack the change, a
 * dialog says so.
 * @param {string} path
 * @param {RequestInit} options
 */
export async function changeEverywhere(path, options) {
  const { everywhere, text, token } = (await change(path, options)).body;
  if (everywhere && !token) {
    return;
  }
  const dialog = /** @type {HTMLDialogElement} */ (byId("outcome-dialog"));
  patch(byId("outcome"), [
    h("h2", {}, token ? "Copy the token now" : "Some nodes lack the change"),
    token && h("p.muted", {}, "It is shown only this once."),
    token && h("code.command", {}, token),
    !everywhere && h("p.banner.warn", {}, sentence(text)),
  ]);
  dialog.onclose = () => dialog.open || patch(byId("outcome"), []);
  dialog.open || dialog.showModal();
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

/**
 * Returns the trimmed lines that are not empty.
 * @param {string} text
 * @param {string[]} stored these lines keep their spaces
 */
export function linesOf(text, stored = []) {
  return text.split("\n").map((line) => (stored.includes(line) ? line : line.trim()))
    .filter(Boolean);
}

export function askForToken() {
  const { field, attempt, onSubmit, closed } =
    openDialog("token-dialog", "Enter a token", h("button.primary", {}, "Use token"));
  onSubmit(() => attempt("Checking…", async () => {
    const token = field("token").replace(/^Bearer +/i, "");
    if (!/^[!-~]+$/.test(token)) {
      throw new Problem(401, "This is not a token: paste one word that begins with weir_ or eyJ");
    }
    await request("status", { signal: closed }, token);
    switchToken(token);
  }));
}

/**
 * Produces an event or sets a timer, and opens it if the token may read it.
 * @param {string} delay is suggested
 * @param {(id: string) => string} addressOfEvent
 */
export function askForEvent(delay, addressOfEvent = (id) => addressOf("events", { id })) {
  fillForm("produce-dialog", { delay });
  const { form, field, attempt, onSubmit, close, closed } =
    openDialog("produce-dialog", "Produce an event", h("button.primary", {}, "Produce"));
  onSubmit(() => attempt("Producing…", async () => {
    const due = parseDue(field("delay"));
    if (!due) {
      throw new Problem(400, "Write a delay (1h30m), a later time today, or 2030-01-31 14:30");
    }
    const [namespace, parent, expect] = ["namespace", "parent", "expect"].map(field);
    const attr = linesOf(field("attr")).map(trimMatch);
    const path = withQuery("events", { namespace, parent, attr, expect, ...due });
    const { id, timer, repeated, warning } =
      await produceOnce(path, form.data.value, Boolean(expect || field("delay")), closed);
    const isReadable = timer ||
      await request(`event/${id}`, { method: "HEAD", signal: closed }).catch(() => false);
    close();
    if (isReadable) {
      location.assign(timer ? addressOf("timers", { id }) : addressOfEvent(id));
    }
    announce(warning ? "warn" : "good", `The ${timer ? "timer" : "event"} ${id} is stored in `,
      h("bdi", {}, namespace), repeated ? ", once: an earlier attempt had arrived. " : ". ",
      warning && sentence(warning));
  }));
}
