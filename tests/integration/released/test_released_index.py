#!/usr/bin/env python3
"""One data directory goes back and forth between the last release and this version."""

import json
import re

from harness.released import Programs
from harness.weir_test import SERVER, Server, expect_equal, main, slow_test, wait_until

PART_EVENTS = 1 << 19  # after so many, the index has written a part


def produce_part(node: Server) -> None:
    node.produce_lines("/bulk", ["x"] * PART_EVENTS)
    wait_until(lambda: node.status()["index_behind"] == 0, "the index catches up", 60)


def visit(node: Server, program: str, ids: list[str]) -> list[str]:
    """Restarts the node with that program, checks a rare name, and returns why it rebuilt."""
    node.stop(30)
    node.program = program
    node.start()
    expect_equal([event["id"] for event in node.events("-n", "/rare")], ids, "after the start")
    wait_until(lambda: node.status()["index_behind"] == 0, "the index catches up", 60)
    expect_equal([event["id"] for event in node.events("-n", "/rare")], ids, "by the index")
    return re.findall(r"the index is being rebuilt: (.*)", node.process.stderr.text())


@slow_test
def only_going_back_from_wide_places_rebuilds_the_index(folder: str) -> None:
    old = Programs().server
    node = Server(folder, start=False)
    node.program = old
    ids = node.start().produce("/rare", "first")
    produce_part(node)
    expect_equal(visit(node, SERVER, ids), [], "the upgrade")
    expect_equal(visit(node, old, ids), [], "going back at once")
    expect_equal(visit(node, SERVER, ids), [], "the second upgrade")
    for _ in range(4):  # the counters jump after a crash, and the thin windows share a place
        ids += node.produce("/rare", "later")
        node.kill()
        node.start()
    produce_part(node)
    expect_equal(visit(node, SERVER, ids), [], "a restart")
    expect_equal(visit(node, old, ids), ["unknown format or protocol version"], "going back")
    expect_equal(visit(node, SERVER, ids), [], "the third upgrade")
    node.stop(30)


def produce_of_users(node: Server) -> list[str]:
    """Produces a part's events with 1,000 users, and returns the ids of user 7."""
    lines = [json.dumps({"data": "x", "attributes": {"user": str(i)}}) + "\n" for i in range(1000)]
    text = "".join(lines) * (PART_EVENTS // 1000 + 1)
    ids: list[str] = node.weir("produce", "-n", "/a", "--json", "-", stdin=text, seconds=60).lines
    return ids[7::1000]


@slow_test
def reads_by_attribute_get_the_events_of_both_versions(folder: str) -> None:
    old = Programs().server
    node = Server(folder, start=False)
    ids: list[str] = []
    # A part of this version would have wide places, and the last release would empty the index.
    for program, produces in ((old, True), (SERVER, False), (old, True), (SERVER, True)):
        node.program = program
        node.start()
        expect_equal([event["id"] for event in node.events("--attr", "user=7")], ids, "at once")
        ids += produce_of_users(node) if produces else []
        wait_until(lambda: node.status()["index_behind"] == 0, "the index catches up", 60)
        expect_equal([event["id"] for event in node.events("--attr", "user=7")], ids, "later")
        expect_equal(re.findall(r"being rebuilt.*", node.process.stderr.text()), [], "rebuilds")
        node.stop(30)


if __name__ == "__main__":
    main()
