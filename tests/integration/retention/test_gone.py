#!/usr/bin/env python3
"""No reader passes removed events in silence: cursors, numbers, HTTP and durable subscriptions."""

import json
import os
import shutil

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

GONE = 12  # the exit status
UNREACHED = 9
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


def pages_of(server, query):
    """Returns the data of all events, read in pages of two."""
    data, start = [], "beginning"
    while len(lines := lines_of(server, f"/events?{query}limit=2&from={start}")) > 1:
        data += [line["data"] for line in lines[:-1]]
        start = lines[-1]["cursor"]
    expect_equal(lines[0].get("mark"), "end", f"last page of {query}")
    return data


@test
def pages_from_the_beginning_pass_an_earlier_rm(folder):
    with Cluster(folder, 2) as cluster:
        cluster[2].produce("/pg/a", *"0123456789")
        cluster.wait_equal()
        remove(cluster[1], "--namespace", "/pg/a")
        cluster[1].produce("/pg/a", *"abcdef")
        for query in ("", "namespace=/pg/a&", "namespace=/pg/*&"):
            expect_equal(pages_of(cluster[1], query), list("abcdef"))


@test
def pages_from_the_index_pass_an_earlier_removal_of_a_policy(folder):
    with Cluster(folder, 2) as cluster:
        node = cluster[1]
        cluster[2].produce_lines("/other", map(str, range(5000)))  # so that the index is used
        cluster.wait_equal()
        node.produce("/pg/a", *"0123")
        node.produce("/pg/a", *"abcdef")
        node.weir("retention", "set", "/pg/*", "--events", "6", "--yes")
        wait_until(lambda: len(node.events("-n", "/pg/a")) == 6, "the removal")
        wait_until(lambda: node.status()["index_behind"] == 0, "the index to follow")
        for query in ("namespace=/pg/a&", "namespace=/pg/*&"):
            expect_equal(pages_of(node, query), list("abcdef"))
        paging = (*CONSUME, "-n", "/pg/*", "-l", "2", "--cursor-file", f"{folder}/cursor")
        for page in ("ab", "cd", "ef"):
            expect_equal(data_of(node.weir(*paging, "--on-gone", "fail")), list(page))


@test
def a_reader_is_not_told_of_an_rm_that_takes_nothing_unread(folder):
    server = Server(folder)
    server.produce("/v/1", "read")
    cursor = lines_of(server, "/events")[-1]["cursor"]
    server.produce("/v/2", "unread")
    for name in ("/v/typo", "/v/1", "/v/1"):
        remove(server, "--now", "--namespace", name)
        lines = lines_of(server, f"/events?namespace=/v/*&from={cursor}")
        expect_equal(lines[0].get("data"), "unread", f"first line after rm {name}")
    server.restart()
    remove(server, "--namespace", "/v/2")
    ask(server, "GET", f"/events?namespace=/v/*&from={cursor}", status=410)


@test
def the_error_has_a_cursor_that_skips_only_removed_events(folder):
    server = Server(folder)
    cursor = lines_of(server, "/events")[-1]["cursor"]
    remove(server, server.produce("/a", *"123")[1])
    error = ask(server, "GET", f"/events/a?from={cursor}", status=410).json()
    expect_equal("`cursor`, as `from`, skips only" in error["detail"], True, error["detail"])
    # Removals are accounted for one filter, and -n is a pattern like ?namespace.
    skip = ask(server, "GET", f"/events?namespace=/a&from={cursor}", status=410).json()["cursor"]
    start = ("-n", "/a", "--from", skip)
    resumed = server.weir("consume", *start, "--on-gone", "fail", "-o", "raw")
    expect_equal(resumed.stdout, "1\n3\n", "the command line continues there too")
    rest = lines_of(server, f"/events/a?from={error['cursor']}")
    expect_equal([line.get("data") for line in rest], ["1", "3", None], "events after the notice")
    server.produce("/a", "new")
    server.weir("retention", "set", "/a*", "--events", "1", "--yes")
    wait_until(lambda: len(server.events("-n", "/a")) == 1, "the removal")
    resume = ask(server, "GET", f"/events/a?from={cursor}", status=410).json()["cursor"]
    expect_equal(lines_of(server, f"/events/a?from={resume}")[0]["data"], "new")


@test
def the_error_is_certain_after_the_very_first_event_is_removed_by_its_id(folder):
    server = Server(folder)
    cursor = lines_of(server, "/events")[-1]["cursor"]
    [first] = server.produce("/a/1", "removed")
    expect_equal(int(first[:-5]), 1, "the counter")
    server.weir("rm", "--yes", first)
    error = ask(server, "GET", f"/events/a/1?from={cursor}", status=410).json()
    expect("maybe" not in error and "may be" not in error["detail"], "it is uncertain", error)


@test
def an_uncertain_error_says_why_the_node_cannot_tell(folder):
    server = Server(folder)
    cursor = lines_of(server, "/events")[-1]["cursor"]
    server.produce("/a/1", "old", "new")
    server.weir("retention", "set", "/a/*", "--events", "1", "--yes")
    wait_until(lambda: len(server.events("-n", "/a/1")) == 1, "the removal")
    error = ask(server, "GET", f"/events/a/2?from={cursor}", status=410).json()
    expect_equal((error["maybe"], "no exact record" in error["detail"]), (True, True), str(error))
    cause = ". Likely cause: a policy or expiry, which records only a pattern; read sooner"
    expect(cause in error["detail"], "the error has no cause", error)
    told = server.weir("consume", "-n", "/a/2", "--from", "@")
    expect("may be gone" + cause in told.stderr, "the notice has no cause", told)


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


@test
def a_page_at_a_node_that_lacks_a_removal_keeps_it_accounted_for(folder):
    with Cluster(folder, 2) as cluster:
        cluster[1].produce("/a", "1", "2", "3")
        cluster.wait_equal()
        cluster.proxy.part([1], [2])
        removed = cluster[1].produce("/a", "removed")[0]
        cluster[1].weir("rm", "--yes", removed, status=UNREACHED)
        target = "/events/a?limit=1"
        for number, data in ((1, "1"), (2, "2"), (1, "3")):
            event, end = lines_of(cluster[number], target)
            expect_equal(event["data"], data)
            target = f"/events/a?limit=1&from={end['cursor']}"


if __name__ == "__main__":
    main()
