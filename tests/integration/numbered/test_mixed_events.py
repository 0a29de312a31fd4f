#!/usr/bin/env python3
"""Every interface warns of plain events in a numbered namespace, at the write and at the load."""

import json

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.package_client import Client, remove, scenario
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

STORED = "plain events were stored in a numbered namespace"
SKIPPED = "which a read by number skips"
TRANSFER = [
    {"namespace": "/a", "expect": 1, "events": [{"data": -30}]},
    {"namespace": "/b", "events": [{"data": 30}]},
]


def open_accounts(node):
    for name in ("/a", "/b"):
        expect("mixed" not in post(node, f"/events{name}?expect=none", "100").json(), "a warning")


def is_write_mixed(node, target, body="1", headers=None):
    answer = post(node, target, body, headers).json()
    expect_equal(STORED in answer.get("remark", ""), "mixed" in answer, "the remark")
    return answer.get("mixed", False)


def is_load_mixed(node, name, first=1):
    target = f"/events{name}?from-number={first}&linearizable"
    end = json.loads(ask(node, "GET", target).body.splitlines()[-1])
    document = ask(node, "GET", target, headers={"Accept": "application/json"}).json()
    return all(each.get("mixed") and SKIPPED in each["remark"] for each in (end, document))


@test
def http_warns_of_each_kind_of_write_and_of_the_load(folder):
    node = Server(folder)
    open_accounts(node)
    expect(not is_load_mixed(node, "/b"), "a warning without plain events")
    expect(not is_write_mixed(node, "/events/c"), "a warning for a plain namespace")
    expect(is_write_mixed(node, "/transactions", json.dumps(TRANSFER)), "a transaction")
    expect(is_load_mixed(node, "/b") and not is_load_mixed(node, "/a"), "the loads")
    expect(is_write_mixed(node, "/events/b"), "a plain produce")
    for _ in ("first", "repeat"):
        expect(is_write_mixed(node, "/events/b", headers={"Idempotency-Key": "k"}), "with a key")
    lines = "".join(f'{{"namespace":"{name}","data":1}}\n' for name in ["/c"] * 500 + ["/b", "/c"])
    as_lines = {"Content-Type": "application/x-ndjson"}
    expect(is_write_mixed(node, "/events", lines, as_lines), "a batch")
    both = [{"namespace": "/d", "events": [{"data": 1}], **more} for more in ({"expect": 0}, {})]
    expect(is_write_mixed(node, "/transactions", json.dumps(both)), "a new numbered namespace")
    expect(not is_write_mixed(node, "/events/b?expect=any"), "a warning for a numbered produce")
    expect(not is_load_mixed(node, "/b", 2), "a warning of plain events before the start")


@test
def plain_events_that_the_leader_has_just_stored_refuse_numbers(folder):
    node = Server(folder)
    for i in range(5):
        parts = [{"namespace": f"/{kind}/{i}", "events": [{"data": 1}]} for kind in "ab"]
        post(node, "/transactions", json.dumps(parts))
        post(node, f"/events/b/{i}?expect=none", "2", status=409)
        post(node, f"/events/c/{i}", "1", {"Idempotency-Key": "k"})
        post(node, f"/events/c/{i}?expect=none", "2", status=409)


@test
def a_load_warns_of_a_plain_event_before_the_first_number(folder):
    node = Server(folder)
    both = [{"namespace": "/a", "events": [{"data": 1}], **more} for more in ({}, {"expect": 0})]
    expect(is_write_mixed(node, "/transactions", json.dumps(both)), "no warning at the write")
    expect(is_load_mixed(node, "/a"), "no warning at the load")
    node.restart()
    expect(is_load_mixed(node, "/a"), "no warning after the restart")


@test
def a_load_warns_until_the_plain_event_is_removed_also_after_a_restart(folder):
    node = Server(folder)
    open_accounts(node)
    (stray,) = node.produce("/b", "30")
    node.restart()
    expect(is_load_mixed(node, "/b"), "no warning after the restart")
    wait_until(lambda: is_write_mixed(node, "/events/a"), "a warning at the write")
    remove(node, stray)
    expect(not is_load_mixed(node, "/b"), "a warning of a removed event")


@test
def a_restarted_node_lists_many_numbered_namespaces(folder):
    node = Server(folder, memory=256)
    for batch in range(10):
        names = (f"/n/{batch}/{number:03}" for number in range(1000))
        parts = [{"namespace": name, "expect": 0, "events": [{"data": 1}] * 8} for name in names]
        post(node, "/transactions", json.dumps(parts))
    node.restart()
    wait_until(lambda: is_write_mixed(node, "/events/n/9/999"), "a warning for the last name")
    expect(is_write_mixed(node, "/events/n/0/000"), "no warning for the first name")


@test
def another_node_warns_although_it_has_cached_the_stream(folder):
    with Cluster(folder, 2) as cluster:
        writer, reader = cluster[1], cluster[2]
        for _ in range(8):  # only scattered events are cached
            post(writer, "/events/a?expect=any", "1")
            post(writer, "/events/other?expect=any&split=lines", "x\n" * 20)
        expect(not is_load_mixed(reader, "/a"), "a warning without plain events")
        post(writer, "/events/a", "30")
        wait_until(lambda: is_load_mixed(reader, "/a"), "a warning at the other node")
        expect(is_write_mixed(reader, "/events/a"), "no warning at the write")


@test
def the_command_line_warns_once(folder):
    node = Server(folder)
    open_accounts(node)
    expect(STORED in node.weir("transact", stdin=json.dumps(TRANSFER)).stderr, "transact")
    streamed = node.weir("produce", "-n", "/b", "--lines", "-", stdin="1\n" * 20_000)
    expect_equal(streamed.stderr.count(STORED), 1, "warnings of --lines")
    expect_equal(node.weir("produce", "-n", "/b", "-d", "1").stderr.count("no number"), 1, "of -d")
    for name, count in (("/a", 0), ("/b", 1)):
        loaded = node.weir("consume", "-n", name, "--from-number", "1")
        expect_equal(loaded.stderr.count(SKIPPED), count, f"warnings for {name}")


@scenario
def warns_once_for_a_namespace(folder, package):
    node = Server(folder)
    open_accounts(node)
    client = Client(package, node)
    parts = [{"namespace": "/a", "events": [-30], "expect": 1}, {"namespace": "/b", "events": [30]}]
    client.ask("transact", parts=parts)
    for _ in range(2):
        client.ask("produce", namespace="/a", data="1")
        for name in ("/a", "/b"):
            client.send("consume", patterns=[name], from_number=1).items()
    client.process.popen.stdin.close()
    client.process.wait()
    for name in ("/a", "/b"):
        for text in (f"events were stored in {name},", f"events in {name} were skipped"):
            expect_equal(client.process.stderr.text().count(text), 1, text)


@scenario
def does_not_blame_each_plain_namespace_of_a_transaction(folder, package):
    node = Server(folder)
    open_accounts(node)
    client = Client(package, node)
    client.ask("transact", parts=[{"namespace": name, "events": [1]} for name in ("/b", "/new")])
    client.process.stderr.wait_line("stored in at least one of /b, /new, which has numbered")


main()
