#!/usr/bin/env python3
"""The console's views stay true while the data changes, in any time zone and on a phone."""

import json
import re

from harness.browser import Browser, visible
from harness.cluster import Cluster, secret_env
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
from harness.http_requests import ask, post
from harness.weir_test import Server, expect, expect_equal, main, slow_test

# Adds the alarm that a node raises only after a minute.
ADD_ALARM = """{
    const real = fetch;
    window.fetch = async (path, options) => {
        const answer = await real(path, options);
        const alarms = ["member_unreachable: actor 2 at x has been unreachable"];
        return path === "status" ? Response.json({...await answer.json(), alarms}) : answer;
    };
}"""


def expect_only_nodes(browser: Browser) -> None:
    [text] = browser.texts("body")
    expect(not re.search(r"(?i)\b(member|actor)s?\b", text), "another word for a node", text)


def set_hidden(browser: Browser, is_hidden: bool) -> None:
    browser.evaluate(f"""
        Object.defineProperty(document, "hidden",
            {{value: {json.dumps(is_hidden)}, configurable: true}});
        document.dispatchEvent(new Event("visibilitychange"))""")


@slow_test
def a_paused_tail_counts_the_events_that_it_missed_while_disconnected(folder: str) -> None:
    server = Server(folder)
    server.produce("/a", "old")
    with Browser(folder) as browser:
        visit(browser, server, "events")
        browser.wait_for(".row", "old")
        browser.press("p")
        browser.wait_for(".badge", "Paused · 0 new")
        set_hidden(browser, True)
        server.produce("/a", "1", "2")
        set_hidden(browser, False)
        browser.wait_for(".badge", "Paused · 2 new")
        server.restart()
        server.produce("/a", "3", "4")
        browser.wait_for(".badge", "Paused · 4 new")
        server.produce("/a", "5")
        browser.wait_for(".badge", "Paused · 5 new")
        set_hidden(browser, True)
        server.produce_lines("/a", ["more than a new connection reads"] * 300)
        set_hidden(browser, False)
        browser.wait_for(".badge", "Paused · ≥ 205 new")
        expect_equal(browser.texts(".row .data"), ["old"], "rows while paused")
        expect_no_errors(browser)


@slow_test
def the_focus_stays_with_its_row_when_other_rows_come_and_go(folder: str) -> None:
    def focus(selector: str, index: int) -> None:
        browser.evaluate(f"{visible(selector)}[{index}].focus()")

    def expect_focus_in(text: str) -> None:
        row = browser.evaluate("document.activeElement.closest('tr')?.innerText ?? ''")
        expect(text in row, f"the focus has left {text}", row)

    server = Server(folder)
    timers = [set_timer(server, f"/t{number}", f"{number}h") for number in (1, 2, 3)]
    for name in ("a", "b", "link.c"):
        server.weir("subscriptions", "create", name, "-n", "/none")
    with Browser(folder) as browser:
        visit(browser, server, "timers")
        wait_for_texts(browser, "td strong", ["/t1", "/t2", "/t3"])
        focus("td button", 1)
        server.weir("timers", "cancel", timers[0])
        wait_for_texts(browser, "td strong", ["/t2", "/t3"])
        expect_focus_in("/t2")
        set_timer(server, "/t0", "30m")
        wait_for_texts(browser, "td strong", ["/t0", "/t2", "/t3"])
        browser.press("Enter")
        browser.wait_for(".plan", "/t2")
        browser.click("[name=cancel]")
        focus("td button", 1)
        server.weir("timers", "cancel", timers[1])
        wait_for_texts(browser, "td strong", ["/t0", "/t3"])
        expect_equal(browser.texts("td :focus"), [], "rows that have inherited the focus")

        browser.show_view("Overview")
        wait_for_texts(browser, "td a", ["a", "b", "link.c"])
        focus("td a", 2)
        post(server, "/followers/link.c/report", json.dumps({"reason": "no"}), status=200)
        wait_for_texts(browser, "td a", ["link.c", "a", "b"])
        expect_focus_in("link.c")
        expect_no_errors(browser)


@slow_test
def open_panels_follow_their_event_timer_or_subscription(folder: str) -> None:
    server = Server(folder)
    [parent] = server.produce("/a", "parent")
    timer = set_timer(server, "/later")
    server.weir("subscriptions", "create", "mail", "-n", "/a")
    with Browser(folder) as browser:
        visit(browser, server, f"events?id={parent}")
        browser.wait_for(".panel", "No event names this event")
        browser.click("button", "Hex")
        post(server, f"/events/child?parent={parent}", b"x")
        browser.wait_for(".children", "/child")
        expect_equal(browser.texts("[aria-pressed=true]"), ["Hex"], "the chosen notation")
        administer(server, "rm", "--namespace", "/a", "--yes")
        browser.wait_for(".panel", "No such event")

        visit(browser, server, f"timers?id={timer}")
        browser.wait_for("#cancel-timer")
        server.weir("timers", "cancel", timer)
        browser.wait_for(".panel", "This timer is not waiting")

        visit(browser, server, "subscriptions?name=mail")
        browser.wait_for("#delete")
        ask(server, "DELETE", "/subscriptions/mail", status=204)
        browser.wait_for(".empty", "no such subscription")
        expect_equal(browser.texts(".title :is(button, .badge)"), [], "its buttons and its state")

        browser.show_view("Namespaces")
        browser.wait_for(".empty", "No policy")
        administer(server, "retention", "set", "/logs/**", "--age", "7d", "--yes")
        browser.wait_for("td", "/logs/**")
        expect_no_errors(browser)


@slow_test
def a_phone_shows_every_cell_and_every_view_says_node(folder: str) -> None:
    cut_off = """[...document.querySelectorAll("td, td .badge")].filter((e) => e.textContent &&
        (!e.checkVisibility() || e.getBoundingClientRect().right > 348)).map((e) => e.outerHTML)"""
    with Cluster(folder, 2) as cluster, Browser(folder) as browser:
        node = cluster[1]
        node.produce("/orders/1", "x")
        park(node, "mail", "/orders/**")
        node.weir("subscriptions", "create", "link.shop", "-n", "/orders/**")
        post(node, "/followers/link.shop/report", json.dumps({"reason": "no"}), status=200)
        browser.resize(360, 720)
        for view, selector, text in (
            ("subscriptions", "td .badge", "stuck"),
            ("cluster", "td", f"127.0.0.1:{cluster[2].proxy_port}"),
            ("subscriptions?name=mail", "td .badge", "parked"),
            ("namespaces", "td", "no policy"),
            ("overview", "td", "worker"),
        ):
            visit(browser, node, view)
            browser.wait_for(selector, text)
            expect_equal(browser.evaluate(cut_off), [], f"cells that {view} hides")
            expect_equal(browser.evaluate("document.documentElement.scrollWidth"), 360, view)
        cluster[2].kill()
        browser.wait_for("h1", "No leader", 60)
        browser.show_view("Cluster")
        browser.wait_for("td", "unreachable")
        expect_only_nodes(browser)
        browser.evaluate(ADD_ALARM)
        browser.show_view("Overview")
        browser.wait_for(".alarms", "Node 2 at x")
        expect_only_nodes(browser)
        expect_no_errors(browser)


@slow_test
def outcomes_and_refusals_say_node_and_leave_names_alone(folder: str) -> None:
    reworded = {
        "actor 3 is retired. Actor 4 is not": "Node 3 is retired. Node 4 is not.",
        "between actors 1 and 2, but member 3": "Between nodes 1 and 2, but node 3.",
        "go by the members' time. A member waits": "Go by the nodes' time. A node waits.",
        "this node is not a member of a cluster": "This node is not a member of a cluster.",
        "actor 2 belongs to another node": "Actor 2 belongs to another node.",
        "the subscription members reads /a/member 2": "The subscription members reads /a/member 2.",
    }
    with Cluster(folder, 2, env=secret_env(folder)) as cluster, Browser(folder) as browser:
        node = cluster[1]
        admin = administer(node, "access", "add", "root", "--admin", "-q")
        node.weir("subscriptions", "create", "link.shop", "-n", "/orders/**")
        reason = json.dumps({"reason": "the club has no member 7"})
        post(node, "/followers/link.shop/report", reason, status=200)
        visit(browser, node, "overview")
        browser.wait_for(".followers", "The club has no member 7.")
        cluster[2].kill()
        browser.show_view("Tokens")
        browser.click(".empty button", "Enter a token")
        enter(browser, "token", admin)
        browser.click("#add-token")
        browser.fill("[name=read]", "/a")
        enter(browser, "holder", "shop")
        confirm(browser, "Expires")
        browser.wait_for("#outcome", "1 of 2 nodes know it", 60)
        expect_only_nodes(browser)
        for text, wanted in reworded.items():
            script = f'import("./console/format.js").then((m) => m.sentence({json.dumps(text)}))'
            expect_equal(browser.evaluate(script), wanted)
        expect_no_errors(browser)


@slow_test
def times_are_shown_and_typed_in_the_zone_of_the_browser(folder: str) -> None:
    server = Server(folder, env={"TZ": "UTC"})
    admin = administer(server, "access", "add", "root", "--admin", "-q")
    server.produce("/a", "x")
    set_timer(server, "/later")
    with Browser(folder) as browser:
        browser.call("Emulation.setTimezoneOverride", timezoneId="Asia/Kolkata")
        for view, row in (("events", ".row"), ("timers", "td a")):
            visit(browser, server, view)
            browser.click(row)
            browser.wait_for(".facts", " +05:30")
            [listed] = browser.texts(".tail time")
            browser.wait_for(".facts", listed)
        browser.show_view("Tokens")
        browser.click(".empty button", "Enter a token")
        enter(browser, "token", admin)
        browser.click("#add-token")
        browser.fill("[name=holder]", "shop")
        browser.fill("[name=read]", "/a")
        enter(browser, "expires", "2099-01-31 02:00")
        confirm(browser, "Expires")
        browser.click("button", "Close")
        tokens = ask(server, "GET", "/tokens", headers={"Authorization": f"Bearer {admin}"}).body
        expect(b'"2099-01-30T20:30:00' in tokens, "the expiry is in another zone", tokens)
        browser.click("[aria-label='Edit shop']")
        shown = browser.evaluate("document.querySelector('[name=expires]').value")
        expect_equal(shown, "2099-01-31 02:00:00", "the expiry in the form")
        text = 'import("./console/format.js").then((m) => m.sentence("at 2099-01-30T20:30:00Z"))'
        expect_equal(browser.evaluate(text), "At 2099-01-31 02:00:00.", "a time in a node's text")
        expect_no_errors(browser)


if __name__ == "__main__":
    main()
