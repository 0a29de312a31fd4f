#!/usr/bin/env python3
"""A stopped cluster of each release starts whole, and has format 4 without `cluster upgrade`."""

import os
import re

from harness.cluster import Member
from harness.read_only import Reader, state_of
from harness.released import each_recording
from harness.weir_test import expect, expect_equal, main, test, wait_until
from recorded_members import printed, started, unpacked

NEWEST_FORMAT = 4
OLDER_FORMATS = {"6bf7308": 1, "b3eeece": 1, "3ccab51": 2, "c074c96": 3, "a123281b": 3}
UNLISTED = ("/ready", "/blobs/", "/.links/")  # events.json lacks these namespaces
SECONDS = 60


def listed(events: list[dict]) -> list[dict]:
    return [event for event in events if not event["namespace"].startswith(UNLISTED)]


def logged_raises(node: Member) -> list[tuple[int, int]]:
    """Those since the node's last start."""
    found = re.findall(
        r"raised the cluster's format from (\d+) to (\d+)", node.process.stderr.text()
    )
    return [(int(before), int(after)) for before, after in found]


def use_newest_features(node: Member, name: str) -> None:
    timeout = ("--timeout", f"{SECONDS}s")
    for options in ("--expect", "none"), ("--delay", "1ms"):
        node.weir("produce", "-n", name, "-d", "x", *options, *timeout, seconds=SECONDS + 10)
    node.produce(name, "x", options=("--ttl", "1h"))
    wait_until(lambda: len(node.events("-n", name)) == 3, f"the timer of {name} fires", SECONDS)
    numbers = [event["number"] for event in node.events("-n", name) if "number" in event]
    expect_equal(numbers, [1], f"the numbers of {name}")


@each_recording
def a_stopped_cluster_reads_whole_and_has_format_4(folder: str, version: str) -> None:
    raises = [(OLDER_FORMATS[version], NEWEST_FORMAT)] if version in OLDER_FORMATS else []
    with unpacked(folder, version) as old, started(folder, old) as cluster:
        for number, node in cluster.nodes.items():
            expect_equal(listed(node.events("-n", "**")), printed(old), f"events of node {number}")
            expect_equal(node.cluster_status()["format"], NEWEST_FORMAT, "the format")
        for number, node in cluster.nodes.items():
            use_newest_features(node, f"/newest/{number}")
        for node in cluster.nodes.values():
            node.stop()
            expect_equal(logged_raises(node), raises, "the log of the first start")
        cluster.start()
        cluster.wait_equal()
        cluster.check_same_events()
        for node in cluster.nodes.values():
            expect_equal(logged_raises(node), [], "the log of the second start")
        said = cluster[1].weir("cluster", "upgrade", "--yes").stdout
        expect("now has format 5" in said, "the upgrade did nothing", said)
        cluster.wait_equal()
        cluster.check_same_events()


@each_recording
def a_read_only_node_serves_a_killed_member_and_writes_nothing(folder: str, version: str) -> None:
    with unpacked(folder, version) as old:
        reader = Reader(folder, start=False)
        os.rename(old / "node3", reader.data)
        before = state_of(reader.data)
        expect_equal(listed(reader.start().events("-n", "**")), printed(old), "events")
        reader.stop()
        expect_equal(state_of(reader.data), before, "the directory")
        expect_equal(logged_raises(reader), [], "the log")


@test
def the_first_release_keeps_its_former_members_and_its_subscriptions(folder: str) -> None:
    """s1 and s2 have done 100 of their 300 events, but s2 was reset afterwards."""
    with unpacked(folder, "6bf7308") as old, started(folder, old) as cluster:
        for node in cluster.nodes.values():
            members = node.cluster_status()["members"]
            active = {member["actor"]: member["state"] == "active" for member in members}
            expect_equal(active, {1: True, 2: True, 3: True, 4: False, 5: False}, "members")
            expect_equal(node.alarms(), [], "alarms")
        for name, first in ("s1", 101), ("s2", 1):
            take = ("consume", "--subscription", name, "--no-create", "--stop-when-empty")
            left = cluster[3].weir(*take, "-o", "raw").lines
            expect_equal(left, [str(n) for n in range(first, 301)], f"the events left for {name}")


if __name__ == "__main__":
    main()
