#!/usr/bin/env python3
"""No reader passes removed events in silence: cursors, numbers, HTTP and durable subscriptions."""

import json
import os
import shutil

from cluster import Cluster
from http_requests import ask, post
from weir_test import Server, expect, expect_equal, main, test

GONE = 12  # the exit status
CONSUME = ("consume", "--output", "json")


def remove(server, *arguments):
    server.weir("rm", "--yes", *arguments)


def data_of(result):
    return [event["data"] for event in result.json_lines()]


def lines_of(server, target):
    return [json.loads(line) for line in ask(server, "GET", target).body.splitlines()]


@test
def a_cursor_is_told_before_and_after_a_restart(folder):
    server = Server(folder)
    server.produce("/a", "seen")
    cursor = lines_of(server, "/events")[-1]["cursor"]
    place = server.status()["cursor"]
    server.produce("/b", "kept")
    server.produce("/a", "removed")
    remove(server, "--namespace", "/a")
    server.produce("/a", "new")
    for _ in range(2):
        read = server.weir(*CONSUME, "--from", place)
        expect_equal(data_of(read), ["kept", "new"])
        expect("events of /a" in read.stderr, "no notice", read)
        server.weir(*CONSUME, "--from", place, "--on-gone", "fail", status=GONE)
        server.weir(*CONSUME, "--from", place, "--on-gone", "fail", "-n", "/b")
        resume = ask(server, "GET", f"/events/a?from={cursor}", status=410).json()["cursor"]
        expect_equal(lines_of(server, f"/events/a?from={resume}")[0]["data"], "new")
        server.restart()


@test
def reading_backwards_tells_the_missing_numbers(folder):
    server = Server(folder)
    ids = server.produce("/n", *"123456", options=("--expect", "none"))
    for number in (1, 3, 4):
        remove(server, ids[number - 1].split()[0])
    lines = lines_of(server, "/events/n?backwards&on-gone=continue")[:-1]
    told = [line.get("number") or (line["first_number"], line["last_number"]) for line in lines]
    expect_equal(told, [6, 5, (3, 4), 2, (1, 1)])
    accept = {"Accept": "application/json"}
    document = ask(server, "GET", "/events/n?backwards&on-gone=continue", headers=accept).json()
    expect_equal(document["gone"], {"names": "/n", "first_number": 1, "last_number": 4})
    expect_equal(len(lines_of(server, "/events/n?backwards&limit=2")), 3, "lines before the gap")
    ask(server, "GET", "/events/n?backwards&from-number=4", status=410)
    ask(server, "GET", "/events/n?from-number=3", status=410)
    lines = lines_of(server, "/events/n?from-number=3&on-gone=continue")
    expect_equal([line.get("number") or line["mark"] for line in lines], ["gone", 5, 6, "end"])


@test
def a_swept_number_is_told_after_the_index_is_rebuilt(folder):
    server = Server(folder)
    for _ in range(3):
        post(server, "/events/n?expect=any", b"x")
    remove(server, "--now", server.events("-n", "/n")[1]["id"])
    server.stop()
    shutil.rmtree(os.path.join(server.data, "index"))
    server.start()
    lines = lines_of(server, "/events/n?from-number=2&on-gone=continue")
    expect_equal([line.get("number") or line["mark"] for line in lines], ["gone", 3, "end"])


@test
def consumers_of_a_subscription_are_told_at_every_node(folder):
    with Cluster(folder, 2) as cluster:
        for name in ("told", "fails"):
            cluster[1].weir("subscriptions", "create", name, "--from", "beginning")
        for number in (1, 2):  # one of them forwards to the coordinator
            node = cluster[number]
            node.produce("/a", "removed")
            node.produce("/b", "kept")
            remove(node, "--namespace", "/a")
            cluster.wait_equal()
            shown = node.weir("subscriptions", "show", "told", "--output", "json").json_lines()[0]
            expect_equal(shown["gone"]["names"], "/a")
            read = node.weir(*CONSUME, "--subscription", "told", "-l", "1")
            expect_equal(data_of(read), ["kept"])
            expect("events of /a" in read.stderr, "no notice", read)
            failing = (*CONSUME, "--subscription", "fails", "-l", "1", "--on-gone", "fail")
            node.weir(*failing, status=GONE)
            expect_equal(data_of(node.weir(*failing)), ["kept"])


if __name__ == "__main__":
    main()
