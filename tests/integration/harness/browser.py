"""Headless Chromium, driven like a user would: by its DevTools protocol, over a pair of pipes."""

import json
import os
import select
import subprocess

from harness.weir_test import ENVIRONMENT, SLOWNESS, Failure, expect, wait_until

CHROMIUM = """chromium --headless --disable-gpu --disable-quic --no-first-run
    --disable-background-networking --disable-component-update --disable-sync
    --disable-dev-shm-usage""".split()

KEY_CODES = {"Enter": 13, "Escape": 27, "Tab": 9}


class CommandFailure(Failure):
    """Chromium answered a command with an error."""


def chromium_command(folder):
    words = [*CHROMIUM, "--user-data-dir=" + os.path.join(folder, "chromium")]
    if os.geteuid() == 0:
        words.append("--no-sandbox")  # it does not start as root otherwise
    return words


class Browser:
    """One tab. Use as a context. `errors` collects exceptions and security violations."""

    def __init__(self, folder):
        # Chromium reads commands from descriptor 3, and answers on descriptor 4.
        redirected = ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >&2', "sh"]
        self.process = subprocess.Popen(
            [*redirected, *chromium_command(folder), "--remote-debugging-pipe", "about:blank"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env={**ENVIRONMENT, "HOME": folder},
        )
        self.received, self.last_id, self.session, self.errors = b"", 0, {}, []

    def __enter__(self):
        try:
            self.new_tab()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.terminate()  # so that its own processes end, too
        self.process.communicate(timeout=30 * SLOWNESS)

    def new_tab(self):
        self.session = {}
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", **target, flatten=True)
        self.call("Runtime.enable")
        self.call("Log.enable")
        self.resize(1280, 800)

    def receive(self):
        while b"\0" not in self.received:
            is_ready = select.select([self.process.stdout], [], [], 60 * SLOWNESS)[0]
            more = os.read(self.process.stdout.fileno(), 1 << 20) if is_ready else b""
            expect(more, "Chromium does not answer")
            self.received += more
        message, self.received = self.received.split(b"\0", 1)
        return json.loads(message)

    def call(self, method, **parameters):
        self.last_id += 1
        request = {"id": self.last_id, "method": method, "params": parameters, **self.session}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        self.process.stdin.flush()
        while (message := self.receive()).get("id") != self.last_id:
            details = message.get("params", {})
            source = details.get("entry", {}).get("source")
            if "exceptionDetails" in details or source == "security":
                self.errors.append(details)
        if "error" in message:
            raise CommandFailure(f"{method}: {message['error']}")
        return message["result"]

    def evaluate(self, script):
        result = self.call(
            "Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True
        )
        expect("exceptionDetails" not in result, script, result)
        return result["result"].get("value")

    def resize(self, width, height):
        size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}
        self.call("Emulation.setDeviceMetricsOverride", **size)

    def open(self, url):
        self.call("Page.navigate", url=url)

    def texts(self, selector):
        """Returns the text of each visible element that matches."""
        return self.evaluate(f"{visible(selector)}.map((e) => e.innerText ?? e.textContent)")

    def wait_for(self, selector, text="", seconds=20):
        """Waits for a visible element that matches and contains the text."""

        def is_shown():
            try:
                return any(text in found for found in self.texts(selector))
            except CommandFailure:  # the page is being reloaded
                return False

        try:
            wait_until(is_shown, f"{selector} with {text!r}", seconds)
        except Failure as failure:
            raise Failure(f"{failure}\n{self.errors}\n{self.texts('body')}") from None

    def click(self, selector, text=""):
        self.wait_for(selector, text)
        place = self.evaluate(f"""{{
            const found = {visible(selector)}.find((e) => e.innerText.includes({json.dumps(text)}));
            found.scrollIntoView({{block: "center"}});
            const box = found.getBoundingClientRect();
            ({{x: box.x + box.width / 2, y: box.y + box.height / 2}});
        }}""")
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1, **place)

    def show_view(self, title):
        """The former view stays on the page until the new one has loaded."""
        self.click("nav a", title)
        self.wait_for("nav [aria-current]", title)

    def fill(self, selector, text):
        self.click(selector)
        self.evaluate("document.activeElement.select()")
        self.call("Input.insertText", text=text)

    def press(self, key, repeats=0):
        """With repeats, the key is held for that many of the keyboard's repetitions."""
        details = {"key": key, "windowsVirtualKeyCode": KEY_CODES.get(key, 0)}
        text = "\r" if key == "Enter" else key if len(key) == 1 else ""
        self.call("Input.dispatchKeyEvent", type="keyDown", text=text, **details)
        for _ in range(repeats):
            self.evaluate("new Promise(requestAnimationFrame)")
            self.call(
                "Input.dispatchKeyEvent", type="keyDown", text=text, autoRepeat=True, **details
            )
        self.call("Input.dispatchKeyEvent", type="keyUp", **details)


def visible(selector):
    matches = f"[...document.querySelectorAll({json.dumps(selector)})]"
    return f"{matches}.filter((e) => e.checkVisibility())"
