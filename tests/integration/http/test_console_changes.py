#!/usr/bin/env python3
"""The console's forms, in Chromium: what they send, and what they say while and after they fail."""

import signal

from harness.balancer import BAD_GATEWAY, LOST_REQUEST, WITHHELD_ANSWER, Balancer, refusal
from harness.browser import Browser, visible
from harness.cluster import Cluster
from harness.console import (
    administer,
    confirm,
    enter,
    expect_no_errors,
    park,
    set_timer,
    visit,
    wait_for_texts,
    wait_until_closed,
)
from harness.http_requests import ask, post
from harness.weir_test import Server, expect, expect_equal, main, slow_test, wait_until

ADVICE = "The event may be stored. Produce it again unchanged in this tab, and it is stored once."

# Answers the next write in place of a proxy whose node has failed after getting it.
FAIL_NEXT_WRITE = """{
    const real = fetch;
    window.fetch = async (path, options) => {
        const answer = await real(path, options);
        if ((options?.method ?? "GET") === "GET") return answer;
        window.fetch = real;
        return new Response("<p>No</p>", {status: 502});
    };
}"""

# Answers the next probe in place of a proxy whose node is restarting.
FAIL_NEXT_PROBE = """{
    const real = fetch;
    window.fetch = async (path, options) => {
        if (path !== "livez") return real(path, options);
        window.fetch = real;
        return new Response("<p>No</p>", {status: 502});
    };
}"""

COUNT_TIMER_LOADS = """{
    const real = fetch;
    window.timerLoads = 0;
    window.fetch = (path, options) => {
        timerLoads += /^timers\\/[^?]*$/.test(path);
        return real(path, options);
    };
}"""


def produce(browser: Browser, namespace: str, **fields: str) -> None:
    browser.click("#produce")
    for name, text in {"delay": "", "expect": "", **fields}.items():
        browser.fill(f"dialog [name={name}]", text or " ")
    enter(browser, "namespace", namespace)


def leader_at(node: Server) -> int | None:
    leader: int | None = ask(node, "GET", "/cluster").json()["leader"]
    return leader


def cancel(browser: Browser) -> None:
    browser.click("[name=cancel]")
    wait_until_closed(browser)


@slow_test
def a_frozen_node_shows_that_it_is_awaited_and_stores_one_event(folder: str) -> None:
    server = Server(folder)
    with Browser(folder) as browser:
        visit(browser, server, "events")
        browser.wait_for(".badge", "Live")
        server.process.signal(signal.SIGSTOP)
        produce(browser, "/a")
        browser.wait_for("dialog", "Producing…")
        cancel(browser)
        produce(browser, "/a")
        browser.wait_for("dialog", "Producing…")
        server.process.signal(signal.SIGCONT)

        def is_stored() -> bool:
            if browser.texts(".form-error"):  # a slow machine has kept the node frozen for too long
                browser.press("Enter")
            return bool(browser.texts("#notice .good"))

        wait_until(is_stored, "the notice", 60)
        expect_equal(len(server.events("-n", "/a")), 1, "events")
        expect_no_errors(browser)


@slow_test
def a_produce_that_was_cancelled_on_its_way_is_stored_once(folder: str) -> None:
    def count(namespace: str) -> int:
        timers = ask(server, "GET", f"/timers?namespace={namespace}").json()["timers"]
        return len(server.events("-n", namespace)) + len(timers)

    def give_up(namespace: str, **fields: str) -> None:
        produce(browser, namespace, **fields)
        wait_until(lambda: any(each.status == 201 for each in line.attempts), "the attempt", 60)
        cancel(browser)
        browser.wait_for("#notice .warn", "may be stored")
        expect_equal(browser.texts("#notice p"), [ADVICE], "the notice")

    server = Server(folder)
    post(server, "/events/first?expect=any", b"waits for a leader")
    with Balancer(server) as line, Browser(folder) as browser:
        browser.open(f"http://127.0.0.1:{line.port}/#timers")
        cases = {"/plain": {}, "/numbered": {"expect": "any"}, "/timer": {"delay": "1h"}}
        for namespace, fields in cases.items():
            line.plan(then=WITHHELD_ANSWER)
            give_up(namespace, **fields)
            line.plan(LOST_REQUEST, BAD_GATEWAY)
            produce(browser, namespace, **fields)
            browser.wait_for("#notice .good", f"{namespace}, once")
            browser.wait_for(".panel", namespace)
            expect_equal(count(namespace), 1, f"events and timers in {namespace}")
            produce(browser, namespace, **fields)
            browser.wait_for("#notice .good", f"{namespace}.")
            expect_equal(count(namespace), 2, "the same event, produced again on purpose")
        line.plan(then=WITHHELD_ANSWER)
        give_up("/unprobed")
        line.plan()
        browser.evaluate(FAIL_NEXT_PROBE)
        produce(browser, "/unprobed")
        browser.wait_for("#notice .good", "/unprobed, once")
        browser.wait_for(".panel", "/unprobed")
        line.plan(then=WITHHELD_ANSWER)
        give_up("/edited", data="one")
        line.plan()
        produce(browser, "/edited", data="two")
        browser.wait_for("#notice .good", "/edited.")
        expect_equal([event["data"] for event in server.events("-n", "/edited")], ["one", "two"])
        expect_no_errors(browser)


@slow_test
def a_produce_is_stored_once_across_a_reload_and_a_new_token(folder: str) -> None:
    server = Server(folder)
    post(server, "/events/first?expect=any", b"waits for a leader")
    token = administer(server, "access", "add", "root", "--admin", "-q")
    with Balancer(server) as line, Browser(folder) as browser:
        browser.open(f"http://127.0.0.1:{line.port}/#timers")
        for namespace, fields in {"/plain": {}, "/numbered": {"expect": "any"}}.items():
            line.plan(then=WITHHELD_ANSWER)
            produce(browser, namespace, **fields)
            wait_until(lambda: any(each.status == 201 for each in line.attempts), "an attempt", 60)
            browser.call("Page.reload")
            wait_until_closed(browser)
            line.plan()
            produce(browser, namespace, **fields)
            browser.wait_for("#notice .good", f"{namespace}, once")
            browser.wait_for(".panel", namespace)
            expect_equal(len(server.events("-n", namespace)), 1, f"events in {namespace}")

            namespace += "/denied"
            line.plan(BAD_GATEWAY, then=refusal(403, "denied"))
            produce(browser, namespace, **fields)
            browser.wait_for(".form-error", "Denied. The event may be stored: look before")
            browser.click(".form-error button", "Enter a token")
            enter(browser, "token", token)
            wait_until_closed(browser)
            line.plan()
            produce(browser, namespace, **fields)
            browser.wait_for("#notice .good", f"{namespace}, once")
            browser.wait_for(".panel", namespace)
            expect_equal(len(server.events("-n", namespace)), 1, f"events in {namespace}")
        expect_no_errors(browser)


@slow_test
def a_repeat_that_is_refused_for_good_is_not_advised_again(folder: str) -> None:
    server = Server(folder)
    post(server, "/events/n?expect=any", b"version 1")
    with Balancer(server) as line, Browser(folder) as browser:
        browser.open(f"http://127.0.0.1:{line.port}/#timers")
        line.plan(BAD_GATEWAY)
        produce(browser, "/n", expect="7")
        browser.wait_for(".form-error", "version")
        [error] = browser.texts(".form-error")
        expect("may be stored" not in error, "a conflict leaves a doubt", error)
        cancel(browser)
        for status in (400, 413, 501):
            line.plan(BAD_GATEWAY, then=refusal(status, "no"))
            produce(browser, "/a")
            browser.wait_for(".form-error", "No. The event may be stored: look before")
            browser.press("Enter")
            wait_for_texts(browser, ".form-error", ["No."])
            cancel(browser)
        line.plan(BAD_GATEWAY)
        produce(browser, "/n", expect="1")
        browser.wait_for("#notice .good", "/n, once")
        expect_no_errors(browser)


@slow_test
def other_writes_show_that_they_wait_and_that_their_outcome_is_unknown(folder: str) -> None:
    server = Server(folder)
    server.weir("subscriptions", "create", "mail", "-n", "/orders/**")
    with Browser(folder) as browser:
        visit(browser, server, "subscriptions?name=mail")
        browser.click("#pause-or-resume")
        browser.evaluate(FAIL_NEXT_WRITE)
        confirm(browser, "delivers nothing")
        browser.wait_for(".form-error", "may make the change")
        cancel(browser)
        browser.click("#pause-or-resume", "Resume")
        browser.wait_for(".plan", "delivers again")
        server.process.signal(signal.SIGSTOP)
        browser.click("[name=confirm]")
        browser.wait_for("dialog", "Waiting…")
        browser.press("Escape")
        browser.wait_for("#notice .warn", "may make the change")
        expect_no_errors(browser)


@slow_test
def a_refused_cancel_does_not_rule_out_an_earlier_one(folder: str) -> None:
    with Cluster(folder, 3) as cluster, Browser(folder) as browser:
        node = cluster[wait_until(lambda: leader_at(cluster[1]), "a leader", 60)]
        doubted, _ = (set_timer(node, namespace) for namespace in ("/doubted", "/mail"))
        visit(browser, node, "timers")
        browser.click("[aria-label='Cancel the timer of /mail']")
        for other in cluster.running():
            if other is not node:
                other.freeze()
        # Unless the leader has already stepped down, it cannot know the outcome.
        answer = ask(node, "DELETE", f"/timers/{doubted}", status=None, seconds=60)
        wanted = {520: "may still fire", 503: "will still fire"}[answer.status]
        expect(wanted in answer.json()["detail"], "the wrong outcome", answer)
        wait_until(lambda: leader_at(node) is None, "no leader", 60)
        confirm(browser, "/mail")
        browser.wait_for(".form-error", "will still fire unless an earlier cancel takes effect", 60)
        [error] = browser.texts(".form-error")
        expect("stored" not in error and "voters" in error, "the cause is wrong or missing", error)
        expect("..." not in error, "the cause is cut", error)
        expect_no_errors(browser)


@slow_test
def a_cut_off_node_does_not_say_that_a_new_timer_has_fired(folder: str) -> None:
    with Cluster(folder, 3) as cluster, Browser(folder) as browser:
        set_timer(cluster[1], "/first")
        cluster.proxy.part([3], [1, 2])
        timer = set_timer(cluster[1], "/second", key="second")
        visit(browser, cluster[3], f"timers?id={timer}")
        browser.wait_for(".panel", "Could not load", 60)
        browser.evaluate(COUNT_TIMER_LOADS)

        def has_loaded_again() -> bool:
            expect_equal(browser.texts(".panel .empty strong"), ["Could not load this timer"])
            return bool(browser.evaluate("timerLoads >= 2"))

        wait_until(has_loaded_again, "two more loads", 120)
        cluster.proxy.heal()
        browser.wait_for(".panel", "/second", 60)
        expect_no_errors(browser)


@slow_test
def typed_attributes_and_lines_are_trimmed(folder: str) -> None:
    server = Server(folder)
    admin = administer(server, "access", "add", "root", "--admin", "-q")
    with Browser(folder) as browser:
        visit(browser, server, "events")
        produce(browser, " /a ", attr="size = large \n note = a = b", data=" kept ")
        browser.wait_for(".payload", "kept")
        [event] = server.events("-n", "/a")
        wanted = (" kept ", {"size": "large", "note": "a = b"})
        expect_equal((event["data"], event["attributes"]), wanted, "the event")
        enter(browser, "attr", " size = large ")
        wait_for_texts(browser, ".chip bdi", ["size=large"])
        browser.fill("[name=search]", "/a ")
        browser.wait_for(".tail header", "Found in 1 of")
        browser.show_view("Subscriptions")
        browser.click("#create")
        browser.click("summary")
        browser.fill("[name=attr]", "size = large ")
        browser.fill("[name=attr-any]", " note =a = b")
        enter(browser, "subscription", "mail")
        confirm(browser, "1 stored event")
        browser.wait_for(".title", "with size=large, note=a = b")
        browser.show_view("Tokens")
        browser.click(".empty button", "Enter a token")
        enter(browser, "token", admin)
        browser.click("#add-token")
        browser.fill("[name=read]", " /a \n/b/** ")
        enter(browser, "holder", "shop")
        confirm(browser, "read /a, /b/**")
        browser.click("button", "Close")
        browser.show_view("Namespaces")
        browser.wait_for(".tree")  # it moves the policies down
        browser.click("#add-policy")
        browser.fill("[name=done-by]", " mail ")
        enter(browser, "glob", "/b/**")
        confirm(browser, "It removes no event")
        wait_until_closed(browser)
        expect_equal(ask(server, "GET", "/retention").json()["done_by"], ["mail"], "the policy")
        expect_no_errors(browser)


@slow_test
def a_held_key_opens_a_dialog_and_does_not_pass_it(folder: str) -> None:
    def hold_enter_on(selector: str) -> None:
        browser.wait_for(selector)
        browser.evaluate(f"{visible(selector)}[0].focus()")
        browser.press("Enter", repeats=10)

    server = Server(folder)
    server.produce("/orders/1", "x")
    park(server, "mail", "/orders/**")
    admin = administer(server, "access", "add", "root", "--admin", "-q")
    with Browser(folder) as browser:
        visit(browser, server, "tokens")
        browser.click(".empty button", "Enter a token")
        enter(browser, "token", admin)
        browser.wait_for("#add-token")
        visit(browser, server, "subscriptions?name=mail")
        for button, question in (("#retry", "Retry all"), ("#discard", "Discard all")):
            hold_enter_on(button)
            browser.wait_for("dialog h2", question)
            expect_equal(browser.texts(".progress"), [""], "the signs of a write")
            cancel(browser)
        expect_equal(len(server.events("-n", "/$weir/parked/mail")), 1, "parked events")

        browser.show_view("Events")
        produce(browser, "/once")
        browser.wait_for(".panel", "/once")
        hold_enter_on("#produce")  # the form still has the fields of that event
        expect_equal(browser.texts(".progress"), [""], "the signs of a produce")
        cancel(browser)
        expect_equal(len(server.events("-n", "/once")), 1, "events")

        browser.show_view("Tokens")
        browser.click("#add-token")
        browser.fill("[name=read]", "/a")
        enter(browser, "holder", "shop")
        hold_enter_on("[name=confirm]")
        browser.wait_for("#outcome code", "weir_")
        expect_no_errors(browser)


if __name__ == "__main__":
    main()
