#!/usr/bin/env python3
"""The console: how its files are served, and a walk through every view in Chromium."""

import json
import os

from harness.balancer import BAD_GATEWAY, LOST_ANSWER, PASS, Balancer, Fate, refusal
from harness.browser import Browser
from harness.cluster import Cluster, secret_env
from harness.console import administer, confirm, enter
from harness.http_requests import ask, post
from harness.resp_client import Resp
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

MARKUP = '<img src="x" onerror="document.title=1"><b>bold</b>'
LINES = {"Content-Type": "application/x-ndjson"}


def fill_namespaces(server, names):
    lines = "".join(json.dumps({"namespace": name, "data": "x"}) + "\n" for name in names)
    post(server, "/events", lines.encode(), LINES)


@test
def the_files_need_no_token_but_pass_the_gate(folder):
    server = Server(folder)
    server.weir("access", "on")
    page = ask(server, "GET", "/")
    expect_equal(page.headers["content-type"], "text/html; charset=utf-8", "type")
    policy = page.headers["content-security-policy"]
    expect("default-src 'none'" in policy and "unsafe" not in policy, "a weak policy", policy)
    expect(b"import" in ask(server, "GET", "/console/main.js").body, "not the module")
    expect_equal(ask(server, "HEAD", "/console/style.css").body, b"", "body of HEAD")
    for path in ("/console/", "/console/tsconfig.json", "/console/../status"):
        ask(server, "GET", path, status=404)
    ask(server, "GET", "/status", status=401)
    ask(server, "GET", "/", body=b"a body", status=401)
    ask(server, "POST", "/", status=401)
    ask(server, "GET", "/", headers={"Host": "stranger.example"}, status=403)
    ask(server, "GET", "/", headers={"Origin": "https://stranger.example"}, status=403)


def visit_empty_views(browser):
    browser.wait_for("h1", "Healthy")
    texts = ("No events yet", "No namespaces yet", "No subscriptions to show")
    for key, text in enumerate(texts, 2):
        browser.press(str(key))
        browser.wait_for(".empty", text)


def visit_events(browser, node):
    browser.show_view("Events")
    browser.wait_for(".badge", "Live")
    parent = post(node, "/events/pages/%3Ci%3E?attr=%3Cu%3E=%3Cs%3E", MARKUP.encode()).json()["id"]
    browser.click(".row", MARKUP)
    browser.wait_for(".payload", MARKUP)
    browser.wait_for(".facts", "<s>")
    expect_equal(browser.texts("main :is(img, b, i, u, s)"), [], "elements from an event")
    browser.click("button", "Hex")
    browser.wait_for(".payload", "0000  3c 69 6d 67")

    browser.click("#produce")
    browser.fill("[name=namespace]", "/$weir/members")
    browser.press("Enter")
    browser.wait_for(".form-error", "/$")
    browser.fill("[name=namespace]", "/orders/1")
    browser.fill("[name=data]", '{"total":12345678901234567890}')
    browser.fill("[name=parent]", parent)
    browser.press("Enter")
    browser.wait_for(".payload", '"total": 12345678901234567890')
    browser.click(".facts a", parent)
    browser.wait_for(".children", "/orders/1")
    browser.press("Escape")

    browser.wait_for(".badge", "Paused · 1 new")
    expect_equal(browser.texts(".row .namespace"), ["/pages/<i>"], "rows while paused")
    browser.press("p")
    browser.wait_for(".row", "/orders/1")
    browser.fill("[name=search]", "BOLD")
    browser.wait_for(".tail header", "1 of the last 2")
    browser.fill("[name=pattern]", "/orders/**")
    browser.press("Enter")
    browser.wait_for(".empty", "No recent event contains")
    browser.fill("[name=pattern]", "/a/***")
    browser.press("Enter")
    browser.wait_for(".empty", "Could not load these events")


def visit_namespaces(browser, node):
    # /users/10 directly follows the folder /users/1/, most of which the console skips.
    fill_namespaces(node, [*(f"/users/1/{n}" for n in range(1200)), "/users/10", "/users/.2"])
    post(node, "/events/accounts/7?expect=none", b"opened")
    administer(node, "retention", "set", "/accounts/[0-9]", "--age", "7d", "--yes")
    browser.show_view("Namespaces")
    browser.click(".folder", "/accounts/")
    browser.wait_for(".tree tr:has(a.leaf)", "7 d")
    cells = browser.texts(".tree tr:has(a.leaf) td")
    expect_equal([cells[at].strip() for at in (0, 1, 3, 5)], ["7", "1", "1", "7 d"], "the row")
    browser.click(".folder", "/users/")
    browser.wait_for(".tree .leaf", "10")
    expect_equal(browser.texts(".tree a.leaf"), ["7", ".2", "10"], "namespaces")
    browser.click(".folder", "1/")
    browser.click("button", "Show more")
    wait_until(lambda: len(browser.texts(".tree a.leaf")) == 203, "a second page")


def visit_subscriptions(browser, node):
    fail = ("sh", "-c", "echo '<b>no carrier</b>' >&2; exit 3")
    options = ("-n", "/orders/**", "--attempts", "1", "--stop-when-empty")
    node.weir("exec", "--subscription", "mail", *options, "--", *fail)
    browser.show_view("Subscriptions")
    browser.wait_for("td .bad", "1")
    browser.click("td a", "mail")
    browser.wait_for(".parked", "<b>no carrier</b>")
    browser.click("#retry", "Retry 1 event")
    confirm(browser, "fresh attempts")
    browser.click(".form-error button", "Enter a token")
    browser.fill("[name=token]", administer(node, "access", "add", "anna", "--admin", "-q"))
    browser.press("Enter")
    browser.wait_for("body:not(:has(dialog[open])) .parked", "no carrier")  # reloaded
    browser.click("#retry", "Retry 1 event")
    confirm(browser, "fresh attempts")
    browser.wait_for("#notice", "Retried 1 event.")
    browser.wait_for(".empty", "No parked events")
    node.weir("exec", "--subscription", "mail", "--stop-when-empty", "--", *fail)
    browser.wait_for(".parked", "no carrier")
    browser.click("#discard", "Discard")
    confirm(browser, "dropped for good")
    browser.wait_for("#notice", "Discarded 1 event.")
    expect_equal(len(node.events("-n", "/orders/1")), 1, "events for other readers")
    node.produce("/orders/2", "waits")
    browser.evaluate("sessionStorage.clear()")
    browser.press("Escape")
    browser.wait_for("td", "away")
    wait_until(lambda: browser.texts("td")[2::4] == ["1", "0"], "lag and parked events", 20)


def visit_cluster(browser, cluster):
    browser.show_view("Cluster")
    wait_until(lambda: len(browser.texts(".link.linked")) == 2, "two links")
    cluster.proxy.part([1, 2], [3])
    browser.wait_for(".member.lost", "3")
    browser.wait_for("#bar .badge", "1 node unreachable")
    cluster.proxy.heal()
    browser.wait_for(".changes", "Node 3 is linked")
    expect_equal(browser.texts(".member.lost"), [], "unreachable members")


def visit_overview(browser, node):
    def are_all_charts_live():
        post(node, "/events/ticks", b"x")
        values = browser.texts(".legend span:first-child strong")
        return len(values) == 4 and not {"–", "0", "0 B"} & set(values)

    browser.show_view("Overview")
    wait_until(are_all_charts_live, "values in all charts", 20)


def visit_on_a_phone(browser, *titles):
    browser.resize(360, 720)
    for title in titles:
        browser.show_view(title)
        browser.wait_for(".row, td, .chart")
        expect_equal(browser.evaluate("document.documentElement.scrollWidth"), 360, title)


def enter_a_token(browser, node, url):
    token = administer(node, "access", "add", "shop", "--consume", "/orders/**", "-q")
    administer(node, "access", "on")
    browser.fill("[name=token]", "weir_wrong")
    browser.press("Enter")
    browser.wait_for(".form-error", "token")
    browser.fill("[name=token]", token)
    browser.press("Enter")
    browser.wait_for(".empty", "You need a token that may read the metrics")
    browser.show_view("Events")
    browser.wait_for(".row")
    expect_equal(set(browser.texts(".row .namespace")), {"/orders/1", "/orders/2"}, "namespaces")
    node.stop()
    browser.wait_for(".banner", "does not answer")
    node.start()
    browser.wait_for(".badge", "Live")
    browser.new_tab()
    browser.open(url)
    browser.wait_for("dialog", "Enter a token")


def wait_for_numbers(browser, numbers):
    wanted = [str(number) for number in numbers]
    wait_until(lambda: browser.texts(".row .number") == wanted, f"the rows {numbers}", 60)


def wait_for_address(browser, part):
    wait_until(lambda: part in browser.evaluate("location.hash"), f"an address with {part}", 60)


def turn_pages(browser):
    wait_for_numbers(browser, range(700, 600, -1))
    expect_equal(browser.texts(".headings span"), ["Time", "Namespace", "Number", "Type", "Data"])
    for link, first in (("older", 600), ("older", 500), ("newer", 600), ("oldest", 100)):
        browser.click(f"#{link}")
        wait_for_numbers(browser, range(first, first - 100, -1))
    expect_equal(browser.texts(".pager a[href]"), ["« Live", "‹ Newer"], "links of the first page")


def jump(browser, events):
    enter(browser, "at", "350")
    wait_for_numbers(browser, range(399, 299, -1))
    expect_equal(browser.texts(".target .number"), ["350"], "the marked row")
    enter(browser, "at", events[19]["id"])
    wait_for_numbers(browser, range(69, 0, -1))
    enter(browser, "at", "2001-02-03 04:05")
    wait_for_numbers(browser, range(50, 0, -1))
    wait_for_address(browser, "at=2001-02-03T03%3A05")  # the same moment in every time zone
    enter(browser, "at", "701")
    browser.wait_for(".note", "no event at or after number 701")


def filter_and_search(browser):
    browser.click("#oldest")
    wait_for_numbers(browser, range(100, 0, -1))
    enter(browser, "attr", "type=<b>fifth")
    wait_for_numbers(browser, range(500, 0, -5))
    browser.click("#newer")
    wait_for_numbers(browser, range(700, 500, -5))
    browser.fill("[name=search]", "55")
    wait_for_numbers(browser, [655, 555, 550])
    address = browser.evaluate("location.href")
    browser.new_tab()
    browser.open(address)
    browser.wait_for(".row")
    wait_for_numbers(browser, [655, 555, 550])
    browser.click(".chip", "type=<b>fifth")
    wait_for_numbers(browser, [655, *range(559, 549, -1)])
    browser.fill("[name=search]", "0000")  # only the ids contain this
    browser.wait_for(".empty", "No event of this page")
    browser.click("#oldest")
    browser.wait_for(".tail header", "0 of 700 events")
    browser.fill("[name=search]", "NEEDLE")
    wait_for_numbers(browser, [600, 300])
    expect_equal(browser.texts(".row mark"), ["needle"] * 2, "the matches, deep in the data")


def produce_at_a_version(browser):
    def has_reached(version):
        """Submits again after another error, such as a missing leader."""
        error = "".join(browser.texts(".form-error"))
        if f"version {version}" in error or str(version) in browser.texts(".facts dd"):
            return True
        if error:
            browser.press("Enter")
        return False

    browser.click("#produce")
    browser.fill("[name=namespace]", "/numbers")
    enter(browser, "expect", "699")
    wait_until(lambda: has_reached(700), "a conflict", 60)
    enter(browser, "expect", "700")
    wait_until(lambda: has_reached(701), "the new event", 60)
    browser.press("Escape")


def change_a_subscription(browser, server, url):
    def lag():
        return ask(server, "GET", "/subscriptions/%3Cb%3Email").json()["lag_events"]

    browser.open(url + "#subscriptions")
    browser.click("#create")
    browser.fill("[name=subscription]", "<b>mail")
    browser.fill("[name=patterns]", "/numbers")
    enter(browser, "start", "691")
    browser.wait_for(".plan", "11 stored events")
    browser.fill("[name=start]", "692")
    expect_equal(browser.texts("[name=confirm]"), [], "confirmations of a plan that was edited")
    browser.press("Enter")
    browser.wait_for(".plan", "10 stored events")
    ask(server, "GET", "/subscriptions/%3Cb%3Email", status=404)
    browser.click("[name=confirm]", "Create")
    browser.click("#reset")
    enter(browser, "start", "end")
    browser.wait_for(".plan", "skips 10 unfinished jobs")
    enter(browser, "start", "beginning")
    browser.wait_for(".plan", "701 stored events")
    wait_until(lambda: lag() == 10, "the lag before the reset", 60)
    browser.click("[name=confirm]", "Reset")
    browser.wait_for("body:not(:has(dialog[open])) .stat strong", "701")
    browser.click("#delete")
    browser.wait_for(".plan", "701 unfinished events")
    expect_equal(browser.texts("b"), [], "elements from a name")
    browser.click("[name=confirm]", "Delete")
    browser.wait_for(".empty", "No subscriptions to show")


def read_odd_names(browser, server, url):
    fill_namespaces(server, [*(f"/many/{n}" for n in range(2500)), "/many0", "/\u202etxt.exe"])
    browser.open(url + "#namespaces")
    browser.wait_for(".tree .branch", "2,500")
    browser.click(".tree a.leaf", "/\\u202Etxt.exe")
    browser.wait_for(".row .namespace", "/\\u202Etxt.exe")
    enter(browser, "pattern", "/\\u202E*")
    wait_for_address(browser, "pattern=%2F%E2%80%AE*")
    with Resp(server.port, 60) as redis:
        create = ("XGROUP", "CREATE", "/numbers", "g1", "0")
        wait_until(lambda: redis.call(*create).startswith(("OK", "BUSYGROUP")), "a group", 60)
    browser.open(url + "#subscriptions")
    browser.wait_for(".titled", "Redis group of /numbers")
    expect_equal(browser.texts(".titled strong"), ["g1"], "the group's name")


def review_and_confirm(browser, *effects):
    browser.click("[name=review]")
    for effect in effects:
        browser.wait_for(".plan", effect)
    browser.click("[name=confirm]")


def watch_followers(browser, server):
    browser.wait_for("h1", "Healthy")
    server.produce("/jobs", "x")
    options = ("-n", "/jobs", "--attempts", "1", "--stop-when-empty")
    server.weir("exec", "--subscription", "mail", *options, "--", "false")
    browser.wait_for("h1", "1 parked job")
    for name in (*(f"a{number}" for number in range(100)), "link.shop"):  # more than a page
        ask(server, "PUT", f"/subscriptions/{name}?namespace=/other", status=201)
    post(server, "/followers/link.shop/report", json.dumps({"reason": MARKUP}), status=200)
    browser.wait_for("h1", "1 follower stalled")
    expect_equal(browser.texts(".followers a")[:2], ["link.shop", "mail"], "the first rows")
    browser.wait_for(".followers", MARKUP)
    browser.click("button", "Show all 102")
    browser.wait_for(".followers a", "a99")
    browser.click(".followers a", "link.shop")
    browser.wait_for(".title .badge", "stuck")
    browser.wait_for(".followers", MARKUP)


def watch_links(browser, server, folder):
    os.mkdir(folder)
    site = Server(folder)
    site.produce("/sales/1", "x")
    remote = ("--remote", f"127.0.0.1:{server.port}")
    link = site.weir_start("link", "run", "site", *remote, "--send", "/sales/**")
    position = json.loads(wait_until(lambda: server.events("-n", "/.links/*"), "a link")[0]["data"])
    link.kill()
    odd = {**position, "stuck": MARKUP, "into": {"toString": 1}}
    server.produce("/.links/odd", json.dumps(odd))
    server.produce("/.links/bad", "null")
    browser.show_view("Links")
    browser.wait_for("td", "/sales/**")
    expect_equal(browser.texts("td a"), ["bad", "odd", "site", "link.shop"], "links")
    expect_equal(browser.texts("td .badge"), ["invalid", "stuck", "ok", "stuck"], "states")
    expect_equal(browser.texts("main :is(img, b)"), [], "elements from a reason")
    browser.show_view("Overview")
    browser.wait_for(".health", "link.bad.in, link.odd.in")
    browser.click(".followers a", "link.odd.in")
    browser.wait_for("h1", "Links")


def manage_tokens(browser, server):
    def stored():
        tokens = map(json.loads, ask(server, "GET", "/tokens", headers=admin).body.splitlines())
        return next((token for token in tokens if token["name"] == "shop"), None)

    token = administer(server, "access", "add", "root", "--admin", "-q")
    admin = {"Authorization": f"Bearer {token}"}
    browser.show_view("Tokens")
    browser.click(".empty button", "Enter a token")
    enter(browser, "token", token)
    browser.click("#add-token")
    browser.fill("[name=holder]", "shop")
    browser.fill("[name=expires]", "90d")
    browser.fill("[name=produce]", "/orders/**\n/a\\*")
    browser.click("[name=monitor]")
    review_and_confirm(browser, "monitor · produce /orders/**")
    browser.wait_for("#outcome code", "weir_")
    [secret] = browser.texts("#outcome code")
    post(server, "/events/orders/1", b"x", {"Authorization": f"Bearer {secret}"})
    browser.click("button", "Close")
    wait_until(lambda: secret not in browser.evaluate("document.body.textContent"), "no secret")
    before = stored()
    browser.click("[aria-label='Edit shop']")
    browser.fill("[name=read]", "/prices/**")
    review_and_confirm(browser, "New rights")
    browser.wait_for("td", "read /prices/**")
    expect_equal(stored(), {**before, "read": ["/prices/**"]}, "the edited token")
    browser.click("[aria-label='Edit shop']")
    browser.fill("[name=expires]", "never")
    browser.fill("[name=trim]", "/a/*/b")
    review_and_confirm(browser, "Expires: never")
    browser.wait_for(".form-error", "Saved the expiry, but")
    expect_equal(stored()["expires"], None, "the expiry")
    browser.click("[name=cancel]")
    browser.click("[aria-label='Delete shop']")
    browser.click("[name=confirm]")
    wait_until(lambda: browser.texts("td strong") == ["root"], "the deletion")


def manage_policies(browser, server):
    server.produce("/logs/a", "1", "2", "3")
    limits = ("--age", "36h1ms", "--bytes", "1234567", "--done-by", "mail", "--keep", "90m")
    administer(server, "retention", "set", "/jobs", *limits, "--keep-after-done", "2d", "--yes")
    before = ask(server, "GET", "/retention").json()
    browser.show_view("Namespaces")
    browser.wait_for(".tree")  # it moves the policies down
    browser.click("[aria-label='Edit /jobs']")
    browser.fill("[name=events]", "5000")
    review_and_confirm(browser, "It replaces")
    browser.wait_for("td", "5,000 events")
    expect_equal(ask(server, "GET", "/retention").json(), {**before, "events": 5000}, "the policy")
    browser.click("#add-policy")
    browser.fill("[name=glob]", "**")
    enter(browser, "last", "1")
    browser.wait_for(".plan", "Where /jobs matches too")
    plan = " ".join(browser.texts(".plan"))
    expect("applies to /blobs/" in plan and "/.links/" not in plan, "the wrong folders", plan)
    expect_equal(len(server.events("-n", "/logs/a")), 3, "events before the confirmation")
    browser.fill("[name=glob]", "/logs/**")
    review_and_confirm(browser, "It removes 2 events")
    wait_until(lambda: len(server.events("-n", "/logs/a")) == 1, "the removal", 30)
    browser.click("[aria-label='Delete /logs/**']")
    browser.click("[name=confirm]")
    wait_until(lambda: browser.texts("td.mono") == ["/jobs"], "the deletion")


@slow_test
def an_operator_watches_followers_and_manages_tokens_and_policies(folder):
    server = Server(folder)
    with Browser(folder) as browser:
        browser.open(f"http://127.0.0.1:{server.port}/")
        watch_followers(browser, server)
        watch_links(browser, server, os.path.join(folder, "site"))
        manage_tokens(browser, server)
        manage_policies(browser, server)
        visit_on_a_phone(browser, "Links", "Tokens", "Namespaces", "Overview")
        monitor = administer(server, "access", "add", "m", "--monitor", "-q")
        administer(server, "access", "on")
        browser.click("button", "Forget token")
        enter(browser, "token", monitor)
        browser.wait_for(".health", "Look at ")
        browser.wait_for(".followers", "stuck")
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


@slow_test
def a_user_looks_back_and_changes_a_subscription(folder):
    server = Server(folder)
    lines = (
        {
            "data": "x" * 900 + "needle" if number % 300 == 0 else "x",
            "attributes": {"type": "<b>fifth" if number % 5 == 0 else "other"},
        }
        for number in range(1, 701)
    )
    body = "".join(json.dumps(line) + "\n" for line in lines).encode()
    request = ("POST", "/events/numbers?expect=none", body, {**LINES, "Idempotency-Key": "k"})
    wait_until(lambda: ask(server, *request, status=None).status == 201, "the events", 60)
    with Browser(folder) as browser:
        url = f"http://127.0.0.1:{server.port}/"
        browser.call("Emulation.setTimezoneOverride", timezoneId="Europe/Berlin")
        browser.open(url + "#events?pattern=/numbers")
        turn_pages(browser)
        jump(browser, server.events("-n", "/numbers"))
        filter_and_search(browser)
        produce_at_a_version(browser)
        change_a_subscription(browser, server, url)
        read_odd_names(browser, server, url)
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


@slow_test
def the_form_stores_an_event_once_if_its_answer_is_lost(folder):
    def is_misdirected(attempt):
        """Chromium sends a request again by itself after a 421."""
        return attempt.expected_node and line.node_for(attempt.request) is cluster[2]

    def produce(text, *fates):
        planned, line.attempts = iter(fates), []
        line.fate = lambda attempt: PASS if is_misdirected(attempt) else next(planned, PASS)
        browser.click("#produce")
        browser.fill("[name=data]", text)
        browser.fill("[name=namespace]", "/a")
        browser.press("Enter")

    def produce_and_see(text, *fates):
        produce(text, *fates)
        browser.wait_for(".payload", text)
        browser.press("Escape")

    with Cluster(folder, 2) as cluster, Balancer(cluster[1]) as line, Browser(folder) as browser:
        cluster.wait_equal()
        browser.open(f"http://127.0.0.1:{line.port}/#events")
        produce_and_see("first", BAD_GATEWAY, refusal(503, "busy"), Fate(cut_after=-5))
        expect_equal([each.is_repeat for each in line.attempts], [False, True, True, True])
        produce_and_see("second", LOST_ANSWER)  # Chromium may send it again by itself
        line.node_for = lambda request: cluster[2 if request.is_produce else 1]
        produce_and_see("third", BAD_GATEWAY)
        found = [(each.status, bool(each.expected_node)) for each in line.attempts[-3:]]
        expect_equal(found, [(421, True), (201, False), (201, False)], "attempts at a balancer")
        produce_and_see("healthy")
        found = [each.status for each in line.attempts if each.status != 421]
        expect_equal(found, [201], "attempts at a healthy balancer")
        line.node_for = lambda request: cluster[2 if line.attempts[1:] else 1]
        produce_and_see("resent", LOST_ANSWER)
        expect_equal([each.status for each in line.attempts[:2]], [201, 421], "statuses")
        expect(not line.attempts[1].is_repeat, "Chromium has not sent the request again")
        line.node_for = lambda request: cluster[
            2 if request.is_produce and all(each.status != 201 for each in line.attempts) else 1
        ]
        moved = []
        for number in range(5):  # Chromium sends a copy only if it has reused a connection
            moved.append(f"moved {number}")
            produce_and_see(moved[-1], LOST_ANSWER)  # the copy of the repeat meets the first node
            if line.attempts[-1].tag == line.attempts[-2].tag:
                break
        expect_equal(line.attempts[-1].tag, line.attempts[-2].tag, "the tag of Chromium's copy")
        produce("fourth", BAD_GATEWAY, refusal(520, "unsettled"))
        browser.wait_for(".form-error", "look before you try again")
        stored = [event["data"] for event in cluster[2].events("-n", "/a")]
        wanted = ["first", "second", "third", "healthy", "resent", *moved, "fourth"]
        expect_equal(stored, wanted, "events")
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


@slow_test
def a_user_clicks_through_every_view(folder):
    with Cluster(folder, 3, env=secret_env(folder)) as cluster, Browser(folder) as browser:
        node = cluster[1]
        url = f"http://127.0.0.1:{node.port}/"
        browser.open(url)
        visit_empty_views(browser)
        visit_events(browser, node)
        visit_namespaces(browser, node)
        visit_subscriptions(browser, node)
        visit_cluster(browser, cluster)
        visit_overview(browser, node)
        visit_on_a_phone(browser, "Events", "Namespaces", "Subscriptions", "Cluster", "Overview")
        enter_a_token(browser, node, url)
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


if __name__ == "__main__":
    main()
