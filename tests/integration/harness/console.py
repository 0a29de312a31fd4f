"""Steps that the tests of the console share."""

import os

from harness.browser import Browser
from harness.http_requests import ask
from harness.weir_test import Server, expect_equal, run_weir, wait_until


def administer(server: Server, *words: str) -> str:
    return run_weir("--socket", os.path.join(server.data, "socket"), *words).stdout.strip()


def visit(browser: Browser, server: Server, view: str) -> None:
    browser.open(f"http://127.0.0.1:{server.port}/#{view}")


def enter(browser: Browser, name: str, text: str) -> None:
    browser.fill(f"[name={name}]", text)
    browser.press("Enter")


def wait_for_texts(browser: Browser, selector: str, wanted: list[str]) -> None:
    wait_until(lambda: browser.texts(selector) == wanted, f"{selector} with {wanted}", 60)


def confirm(browser: Browser, effect: str) -> None:
    browser.wait_for(".plan", effect)
    browser.click("[name=confirm]")


def wait_until_closed(browser: Browser) -> None:
    browser.wait_for("body:not(:has(dialog[open]))")


def park(server: Server, name: str, pattern: str) -> None:
    """Parks all unfinished events of a subscription, which it creates if necessary."""
    options = ("--subscription", name, "-n", pattern, "--attempts", "1", "--stop-when-empty")
    server.weir("exec", *options, "--", "false")


def set_timer(server: Server, namespace: str, delay: str = "1h", key: str = "timer") -> str:
    """Repeats the request until there is a leader, and returns the id."""
    request = ("POST", f"/events{namespace}?delay={delay}", b"x", {"Idempotency-Key": key})
    return wait_until(lambda: ask(server, *request, status=None).json().get("timer"), "a timer", 60)


def expect_no_errors(browser: Browser) -> None:
    expect_equal(browser.errors, [], "exceptions and violations of the security policy")
