#!/usr/bin/env python3
"""The console with tokens that are not an administrator's, in Chromium."""

import os

from harness.browser import Browser
from harness.console import (
    administer,
    confirm,
    enter,
    expect_no_errors,
    park,
    set_timer,
    visit,
    wait_for_texts,
)
from harness.weir_test import Server, expect, expect_equal, main, slow_test, wait_until


def log_in(browser: Browser, server: Server, view: str, *rights: str) -> str:
    """Loads the view with a new token, stored first to spare a reload, and returns its name."""
    name = f"t{os.urandom(4).hex()}"
    token = administer(server, "access", "add", name, *rights, "-q")
    administer(server, "access", "on")
    browser.open(f"http://127.0.0.1:{server.port}/console/style.css")
    browser.wait_for("pre")
    browser.evaluate(f"sessionStorage.setItem('weir-token', '{token}')")
    visit(browser, server, view)
    browser.wait_for("button", "Forget token")
    return name


@slow_test
def a_consumer_sees_parked_events_and_changes_its_subscription(folder: str) -> None:
    server = Server(folder)
    server.produce("/orders/1", "first")
    park(server, "mail", "/orders/**")
    server.weir("subscriptions", "replay", "mail")
    park(server, "mail", "/orders/**")
    server.weir("subscriptions", "create", "hidden", "-n", "/secret")
    with Browser(folder) as browser:
        log_in(browser, server, "subscriptions", "--consume", "/orders/**")
        wait_for_texts(browser, "td:is(:first-child, :last-child) strong", ["mail", "1"])
        browser.click("td a", "mail")
        wait_for_texts(browser, ".parked .badge", ["parked", "replayed"])
        expect_equal(browser.texts(".stat strong")[-1], "1", "the count of parked events")
        browser.click(".parked a", "/orders/1")
        browser.wait_for(".payload", "first")
        visit(browser, server, "subscriptions?name=mail")
        browser.click("#retry")
        confirm(browser, "Only an administrator")
        browser.wait_for(".form-error button", "Enter a token")
        browser.click("[name=cancel]")
        browser.click("#pause-or-resume")
        confirm(browser, "delivers nothing")
        browser.wait_for(".title .badge", "paused")
        browser.click("#reset")
        enter(browser, "start", "beginning")
        confirm(browser, "2 stored events")
        browser.wait_for("body:not(:has(dialog[open])) .stat:first-child strong", "2")
        browser.click("#delete")
        confirm(browser, "lost for good")
        browser.click("#create")
        browser.fill("[name=patterns]", "/orders/**")
        enter(browser, "subscription", "bill")
        confirm(browser, "2 stored events")
        browser.wait_for(".empty", "No parked events")
        expect_no_errors(browser)


@slow_test
def a_producer_hears_that_its_event_is_stored(folder: str) -> None:
    server = Server(folder)
    tokens = {
        "/orders/1": ("--produce", "/orders/**"),
        "/orders/2": ("--produce", "/orders/**", "--read", "/prices/**"),
        "/orders/3": ("--produce", "/orders/**", "--read", "/orders/**"),
    }
    with Browser(folder) as browser:
        for namespace, rights in tokens.items():
            log_in(browser, server, "events", *rights)
            browser.click("#produce")
            enter(browser, "namespace", namespace)
            browser.wait_for("#notice .good", f"is stored in {namespace}")
            is_open = "id=" in browser.evaluate("location.hash")
            expect_equal(is_open, namespace == "/orders/3", f"whether {rights} opens the event")
        browser.wait_for(".panel", "/orders/3")
        browser.click("#produce")
        enter(browser, "namespace", "/prices/1")
        browser.wait_for(".form-error", "no right to produce")
        expect_equal(browser.texts("#notice p"), [], "notices after a refusal")
        expect_no_errors(browser)


@slow_test
def empty_lists_name_the_right_that_a_token_lacks(folder: str) -> None:
    server = Server(folder)
    [secret] = server.produce("/secret", "x")
    server.weir("subscriptions", "create", "mail", "-n", "/orders/**")
    with Browser(folder) as browser:
        log_in(browser, server, "subscriptions", "--read", "/orders/**")
        for view, text in (
            ("subscriptions", "only if it has --consume for all its events"),
            ("subscriptions?name=mail", "a token that may consume"),
            ("events", "only the events that it may read"),
            ("overview", "A token without --monitor sees only"),
            ("namespaces", "only the events that it may read"),
            ("links", "A token without --monitor sees only"),
            (f"events?pattern=/orders/1&id={secret}", "only the events that it may read"),
        ):
            visit(browser, server, view)
            browser.wait_for(".panel" if "id=" in view else "main", text)
        log_in(browser, server, "overview", "--monitor")
        browser.click(".followers a", "mail")
        browser.wait_for(".empty", "a token that may consume")
        expect_no_errors(browser)


@slow_test
def every_view_shows_data_or_a_missing_right(folder: str) -> None:
    def has_loaded() -> bool:
        return bool(browser.texts("main h1")) and not browser.texts(".loading")

    server = Server(folder)
    server.produce("/orders/1", "x")
    park(server, "mail", "/orders/**")
    with Browser(folder) as browser:
        for rights in ("--produce=**", "--read=**", "--consume=**", "--monitor --read=/orders/**"):
            log_in(browser, server, "timers", *rights.split())
            for title in browser.texts("nav a"):
                browser.show_view(title)
                wait_until(has_loaded, f"{title} with {rights}", 20)
                [text] = browser.texts("main")
                expect("Could not" not in text, f"{title} fails with {rights}", text)
            if rights in ("--produce=**", "--read=**"):
                browser.wait_for("#bar .badge", "Health unknown")
        expect_no_errors(browser)


@slow_test
def an_open_panel_says_why_it_is_refused(folder: str) -> None:
    server = Server(folder)
    timer = set_timer(server, "/orders/1")
    with Browser(folder) as browser:
        name = log_in(browser, server, f"timers?id={timer}", "--read", "/orders/**")
        browser.wait_for(".panel", "/orders/1")
        administer(server, "access", "change", name, "--monitor")
        browser.wait_for(".panel", "This token has no right to read")
        expect_no_errors(browser)


if __name__ == "__main__":
    main()
