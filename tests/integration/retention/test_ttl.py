#!/usr/bin/env python3
"""Events with a time to live expire everywhere, and no copy of them lives longer."""

import json
import os
from datetime import datetime

from harness.cluster import Cluster
from harness.http_requests import ask
from harness.weir_test import SERVER, Server, expect, expect_equal, main, run_weir, test, wait_until

HOUR_MS = 3600 * 1000
SLACK_MS = 20 * 1000  # a copy gets its timestamp a moment after its time to live was computed
FAILED, USAGE = 1, 2
LINES = {"Content-Type": "application/x-ndjson"}


def data(server, *options):
    return [event["data"] for event in server.events(*options)]


def ttls(server):
    return [event.get("ttl_ms") for event in server.events()]


def wait_for_data(server, expected, *options):
    wait_until(lambda: data(server, *options) == expected, f"only {expected} remain", 20)


def due_ms(event):
    time = datetime.fromisoformat(event["timestamp"].replace("Z", "+00:00"))
    return round(time.timestamp() * 1000) + event["ttl_ms"]


def expect_same_end(copy, original):
    expect(copy["ttl_ms"] < original["ttl_ms"], "the copy has its whole time again", copy)
    expect(abs(due_ms(copy) - due_ms(original)) < SLACK_MS, "the copy has another end", copy)


def refused(server, word, *arguments, status=FAILED, **options):
    result = server.weir(*arguments, status=status, **options)
    expect(word in result.stderr, f"no word of {word!r}", result)


@test
def every_interface_sets_it_and_shows_it(folder):
    server = Server(folder)
    server.produce("/a", "plain", options=("--ttl", "1h", "--attr", "k=v"))
    server.produce("/n", "numbered", options=("--ttl", "2h", "--expect", "none"))
    server.weir("produce", "-n", "/a", "--lines", "-", "--ttl", "3h", stdin="line\n")
    lines = '{"ttl_ms":%d}\n{}\n' % (4 * HOUR_MS)
    server.weir("produce", "-n", "/a", "--json", "-", "--ttl", "5h", stdin=lines)
    ask(server, "POST", "/events/a?ttl=6h", "posted", status=201)
    ask(server, "POST", "/events/a?ttl=7h", lines, LINES, status=201)
    server.produce("/a", "for ever")
    expect_equal(ttls(server), [hours * HOUR_MS for hours in (1, 2, 3, 4, 5, 6, 4, 7)] + [None])
    first = server.events()[0]
    expect_equal(first["attributes"], {"k": "v"}, "attributes")
    expect("Expires: " in server.weir("get", first["id"]).stdout, "the end is not shown")


@test
def malformed_times_are_refused(folder):
    server = Server(folder)
    for text in ("0s", "-1s", "", "10", "36501d", "forever", "ephemeral", "time:10", "last:1"):
        refused(server, "--ttl", "produce", "-n", "/a", "--ttl", text, status=USAGE)
        ask(server, "POST", f"/events/a?ttl={text}", "x", status=400)
    for value in ("0", "-1", "1.5", '"1h"'):
        ask(server, "POST", "/events/a", '{"ttl_ms":%s}' % value, LINES, status=400)
    ask(server, "POST", "/events/a?attr=$ttl=12345678", "x", status=400)
    expect_equal(data(server), [])


@test
def a_token_needs_the_right_to_trim(folder):
    server = Server(folder)
    added = server.weir("access", "add", "web", "--produce", "**", "--trim", "/logins/**")
    token = {"WEIR_TOKEN": added.stdout.strip()}
    server.weir("access", "change", "web", "--expires", "1d")
    server.weir("access", "on")
    listed = server.weir("access", "list", "--output", "json").json_lines()
    expect_equal(listed[0]["trim"], ["/logins/**"], "rights to trim")
    server.weir("produce", "-n", "/logins/9", "--ttl", "1h", env=token)
    for more in ((), ("--expect", "any")):
        refused(server, "right to trim /b", "produce", "-n", "/b", "--ttl", "1h", *more, env=token)
    server.weir("access", "change", "web", "--produce", "**")
    refused(server, "right to trim", "produce", "-n", "/logins/9", "--ttl", "1h", env=token)


@test
def events_expire_on_every_member_and_versions_stay(folder):
    with Cluster(folder, 3) as cluster:
        cluster[1].produce("/a/1", "kept")
        cluster[1].produce("/a/1", "later", options=("--ttl", "1h"))
        gone = cluster[2].produce("/a/1", "plain", options=("--ttl", "200ms"))[0]
        cluster[3].produce("/n/1", "1", "2", options=("--ttl", "200ms", "--expect", "none"))
        for node in cluster.running():
            wait_for_data(node, ["kept", "later"])
            ask(node, "GET", f"/event/{gone}", status=404)
            wait_until(lambda: node.status()["removals_pending"] == 0, "the sweep")
        cluster[2].produce("/n/1", "3", options=("--expect", "2"))


@test
def a_consumer_that_keeps_up_gets_no_notice(folder):
    server = Server(folder)
    server.produce("/a/1", "first")
    options = ("-n", "/a/**", "--tail", "--on-gone", "fail", "--output", "raw")
    tail = server.weir_start("consume", *options)
    tail.stdout.wait_lines(1)
    server.produce("/a/1", "brief", options=("--ttl", "2s"))
    wait_for_data(server, ["first"])
    server.produce("/a/1", "last")
    tail.stdout.wait_line("last")


@test
def parked_and_replayed_copies_end_with_their_original(folder):
    server = Server(folder)
    server.produce("/jobs/1", "long", options=("--ttl", "1h"))
    original = server.events()[0]
    parked = ("-n", "/$weir/parked/s")
    options = ("--subscription", "s", "-n", "/jobs/*", "--attempts", "1")
    worker = server.weir_start("exec", *options, "--", "false")
    wait_for_data(server, ["long"], *parked)
    server.produce("/jobs/1", "brief", options=("--ttl", "2s"))
    worker.stderr.wait(lambda: worker.stderr.text().count("is parked") == 2, "two parkings")
    wait_for_data(server, ["long"])
    wait_for_data(server, ["long"], *parked)
    worker.kill()
    expect_same_end(server.events(*parked)[0], original)
    server.weir("subscriptions", "replay", "s")
    expect_same_end(server.events()[1], original)


def server_in(folder, name):
    os.mkdir(os.path.join(folder, name))
    return Server(os.path.join(folder, name))


def old_export(server):
    """Returns an export in which the first event has been due for years."""
    lines = server.weir("export", "-").json_lines()
    next(line for line in lines if "data" in line)["timestamp"] = "2020-01-01T00:00:00.000Z"
    return "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)


@test
def imported_events_end_with_their_originals(folder):
    source = server_in(folder, "source")
    source.produce("/a/1", "due", "long", options=("--ttl", "1h"))
    original = source.events()[1]
    export = old_export(source)
    running = server_in(folder, "running")
    running.weir("import", "-", stdin=export)
    wait_for_data(running, ["long"])
    expect_same_end(running.events()[0], original)

    fresh = Server(folder, start=False)
    path = os.path.dirname(SERVER) + ":" + os.environ["PATH"]
    run_weir("import", "-", "--data-dir", fresh.data, stdin=export, env={"PATH": path})
    fresh.start()
    wait_for_data(fresh, ["long"])
    expect_equal(fresh.events(), [original], "events")


main()
