#!/usr/bin/env python3
"""The latest event of each namespace, ranges that end at an id or a time, and marks."""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, IncompleteRead

from harness.cluster import Cluster
from harness.http_requests import LINES, ask, post
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import (
    CLI,
    ENVIRONMENT,
    SLOWNESS,
    Server,
    expect,
    expect_ascending,
    expect_equal,
    main,
    slow_test,
    test,
)

USAGE = 2


def store(server, pairs):
    """Produces (namespace, data) pairs in their order."""
    lines = (json.dumps({"namespace": name, "data": text}) + "\n" for name, text in pairs)
    post(server, "/events", "".join(lines), LINES)


def data(lines):
    return [line["data"] for line in lines if "mark" not in line]


def get(server, query):
    return [json.loads(line) for line in ask(server, "GET", "/events?" + query).body.splitlines()]


def last(server, *options):
    return server.weir("last", *options, "--output", "json").json_lines()


def follow(server, *options):
    """Starts a tail and returns it when it has caught up."""
    tail = server.weir_start("consume", "--tail", "--all-marks", "--output", "json", *options)
    tail.stdout.wait_line("caught-up")
    return tail


def printed_until(tail, text):
    tail.stdout.wait_line(f'"data":"{text}"', 30)
    return data(map(json.loads, tail.stdout.lines()))


@test
def each_namespace_gives_its_last_matching_event(folder):
    server = Server(folder)
    expect_equal(server.events("--latest"), [])
    server.produce("/c/a", "a1", options=("--attr", "ok=1"))
    store(server, [("/c/b", "b1"), ("/c/a", "a2"), ("/x", "x1"), ("/c/d", "d1"), ("/c/b", "b2")])
    for _ in range(2):
        expect_equal(data(server.events("--latest")), ["a2", "x1", "d1", "b2"])
        expect_equal(data(server.events("--latest", "-n", "/c/**")), ["a2", "d1", "b2"])
        expect_equal(data(server.events("--latest", "--attr", "ok=1")), ["a1"])
        lines = get(server, "namespace=/c/*&latest")
        expect_equal((data(lines), lines[-1]["mark"]), (["a2", "d1", "b2"], "end"))
        server.weir("namespaces")  # waits for the index, which answers the second round
    ids = [event["id"] for event in server.events()]
    expect_equal(data(server.events("--latest", "--until", ids[2])), ["b1", "a2"])
    server.weir("rm", ids[5], "--yes")
    server.weir("rm", "-n", "/c/d", "--yes")
    expect_equal(data(get(server, "namespace=/c/*&latest")), ["b1", "a2"])
    server.stop()


@test
def a_long_listing_continues_from_any_cursor(folder):
    server = Server(folder)
    names = [f"/k/{i * 7919 % 20000}" for i in range(20000)]
    store(server, [(name, "old") for name in names])
    store(server, [(name, name) for name in names])
    server.weir("namespaces", "/k/1")
    events = server.events("--latest", "-b", "16")
    expect(data(events) == names, "the listing differs", len(events))
    expect_ascending(event["id"] for event in events)
    first = get(server, "latest&limit=12345")
    store(server, [(names[0], "again"), (names[-1], "newer")])
    rest = get(server, f"latest&from={first[-1]['cursor']}")
    expect(data(first + rest) == names[:-1] + ["again", "newer"], "the pages differ", rest[-3:])
    file = os.path.join(folder, "cursor")
    expect_equal(len(server.events("--latest", "--cursor-file", file)), len(names))
    store(server, [("/k/1", "skipped"), ("/k/1", "changed")])
    expect_equal(data(server.events("--latest", "--cursor-file", file)), ["changed"])
    server.stop()


@test
def too_many_namespaces_are_refused_and_the_memory_returns(folder):
    server = Server(folder)
    for part in range(4):
        store(server, [(f"/{part}/{i}", "") for i in range(55000)])
    lines = server.weir("consume", "--latest", status=None, seconds=60)
    expect(lines.status != 0 and "narrower pattern" in lines.stderr, "no refusal", lines.stderr)
    expect_equal(lines.stdout, "")
    for part in range(4):
        listing = server.weir("consume", "--latest", "-n", f"/{part}/*", "--output", "raw")
        expect_equal(len(listing.stdout), 55000)
    server.stop()


@test
def a_read_is_busy_while_tails_have_the_memory(folder):
    server = Server(folder)
    store(server, [(f"/keys/{i}", "") for i in range(60000)])
    tail, _ = (follow(server, "--latest") for _ in range(2))
    refused = server.weir("consume", "--latest", status=None, seconds=60)
    expect(refused.status != 0 and "try again later" in refused.stderr, refused.stderr)
    expect_equal(refused.stdout, "")
    try:
        expect(False, "HTTP gave a whole answer", get(server, "latest")[:1])
    except IncompleteRead as broken:
        expect(b'"busy"' in broken.partial, broken.partial)
    waiting = server.weir_start("consume", "--latest", "--tail", "--output", "json")
    waiting.stderr.wait_line("raise max_memory_mb", 30)
    tail.kill()
    waiting.stdout.wait_line("/keys/59999", 60)
    expect_equal(len(waiting.stdout.lines()), 60000)
    server.stop()


@test
def listings_that_do_not_fit_together_wait_for_each_other(folder):
    server = Server(folder)
    store(server, [(f"/keys/{i}", "") for i in range(60000)])
    with ThreadPoolExecutor(4) as pool:
        listings = [
            pool.submit(server.weir, "consume", "--latest", "--output", "raw", seconds=60)
            for _ in range(4)
        ]
    expect_equal([len(listing.result().stdout) for listing in listings], [60000] * 4)
    server.stop()


@test
def an_event_that_arrives_late_does_not_replace_a_higher_id(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        cluster.proxy.part([1], [2])
        store(cluster[2], [("/listed", "low"), ("/live", "low"), ("/other", "late")])
        store(cluster[1], [("/listed", "older")] * 100 + [("/listed", "high")])
        tails = [follow(cluster[1], "--latest"), follow(cluster[1], "--latest", "--from", "end")]
        store(cluster[1], [("/live", "first"), ("/live", "second")])
        cluster.proxy.rejoin()
        expect_equal(printed_until(tails[0], "late"), ["high", "first", "second", "late"])
        expect_equal(printed_until(tails[1], "late"), ["first", "second", "late"])
        cluster.wait_equal()
        for node in cluster.running():
            node.weir("namespaces")
            expect_equal(data(node.events("--latest")), ["late", "high", "second"])


@slow_test
def after_a_partition_the_busy_node_wins_unless_the_values_are_numbered(folder):
    """The warning and the remedy of docs/programs.md."""
    with Cluster(folder, 3) as cluster:
        cluster[1].produce("/numbered", "older", options=("--expect", "any"))
        cluster.wait_equal()
        # The leader keeps its majority, because an election would raise the counters on that side.
        leader = cluster[cluster[1].cluster_status()["leader"]]
        busy, other = sorted(cluster.nodes.keys() - {leader.number})
        cluster.proxy.part([busy], [leader.number, other])
        store(cluster[busy], [("/busy", "")] * 1000 + [("/plain", "older")])
        leader.produce("/plain", "newer")
        leader.produce("/numbered", "newer", options=("--expect", "any", "--timeout", "60s"))
        cluster.proxy.rejoin()
        cluster.wait_equal()
        for node in cluster.running():
            values = {event["namespace"]: event["data"] for event in node.events("--latest")}
            expect_equal((values["/plain"], values["/numbered"]), ("older", "newer"))


@test
def a_node_that_is_behind_the_cursor_gives_no_outdated_event(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        cluster.proxy.part([1], [2])
        store(cluster[2], [("/a", "low")])
        store(cluster[1], [("/a", "high")] * 100)
        cursor = get(cluster[1], "latest")[-1]["cursor"]
        own = get(cluster[2], "last=1")[-1]["cursor"]
        target = f"/events?latest&from={cursor}&wait-for={own}&timeout=50ms"
        expect("outdated" in ask(cluster[2], "GET", target, status=503).json()["detail"], "why")
        cluster.proxy.rejoin()
        expect_equal(data(get(cluster[2], f"latest&from={cursor}")), [])


@test
def ranges_end_at_an_id(folder):
    server = Server(folder)
    store(server, [(f"/r/{i % 2}", str(i)) for i in range(200)])
    ids = [event["id"] for event in server.events()]
    pages, before = [], ()
    for _ in range(4):
        page = last(server, "30", "-n", "/r/1", *before)
        pages, before = page + pages, ("--before", page[0]["id"])
    expect_equal(last(server, "-n", "/r/1", *before), [])
    expect_equal(data(pages), [str(i) for i in range(1, 200, 2)])
    expect_equal(data(get(server, f"last=2&before={ids[70]}")), ["68", "69"])
    expect_equal(data(get(server, f"last=2&until={ids[70]}")), ["69", "70"])
    expect_equal(data(get(server, f"before={ids[0]}")), [])
    expect_equal(data(get(server, f"from={ids[9]}&until={ids[3]}")), [])
    for order in ("arrival", "stable"):
        options = ("--from", ids[62], "--until", ids[64], "--order", order)
        expect_equal(data(server.events(*options)), ["62", "63", "64"])
    for beyond in ("99999999.1", f"{2**63 - 1}.65535"):
        expect_equal(len(server.events("--until", beyond)), 200)
    cursor = get(server, f"until={ids[197]}")[-1]["cursor"]
    expect_equal(data(get(server, f"from={cursor}")), ["198", "199"])
    server.stop()


@test
def ranges_end_before_a_time(folder: str) -> None:
    server = Server(folder)
    for i in range(6):
        server.produce(f"/r/{i % 2}", str(i))
    times = [event["timestamp"] for event in server.events()]
    for options, wanted in (
        ((), "0123"),
        (("--since", times[2]), "23"),
        (("--since", times[5]), ""),
        (("--last", "1"), "3"),
        (("--latest",), "23"),
        (("--order", "stable", "-n", "/r/1"), "13"),
    ):
        expect_equal(data(server.events("--until", times[4], *options)), list(wanted), f"{options}")
    for until, count in ("1h", 0), ("1970-01-01T00:00:00Z", 0), ("2999-01-01", 6):
        expect_equal(len(server.events("--until", until)), count, f"events until {until}")
        expect_equal(len(data(get(server, f"until={until}"))), count, f"over HTTP until {until}")
    cursor = get(server, f"until={times[4]}")[-1]["cursor"]
    expect_equal(data(get(server, f"from={cursor}")), ["4", "5"], "the events after the end")
    start, end = (get(server, f"until={times[i]}")[-1]["cursor"] for i in (1, 3))
    for until, wanted in (times[2], ["1"]), (times[5], ["1", "2"]):
        resumed = get(server, f"until={until}&lastEventId={start}.{end}")
        expect_equal(data(resumed), wanted, "a resumed read, which has an end cursor too")


@test
def a_time_ends_each_nodes_events_by_its_own_clock(folder: str) -> None:
    with Cluster(folder, 2, start=False) as cluster:
        cluster[2].env = {**cluster[2].env, **adjustable_env(folder)}
        set_clock_offset(cluster[2].env, -30)
        cluster.start()
        for number in 1, 2, 1, 2:
            cluster[number].produce("/a", str(number))
            cluster.wait_equal()
        until = cluster[1].events()[0]["timestamp"]
        for node in cluster[1], cluster[2]:
            expect_equal(data(node.events("--until", until)), ["2", "2"], "the events")


@test
def a_listing_that_lost_a_key_meanwhile_fails(folder):
    server = Server(folder)
    for part in range(4):
        store(server, [(f"/k/{part}/{i}", "x" * 8000) for i in range(1000)])
    for options, status in (((), 12), (("--on-gone", "continue"), 0)):
        server.produce("/k/last", "value")
        command = [CLI, "consume", "--latest", "--batch", "64", "--output", "raw", *options]
        env = {**ENVIRONMENT, **server.client_env()}
        with subprocess.Popen(command, env=env, stdout=subprocess.PIPE) as listing:
            listing.stdout.readline()  # it has begun, and stalls until we read on
            server.weir("rm", "-n", "/k/last", "--yes")
            rest = listing.communicate(timeout=60 * SLOWNESS)[0]
        expect_equal((listing.returncode, b"value" in rest), (status, False))


@test
def marks_stand_between_the_events(folder):
    server = Server(folder)
    file = os.path.join(folder, "cursor")
    server.produce("/a", "read")
    server.events("--cursor-file", file)
    server.produce("/a", "removed")
    server.weir("rm", "-n", "/a", "--yes")
    server.produce("/b", "kept")
    tail = follow(server, "--heartbeat", "20", "--cursor-file", file)
    tail.stdout.wait_line("heartbeat")
    lines = [json.loads(line) for line in tail.stdout.lines()]
    kinds = [line.get("mark") for line in lines]
    expect_equal([kind for kind in kinds if kind != "heartbeat"], ["gone", None, "caught-up"])
    expect_equal(lines[kinds.index("gone")]["names"], "/a")
    server.produce("/b", "next")
    expect_equal(data(server.events("-s", lines[-1]["cursor"])), ["next"])
    connection = HTTPConnection("127.0.0.1", server.port, timeout=10 * SLOWNESS)
    connection.request("GET", "/events?follow&from=end&heartbeat=100ms")
    answer = connection.getresponse()
    marks = [json.loads(answer.readline())["mark"] for _ in range(3)]
    expect_equal(sorted(marks), ["caught-up", "heartbeat", "heartbeat"])
    connection.close()
    server.stop()


@test
def last_prints_more_than_one_answer_holds(folder):
    server = Server(folder)
    texts = [f"{number:02}".ljust(1_000_000, "x") for number in range(18)]
    for text in texts:
        post(server, "/events/large", text)
    for count in (3, 17, 30):
        printed = server.weir("last", str(count), "--output", "raw").lines
        expect(printed == texts[-count:], f"last {count} prints {len(printed)} events")


@test
def options_that_do_not_fit_are_refused(folder):
    server = Server(folder)
    for options, word in (
        ("--latest --last 3", "--last"),
        ("--latest --order stable", "stable"),
        ("--latest --subscription s", "--subscription"),
        ("--until 1.1 --backwards -n /a", "--backwards"),
        ("--until 1.1 --tail", "--tail"),
        ("--until soon", "not an event ID or a time"),
        ("--until 1h --tail", "--tail"),
        ("--all-marks", "--output json"),
    ):
        result = server.weir("consume", *options.split(), status=USAGE)
        expect(word in result.stderr, f"{word} is not named", result)
    server.weir("last", "--before", "0.0", status=USAGE)
    for query in (
        "latest&last=3",
        "latest&order=stable",
        "backwards&latest",
        "follow&until=1.1",
        "follow&until=1h",
        "before=1.1&until=1.1",
        "before=1.1&until=1h",
        "until=soon",
        "until-final&until=1h",
        "before=x",
        "heartbeat=1ms",
        "heartbeat=1h",
    ):
        detail = ask(server, "GET", "/events/a?" + query, status=400).json()["detail"]
        expect(detail.startswith(query.split("&")[0].split("=")[0]), "not named", query, detail)
    server.stop()


if __name__ == "__main__":
    main()
