// usage: node follow.mjs LIBRARY URL
// Follows a stream as the library's manual shows, and prints a line for each thing that happens.

import diagnostics from "node:diagnostics_channel";
import { errorMonitor } from "node:events";
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);
const [library, url] = process.argv.slice(2);

function print(type, data) {
  console.log(type === "message" ? `event ${JSON.parse(data).data.n}` : type);
}

function listen(source) {
  for (const type of ["message", "caught-up"]) {
    source.addEventListener(type, (event) => onMessage({ event: type, data: event.data }));
  }
  source.onerror = () => {};
}

// Some libraries pass on blocks without data, such as heartbeats; the standard drops them.
function onMessage(message) {
  if (message.data) print(message.event || "message", message.data);
}

function standard(name, key = "EventSource") {
  return () => listen(new (require(name)[key])(url));
}

const libraries = {
  "eventsource": standard("eventsource"),
  "extended-eventsource": standard("extended-eventsource"),
  "launchdarkly-eventsource": standard("launchdarkly-eventsource"),
  "undici": standard("undici"),
  "event-source-polyfill": standard("event-source-polyfill", "EventSourcePolyfill"),
  "node-eventsource": () => listen(new (require("/usr/share/nodejs/eventsource"))(url)),
  "eventsource-client": () => require("eventsource-client").createEventSource({ url, onMessage }),
  "event-source-plus": async () => {
    const { EventSourcePlus } = await import("event-source-plus");
    new EventSourcePlus(url).listen({ onMessage });
  },
  "@microsoft/fetch-event-source": () => {
    globalThis.window = globalThis; // it is written for browsers
    globalThis.document = new EventTarget();
    require("@microsoft/fetch-event-source").fetchEventSource(url, {
      onmessage: onMessage,
      onclose() {
        throw new Error("reconnect"); // it reconnects only after an error
      },
    });
  },
};

diagnostics.subscribe("net.client.socket", ({ socket }) => {
  socket.on(errorMonitor, (error) => error.code === "ECONNREFUSED" && console.log("refused"));
});
setInterval(() => {}, 60000); // the timers of undici do not keep the process alive
await libraries[library]();
