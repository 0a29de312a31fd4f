#!/usr/bin/env python3
"""Removals, resets and keys that older nodes stored still hold, as do their cursors for HTTP.

In changes.tar.xz, each namespace under /top has lost events in another way, and has one event left.
Both subscriptions had done the three events of /jobs. Then one was deleted, and the other was reset
and did the first event again.
"""

import json
import os
import pathlib
import time

from harness.cluster import Cluster
from harness.http_requests import ask
from harness.released import each_recording, extract
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import Server, expect, expect_equal, main, test

NOT_FOUND, GONE = 5, 12


def each_version(check):
    return each_recording(check, ("3ccab51", "c074c96"))


def unpack(folder: str, version: str) -> dict:
    """Leaves the node's directory in the folder, and returns the recording's notes."""
    return json.loads(pathlib.Path(extract(version, folder, "changes"), "notes.json").read_bytes())


@each_version
def a_reader_is_told_of_each_kind_of_removal(folder: str, version: str) -> None:
    cursor = unpack(folder, version)["before_removals"]
    server = Server(folder)
    for name in "policy", "ttl", "id", "numbered":
        read = ("consume", "-n", f"/top/{name}", "--from", cursor, "-o", "raw")
        server.weir(*read, "--on-gone", "fail", status=GONE)
        expect_equal(server.weir(*read).lines, ["kept"], f"the events of {name}")
    server.produce("/top/numbered", "next", options=("--expect", "2"))


@each_version
def an_http_cursor_continues(folder: str, version: str) -> None:
    """Its page followed a removal, but the cursors of 0.3.0 do not say so."""
    cursor = unpack(folder, version)["after_first_page"]
    target = f"/events?namespace=/a/*&from={cursor}&on-gone=continue"
    page = ask(Server(folder), "GET", target, None, {"Accept": "application/json"}).json()
    expect_equal([event["data"] for event in page["events"]], ["2"], "the second page")
    expect_equal("gone" in page, version == "3ccab51", "whether the removal is told")


@each_version
def a_reset_and_a_deletion_of_a_subscription_hold(folder: str, version: str) -> None:
    unpack(folder, version)
    server = Server(folder)
    take = ("consume", "--subscription", "reset", "--no-create", "--stop-when-empty", "-o", "raw")
    expect_equal(server.weir(*take).lines, ["2", "3"], "the events that were left")
    server.weir("subscriptions", "show", "deleted", status=NOT_FOUND)


@each_version
def a_key_is_remembered(folder: str, version: str) -> None:
    """Keys expire, so the clock is set to a minute after the recording."""
    made_seconds = unpack(folder, version)["made_seconds"]
    env = adjustable_env(folder)
    set_clock_offset(env, made_seconds + 60 - int(time.time()))
    server = Server(folder, env=env)
    [stored] = server.events("-n", "/account")
    [line] = server.produce("/account", "1", options=("--expect", "0", "--key", "k", "-o", "json"))
    answer = json.loads(line)
    expect(answer["repeated"] and answer["id"] == stored["id"], "not a repeat", answer)


@test
def events_that_were_stored_again_without_their_first_time_are_read(folder: str) -> None:
    """Node 2 stored two events of the retired node 3 again, after a removal by time at node 1."""
    old = pathlib.Path(extract("3ccab51", os.path.join(folder, "old"), "stored_again"))
    printed = [json.loads(line) for line in (old / "events.json").read_bytes().splitlines()]
    with Cluster(folder, 2, "--start-wait=500ms", start=False) as cluster:
        for number, node in cluster.nodes.items():
            os.rename(old / f"node{number}", node.data)
        cluster.start()
        cluster.wait_equal()
        expect_equal(cluster.check_same_events(), printed, "events")
        expect_equal([e["data"] for e in cluster[1].events("-n", "/a")], ["older", "newer"])


if __name__ == "__main__":
    main()
