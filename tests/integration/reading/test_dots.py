#!/usr/bin/env python3
"""In a new cluster, every read has the names with leading dots, wherever it starts."""

import json
import os

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.http_subscriptions import create, data_of, take
from harness.weir_test import Server, expect_equal, main, test

USERS = "/users/**"
JSON = {"Accept": "application/json"}


def read(node: Server, *options: str) -> list[str]:
    return data_of(node.events("-n", USERS, *options))


def get(node: Server, target: str) -> dict:
    return ask(node, "GET", target, headers=JSON).json()


def names(rows: list[dict]) -> list[str]:
    return [row["namespace"] for row in rows]


@test
def reads_listings_and_subscriptions_match_leading_dots(folder: str) -> None:
    node = Server(folder)
    [first] = node.produce("/users/al", "al")
    node.produce("/users/.bob", "bob")
    node.produce("/users/.eve", "later", options=("--delay", "1h"))
    both = ["al", "bob"]
    expect_equal(read(node), both, "consume")
    expect_equal(read(node, "--latest"), both, "the latest events")
    expect_equal(read(node, "--from", first), both, "a read from an id")
    expect_equal(node.weir("last", "-n", USERS, "-o", "raw").lines, both, "last")
    expect_equal(data_of(get(node, f"/events?namespace={USERS}")["events"]), both, "HTTP")

    listed = node.weir("namespaces", USERS, "-o", "json").json_lines()
    expect_equal(names(listed), ["/users/.bob", "/users/al"], "namespaces")
    rows = get(node, f"/namespaces?namespace={USERS}")["namespaces"]
    expect_equal(names(rows), names(listed), "namespaces over HTTP")
    timers = node.weir("timers", "list", "-n", USERS, "-o", "json").json_lines()
    expect_equal(names(timers), ["/users/.eve"], "timers")
    expect_equal(names(get(node, f"/timers?namespace={USERS}")["timers"]), names(timers), "HTTP's")

    node.weir("subscriptions", "create", "created", "-n", USERS)
    for name in "created", "attached":
        work = ("consume", "--subscription", name, "-n", USERS, "--stop-when-empty", "-o", "raw")
        expect_equal(node.weir(*work).lines, both, f"the subscription {name}")
    create(node, "s", namespace=USERS)
    expect_equal(data_of(take(node, "limit=2")), both, "a subscription over HTTP")


@test
def a_read_from_any_cursor_matches_leading_dots(folder: str) -> None:
    node = Server(folder)
    [removed] = node.produce("/old", "x")
    node.weir("subscriptions", "create", "other", "-n", "/old")
    early = get(node, "/events?namespace=/none")["cursor"]
    node.weir("rm", removed, "--yes")
    file = os.path.join(folder, "cursor")
    node.events("--cursor-file", file)
    with open(file, encoding="ascii") as text:
        of_file = text.read().strip()
    cursors = {
        "none": "@",
        "bare": f"@{removed}",
        "status": node.status()["cursor"],
        "HTTP's status": get(node, "/status")["cursor"],
        "produce": post(node, "/events/other", "x").json()["cursor"],
        "subscription": get(node, "/subscriptions/other")["cursor"],
        "read of a name": early,
        "read of everything": get(node, "/events?limit=1")["cursor"],
        "read of the pattern": get(node, f"/events?namespace={USERS}")["cursor"],
        "cursor file": of_file,
    }
    node.produce("/users/.bob", "bob")
    for number, (source, cursor) in enumerate(cursors.items()):
        expect_equal(read(node, "--from", cursor), ["bob"], f"consume from the cursor of {source}")
        events = get(node, f"/events?namespace={USERS}&from={cursor}")["events"]
        expect_equal(data_of(events), ["bob"], f"HTTP from the cursor of {source}")
        row = create(node, f"s{number}", namespace=USERS, **{"from": cursor})
        expect_equal(get(node, f"/subscriptions/{row['name']}")["lag_events"], 1, source)


@test
def only_everything_and_a_written_dot_match_the_folder_of_links(folder: str) -> None:
    node = Server(folder)
    node.produce("/.links/x", "link")
    node.produce("/.other/x", "other")
    expected = {"**": ["link", "other"], "/**": ["other"], "/.links/*": ["link"]}
    for pattern, texts in expected.items():
        expect_equal(data_of(node.events("-n", pattern)), texts, pattern)
        expect_equal(data_of(get(node, f"/events?namespace={pattern}")["events"]), texts, pattern)


@test
def a_tail_that_connects_before_the_cluster_is_founded_matches_leading_dots(folder: str) -> None:
    with Cluster(folder, 2, start=False) as cluster:
        tail = cluster[1].start().weir_start("consume", "-n", USERS, "--tail", "-o", "json")
        cluster[2].start()
        cluster.wait_ready()
        cluster[1].produce("/users/.bob", "bob")
        cluster[1].produce("/users/al", "al")
        tail.stdout.wait_line("/users/al")
        expect_equal(data_of(map(json.loads, tail.stdout.lines())), ["bob", "al"], "the tail")


if __name__ == "__main__":
    main()
