#!/usr/bin/env python3
"""Timers, pauses, rate limits and "any of" in the console, in Chromium."""

import json

from harness.browser import Browser
from harness.cluster import Cluster, secret_env
from harness.console import administer, confirm, enter, visit, wait_for_texts, wait_until_closed
from harness.http_requests import ask, post
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import Server, expect_equal, main, slow_test, wait_until

MARKUP = '<img src="x" onerror="document.title=1"><b>bold</b>'
LINES = {"Content-Type": "application/x-ndjson"}


def expect_plain_and_narrow(browser):
    expect_equal(browser.texts(":is(main, dialog) :is(img, b, i)"), [], "elements from users' text")
    browser.resize(360, 720)
    expect_equal(browser.evaluate("document.documentElement.scrollWidth"), 360, "the page's width")
    browser.resize(1280, 800)


def set_timers(server, query, names, data="x"):
    body = "".join(json.dumps({"data": f"{data}{name}"}) + "\n" for name in names).encode()
    request = ("POST", f"/events{query}", body, {**LINES, "Idempotency-Key": query})
    wait_until(lambda: ask(server, *request, status=None).status in (200, 201), "timers", 60)


def waiting(server, pattern, headers=None):
    path = f"/timers?namespace={pattern}&linearizable=true"
    return ask(server, "GET", path, headers=headers).json()["timers"]


def set_and_cancel(browser, node):
    data = MARKUP + "é" * 1000 + "the end"
    browser.click("#produce")
    browser.fill("[name=namespace]", "/mail/<i>" + "long" * 30)
    browser.fill("[name=data]", data)
    browser.fill("[name=attr]", "<b>=<i>")
    for text in ("15", "15M", "today", "2030-02-30", "00:00"):  # none of them may fire at once
        enter(browser, "delay", text)
        browser.wait_for(".form-error", "Write a delay")
    enter(browser, "delay", "9999d")
    browser.wait_for(".form-error", "years")
    enter(browser, "delay", "2h")
    browser.wait_for(".payload", data)
    browser.wait_for(".facts", "<i>")
    browser.wait_for("td", MARKUP + "éé")
    browser.wait_for("td", "in 2 h")
    is_cut = "[...document.querySelectorAll('td time')].some((e) => e.scrollWidth > e.clientWidth)"
    expect_equal(browser.evaluate(is_cut), False, "whether a due time is cut off")
    expect_plain_and_narrow(browser)
    browser.click("#cancel-timer")
    browser.wait_for(".plan", "/mail/<i>")
    expect_equal(len(waiting(node, "/mail/*")), 1, "timers before the confirmation")
    confirm(browser, "never appear")
    browser.wait_for(".banner.good", "Cancelled the timer of /mail/<i>")
    wait_for_texts(browser, "td strong", ["/other"])
    expect_plain_and_narrow(browser)
    expect_equal((waiting(node, "/mail/*"), node.events("-n", "/mail/*")), ([], []), "the rest")


def cancel_too_late(browser, node):
    set_timers(node, "/mail/late?delay=1h", ["late"])
    browser.click("[aria-label='Cancel the timer of /mail/late']")
    browser.wait_for(".plan", "/mail/late")
    administer(node, "rm", "--namespace", "/mail/late", "--yes")
    confirm(browser, "/mail/late")
    browser.wait_for(".banner.warn", "Too late")
    fired = post(node, "/events/mail/fired?delay=1ms", b"rang").json()["timer"]
    wait_until(lambda: node.events("-n", "/mail/fired"), "the event", 60)
    visit(browser, node, f"timers?id={fired}")
    browser.click(".panel a", "Look for its event")
    wait_for_texts(browser, ".row .data", ["rang"])


def produce_at_a_local_time(browser, node):
    browser.click("#produce")
    browser.press("Escape")
    visit(browser, node, "events")
    browser.click("#produce")
    delay = browser.evaluate("document.querySelector('#produce-dialog [name=delay]').value")
    expect_equal(delay, "", "the delay of an ordinary event")
    browser.fill("[name=namespace]", "/birthday")
    year = browser.evaluate("new Date().getFullYear()") + 2
    enter(browser, "delay", f"{year}-01-31 10:00")
    browser.wait_for(".facts", f"{year}-01-31 10:00:00.000 +01:00")
    expect_equal(node.events("-n", "/birthday"), [], "events before their time")


def turn_pages(browser, node):
    def wait_for_rows(numbers):
        wait_for_texts(browser, "td .mono", [f"x{number}" for number in numbers])

    set_timers(node, "/crowd?delay=1h", range(20000))  # so the first answer for a pattern is empty
    set_timers(node, "/pages?delay=2h", range(120))
    enter(browser, "pattern", "/pages")
    wait_for_rows(range(50))
    for link, first, end in (("later", 50, 100), ("later", 100, 120), ("sooner", 50, 100)):
        browser.click(f"#{link}")
        wait_for_rows(range(first, end))
    browser.click("td a", "x77")
    browser.wait_for(".payload", "x77")
    browser.press("Escape")
    browser.click("#soonest")
    wait_for_rows(range(50))
    expect_equal(browser.texts(".pager a[href]"), ["Later ›"], "links of the first page")
    enter(browser, "pattern", "/a/***")
    browser.wait_for(".empty", "Could not load these timers")


@slow_test
def a_user_sets_lists_and_cancels_timers(folder):
    with Cluster(folder, 3, env=secret_env(folder)) as cluster, Browser(folder) as browser:
        node = cluster[2]
        set_timers(node, "/other?delay=1h", ["other"])
        browser.call("Emulation.setTimezoneOverride", timezoneId="Europe/Berlin")
        visit(browser, node, "timers")
        browser.wait_for("td", "/other")
        set_and_cancel(browser, node)
        cancel_too_late(browser, node)
        produce_at_a_local_time(browser, node)
        turn_pages(browser, node)
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


@slow_test
def a_timer_that_will_be_late_gets_a_warning(folder):
    server = Server(folder, env=adjustable_env(folder))
    post(server, "/events/first?expect=any", b"x")
    set_clock_offset(server.env, 40 * 24 * 3600)
    with Browser(folder) as browser:
        visit(browser, server, "timers")
        browser.click("#produce")
        browser.fill("[name=namespace]", "/mail")
        enter(browser, "delay", "2h")
        browser.wait_for("#notice .warn", "doubts its clock")


def filter_by_any_of(browser):
    enter(browser, "attr", "type=<b>")
    wait_for_texts(browser, ".row .type", ["<b>"])
    enter(browser, "attr", "type=paid")
    browser.wait_for(".banner.warn", "must have both type=<b> and type=paid")
    browser.wait_for(".empty", "No event has these attributes")
    expect_plain_and_narrow(browser)
    browser.click(".banner a", "Match any of them")
    wait_for_texts(browser, ".row .type", ["paid", "<b>"])
    expect_equal(browser.texts(".banner"), [], "warnings")
    enter(browser, "any", "type=sent")
    wait_for_texts(browser, ".row .type", ["sent", "paid", "<b>"])
    browser.click(".chip", "type=paid")
    wait_for_texts(browser, ".row .type", ["sent", "<b>"])
    expect_plain_and_narrow(browser)


def create_with_any_of(browser):
    browser.show_view("Subscriptions")
    browser.click("#create")
    browser.fill("[name=subscription]", "mail")
    browser.click("summary")
    browser.fill("[name=attr]", "type=<b>\ntype=paid")
    browser.click("[name=review]")
    browser.wait_for(".plan", "must have both type=<b> and type=paid")
    browser.fill("[name=attr]", " ")
    browser.fill("[name=attr-any]", "type=<b>\ntype=paid")
    browser.click("[name=review]")
    confirm(browser, "2 stored events")
    browser.wait_for(".title", "with type=<b> or type=paid")
    browser.click("#reset")
    enter(browser, "start", "beginning")
    browser.wait_for(".plan", "2 stored events")
    browser.click("[name=cancel]")


def pause_and_limit(browser, server):
    def stored():
        subscription = ask(server, "GET", "/subscriptions/mail").json()
        return subscription["paused"], subscription["rate"]

    browser.wait_for(".stats", "retry delay 1 s")
    browser.click("#pause-or-resume", "Pause")
    confirm(browser, "delivers nothing")
    browser.wait_for(".title .badge", "paused")
    browser.click("#limit")
    enter(browser, "rate", "fast")
    browser.wait_for(".form-error", "EVENTS/PERIOD")
    enter(browser, "rate", "5/1m")
    confirm(browser, "at most 5/1m")
    browser.wait_for(".title", "at most 5/1m")
    expect_equal(stored(), (True, "5/1m"), "the subscription")
    expect_plain_and_narrow(browser)
    browser.show_view("Overview")
    browser.wait_for(".followers .badge", "paused")
    browser.wait_for(".health", "Paused: mail")
    browser.resize(360, 720)
    browser.show_view("Subscriptions")
    browser.wait_for("td .badge", "paused")
    browser.click("td a", "mail")
    browser.click("#limit")
    enter(browser, "rate", " ")
    confirm(browser, "as fast as")
    wait_until_closed(browser)
    browser.click("#pause-or-resume", "Resume")
    confirm(browser, "2 unfinished events")
    browser.wait_for(".title .badge", "away")
    expect_equal(stored(), (False, None), "the subscription")


def park_at_once(browser, server):
    hopeless = ("sh", "-c", "echo '<b>no such user</b>' >&2; exit 65")
    options = ("--subscription", "mail", "--park-status", "65", "--stop-when-empty")
    server.weir("exec", *options, "--", *hopeless)
    browser.wait_for(".reason", "<b>no such user</b>")
    expect_plain_and_narrow(browser)
    wait_for_texts(browser, ".parked td:nth-child(3)", ["1", "1"])


@slow_test
def an_operator_selects_several_types_and_pauses_and_limits_a_subscription(folder):
    server = Server(folder)
    for kind in ("%3Cb%3E", "paid", "sent"):
        post(server, f"/events/orders/1?attr=type={kind}", b"x")
    with Browser(folder) as browser:
        visit(browser, server, "events")
        filter_by_any_of(browser)
        create_with_any_of(browser)
        pause_and_limit(browser, server)
        park_at_once(browser, server)
        ask(server, "PUT", "/subscriptions/both?attr=a=1&attr=a=2", status=201)
        visit(browser, server, "subscriptions?name=both")
        browser.wait_for(".banner.warn", "must have both a=1 and a=2")
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


def use_weak_tokens(browser, server):
    set_timers(server, "/mail/1?delay=1h", ["mail"])
    set_timers(server, "/secret?delay=1h", ["secret"])
    reader = administer(server, "access", "add", "reader", "--read", "/mail/**", "-q")
    writer = administer(server, "access", "add", "writer", "--produce", "/mail/**", "-q")
    administer(server, "access", "on")
    enter(browser, "token", reader)
    browser.wait_for("button", "Forget token")
    wait_for_texts(browser, "td strong", ["/mail/1"])
    browser.click("td button", "Cancel")
    confirm(browser, "/mail/1")
    browser.click(".form-error button", "Enter a token")
    enter(browser, "token", writer)
    browser.wait_for(".empty", "You need a token that may read these timers")
    browser.click("#produce")
    enter(browser, "namespace", "/mail/2")
    browser.wait_for(".panel", "may not read the data")
    browser.click("#cancel-timer")
    confirm(browser, "/mail/2")
    browser.wait_for(".banner.good", "Cancelled")
    left = waiting(server, "/mail/**", {"Authorization": f"Bearer {reader}"})
    expect_equal([timer["namespace"] for timer in left], ["/mail/1"], "the waiting timers")


@slow_test
def the_console_says_what_to_do_about_missing_rights(folder):
    server = Server(folder)
    with Browser(folder) as browser:
        visit(browser, server, "timers")
        browser.wait_for(".empty", "No timers to show")
        use_weak_tokens(browser, server)
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


@slow_test
def a_subscription_has_the_same_state_and_reason_in_every_view(folder):
    server = Server(folder, "--follower-timeout=1s")
    server.produce("/mail", "job", "another")
    options = ("--subscription=mail", "-n**", "--attempts", "1000", "--retry-delay", "20ms")
    server.weir_start("exec", *options, "--", "sh", "-c", f"echo '{MARKUP}' >&2; exit 1")
    with Browser(folder) as browser:
        visit(browser, server, "overview")
        browser.wait_for(".followers .badge", "failing")
        browser.wait_for(".followers .described", MARKUP)
        browser.show_view("Subscriptions")
        browser.wait_for("td .badge", "failing")
        browser.click("td a", "mail")
        browser.wait_for(".title .badge", "failing")
        browser.wait_for(".stack .banner", MARKUP)
        wait_for_texts(browser, ".roomy th", ["Client", "Node", "Attached", "In flight"])
        expect_plain_and_narrow(browser)


if __name__ == "__main__":
    main()
