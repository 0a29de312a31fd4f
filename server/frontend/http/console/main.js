// Starts the console: draws the top bar, opens the view that the address names, and handles keys.

import { storedToken, switchToken } from "./api.js";
import { askForToken } from "./dialogs.js";
import { addressOf, byId, h, patch, redraw } from "./dom.js";
import { reveal, sentence } from "./format.js";
import { health, status } from "./monitor.js";
import { badge, empty } from "./widgets.js";

/** @type {{name: string, title: string, load: () => Promise<{openView: () => View}>}[]} */
const VIEWS = [
  { name: "overview", title: "Overview", load: () => import("./overview.js") },
  { name: "events", title: "Events", load: () => import("./events.js") },
  { name: "namespaces", title: "Namespaces", load: () => import("./namespaces.js") },
  { name: "subscriptions", title: "Subscriptions", load: () => import("./subscriptions.js") },
  { name: "cluster", title: "Cluster", load: () => import("./cluster.js") },
  { name: "links", title: "Links", load: () => import("./links.js") },
  { name: "tokens", title: "Tokens", load: () => import("./tokens.js") },
  { name: "timers", title: "Timers", load: () => import("./timers.js") },
];

const PRELOAD_AFTER_MS = 2000;

/** @type {Record<string, string>} */
const CLICKED = { p: "#pause", o: "#older", n: "#newer", Escape: "#back" };

/** @type {View} */
const NOT_LOADED = {
  draw: () => [empty("Could not load this view", "Check that the node is running, then reload.")],
};

/** @type {(typeof VIEWS)[number] | undefined} */
let current;
/** @type {View | undefined} */
let view;
let hasAskedForToken = false;
let isFrameRequested = false;

/** @param {string} selector */
function find(selector) {
  return /** @type {HTMLElement | null} */ (document.querySelector(selector));
}

async function navigate() {
  const address = location.hash;
  const [name, query] = address.slice(1).split("?");
  const wanted = VIEWS.find((candidate) => candidate.name === name) ?? VIEWS[0];
  const module = await wanted.load().catch(() => undefined);
  if (address !== location.hash) {
    return; // a later call handles the new address
  }
  if (wanted !== current) {
    view?.close?.();
    current = wanted;
    view = module?.openView() ?? NOT_LOADED;
    byId("view").replaceChildren();
    scrollTo(0, 0);
  }
  const parameters = new URLSearchParams(query);
  view?.navigate?.(parameters);
  draw();
  for (const [key, text] of Object.entries(view?.fields?.() ?? {})) {
    const input = find(`main input[name=${key}]`);
    if (input instanceof HTMLInputElement) {
      input.value = reveal(text);
      input.setCustomValidity("");
    }
  }
}

function describeNode() {
  const node = status.value;
  return node && `${node.cluster.name} · node ${node.node.actor}`;
}

/** The title begins with bad news, which then shows in a background tab too. */
function updateTitle() {
  const state = health();
  const news = (state?.tone === "warn" || state?.tone === "bad") && state.title;
  const parts = [news, current?.title, describeNode() ?? "weir"];
  document.title = reveal(parts.filter(Boolean).join(" · "));
}

function drawBar() {
  const state = health();
  return [
    h("span.brand", {}, h("img", { src: "console/icon.svg", alt: "" }), "weir"),
    h("nav", { "aria-label": "Views" }, ...VIEWS.map(({ name, title }) =>
      h("a", { href: addressOf(name), "aria-current": name === current?.name && "page" }, title))),
    h("div.node", {},
      h("span.muted.wide", {}, describeNode()),
      state && badge(state.tone, state.title),
      storedToken() && h("button.plain", { onclick: () => switchToken("") }, "Forget token")),
  ];
}

function drawView() {
  const problem = status.problem;
  if (problem?.status === 401) {
    const title = storedToken() ? "Your token is no longer valid" : "This node needs a token";
    const advice = storedToken() ? sentence(problem.message)
      : "Use a JWT, or a token that an administrator has made with weir access add.";
    return [empty(title, advice,
      h("button.primary", { onclick: askForToken }, "Enter a token"))];
  }
  const warning = problem && status.value && h("p.banner.bad", { role: "alert" },
    `${health()?.detail} The data below may be out of date. `,
    problem.needsToken ? "Reload the page to try again."
      : "Check that the node is running: the console reconnects by itself.");
  return [warning, ...(view?.draw() ?? [])];
}

/**
 * An element with `data-focus` gets the keyboard's focus each time that this value changes. An
 * element with `data-scroll` then moves to the middle of the window.
 */
function draw() {
  const scrolled = find("[data-scroll]")?.dataset.scroll;
  const before = find("[data-focus]")?.dataset.focus;
  updateTitle();
  patch(byId("bar"), drawBar());
  patch(byId("view"), drawView());
  const sought = find("[data-scroll]");
  if (sought && sought.dataset.scroll !== scrolled) {
    sought.scrollIntoView({ block: "center" });
  }
  const target = find("[data-focus]");
  if (target && target.dataset.focus !== before) {
    target.focus();
  }
  if (status.problem?.status === 401 && !hasAskedForToken) {
    hasAskedForToken = true;
    askForToken();
  }
}

/** @param {KeyboardEvent} event */
function handleKey(event) {
  const target = /** @type {HTMLElement} */ (event.target);
  // A held Enter would go on to press a button of the dialog that it has opened.
  if (event.repeat && event.key === "Enter" && !target.closest("textarea")) {
    event.preventDefault();
  }
  if (event.ctrlKey || event.metaKey || event.altKey || find("input:focus, dialog[open]")) {
    return;
  }
  const numbered = VIEWS[Number(event.key) - 1];
  if (numbered) {
    location.assign(addressOf(numbered.name));
  } else if (event.key === "/") {
    event.preventDefault();
    find("main input")?.focus();
  } else if (event.key === "g") {
    event.preventDefault();
    find("input[name=at]")?.focus();
  } else if (event.key in CLICKED) {
    find(CLICKED[event.key])?.click();
  }
}

addEventListener("redraw", () => {
  if (document.hidden) {
    updateTitle();
  } else if (!isFrameRequested) {
    isFrameRequested = true;
    requestAnimationFrame(() => {
      isFrameRequested = false;
      draw();
    });
  }
});
document.addEventListener("visibilitychange", redraw);
addEventListener("hashchange", navigate);
addEventListener("keydown", handleKey);

// The first view loads only its own modules. The others follow, so that they open without the node.
await navigate();
setTimeout(() => Promise.allSettled(VIEWS.map(({ load }) => load())), PRELOAD_AFTER_MS);
