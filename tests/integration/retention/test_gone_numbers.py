#!/usr/bin/env python3
"""A read by number is told exactly when a number in its range is missing."""

import json
import os
import shutil

from harness.http_requests import ask, post
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

GONE = 12  # the exit status
JSON = ("--output", "json")


def append(server, name, count, query=""):
    """Returns the ids of the new numbered events."""
    target = f"/events{name}?expect=any{query}"
    return [post(server, target, b"x").json()["id"] for _ in range(count)]


def remove(server, *arguments):
    server.weir("rm", "--yes", "--now", *arguments)


def lines_of(server, target):
    return [json.loads(line) for line in ask(server, "GET", target).body.splitlines()]


def read(server, target):
    """Returns the numbers, and a pair for each notice."""
    return [
        (line["first_number"], line["last_number"]) if "mark" in line else line["number"]
        for line in lines_of(server, target)[:-1]
    ]


def refusal(server, target, skips_events=False):
    """`skips_events`: a start after the gap would skip events, so the error must not advise it."""
    problem = ask(server, "GET", target, status=410).json()
    number = problem["first_remaining_number"]
    detail = problem["detail"]
    expect("use on-gone=continue" in detail, "no remedy", problem)
    expect_equal(f"start at number {number}" in detail, not skips_events, detail)
    expect_equal("earlier numbers remain" in detail, skips_events, detail)
    expect_equal(f"first number after the gap is {number}" in detail, skips_events, detail)
    return problem["first_number"], problem["last_number"], number


def each_life(server):
    """Yields as the node is, after a restart, and after its index was rebuilt."""
    yield
    server.restart()
    yield
    server.stop()
    shutil.rmtree(os.path.join(server.data, "index"))
    server.start()
    yield


def wait_gone(server, event_id):
    wait_until(lambda: server.weir("get", event_id, status=None).status != 0, "the removal")


@test
def other_removals_do_not_concern_a_read_by_number(folder):
    server = Server(folder)
    append(server, "/acc/0", 1)
    server.weir("retention", "set", "/acc/**", "--events", "3", "--yes")
    first = append(server, "/acc/0", 1)[0]
    append(server, "/acc/1", 3)
    wait_gone(server, first)
    server.weir("retention", "delete", "/acc/**")
    for name in ("/acc/lock", "/acc/1"):  # a plain event has no number, also in the same namespace
        wait_gone(server, post(server, f"/events{name}?ttl=1ms", b"x").json()["id"])
    for _ in each_life(server):
        expect_equal(read(server, "/events/acc/1?from-number=1"), [1, 2, 3])
        expect_equal(read(server, "/events/acc/1?from-number=1&on-gone=continue"), [1, 2, 3])
        expect_equal(read(server, "/events/acc/1?from-number=2&order=stable"), [2, 3])
        expect_equal(read(server, "/events/acc/1?from-number=1&latest"), [3])
        expect_equal(read(server, "/events/acc/new?from-number=1"), [])
        cursor = lines_of(server, "/events/acc/1?from-number=1&limit=1")[-1]["cursor"]
        expect_equal(read(server, f"/events/acc/1?from-number=1&from={cursor}"), [2, 3])
        server.weir("consume", "-n", "/acc/1", "--from-number", "1", "--on-gone", "fail")
        expect_equal(refusal(server, "/events/acc/0?from-number=1"), (1, 2, 3))


@test
def only_gaps_inside_the_range_are_told(folder):
    server = Server(folder)
    ids = append(server, "/n", 9)
    for number in (3, 4, 6, 9):
        remove(server, ids[number - 1])
    for _ in each_life(server):
        expect_equal(read(server, "/events/n?from-number=1&limit=2"), [1, 2])
        expect_equal(read(server, f"/events/n?from-number=1&before={ids[2]}"), [1, 2])
        expect_equal(read(server, "/events/n?from-number=7&limit=2"), [7, 8])
        expect_equal(read(server, "/events/n?from-number=10"), [])
        expect_equal(refusal(server, "/events/n?from-number=1&limit=3", True), (3, 4, 5))
        expect_equal(refusal(server, f"/events/n?from-number=1&until={ids[2]}", True), (3, 4, 5))
        expect_equal(refusal(server, "/events/n?from-number=4"), (4, 4, 5))
        expect_equal(refusal(server, "/events/n?from-number=5&follow", True), (6, 6, 7))
        expect_equal(refusal(server, "/events/n?from-number=7", True), (9, 9, 10))
        going_on = "/events/n?on-gone=continue&from-number="
        expect_equal(read(server, going_on + "1"), [(3, 9), 1, 2, 5, 7, 8])
        expect_equal(read(server, going_on + "1&limit=2"), [1, 2])
        expect_equal(read(server, going_on + "5&limit=2"), [(6, 6), 5, 7])
        expect_equal(read(server, going_on + "9"), [(9, 9)])
    consume = ("consume", "-n", "/n", "--from-number", "4", "--limit", "1")
    told = server.weir(*consume)
    expect("the event of /n with number 4 is gone" in told.stderr, "no notice", told)
    failed = server.weir(*consume, "--on-gone", "fail", status=GONE)
    expect("use --on-gone continue or start at number 5" in failed.stderr, "no remedy", failed)
    for first, gap, words in ((4, (3, 4), "numbers 3 to 4 are"), (6, (6, 6), "number 6 is")):
        problem = ask(server, "GET", f"/events/n?backwards&from-number={first}", status=410).json()
        expect_equal((problem["first_number"], problem["last_number"]), gap)
        expect(words in problem["detail"], "the gap is not named", problem)
        expect("first_remaining_number" not in problem, "a number in the wrong direction", problem)


@test
def a_gap_that_runs_past_the_end_of_a_read_is_certain(folder):
    server = Server(folder)
    server.weir("produce", "-n", "/acc/1", "--expect", "any", "--lines", "-", stdin="x\n" * 6)
    ids = [event["id"] for event in server.events("-n", "/acc/1")]
    append(server, "/acc/1", 1)
    remove(server, "-n", "/other")
    server.restart()  # a log with removals starts with the time, so its sweep leaves no stubs
    expect_equal(read(server, "/events/acc/1?from-number=7"), [7])  # the sweep needs the index too
    server.weir("retention", "set", "/acc/*", "--events", "1", "--yes")
    wait_gone(server, ids[-1])
    remove(server, "-n", "/other")  # waits for the sweep
    target = f"/events/acc/1?on-gone=continue&from-number=2&until={ids[2]}"
    for _ in each_life(server):
        notice = lines_of(server, target)[0]
        expect_equal((notice["first_number"], notice["last_number"]), (2, 6))
        expect("maybe" not in notice, "the notice is uncertain", notice)


@test
def a_page_that_resumes_from_a_cursor_is_told_of_the_gap_after_it(folder):
    server = Server(folder)
    ids = append(server, "/n", 4)
    remove(server, ids[2])
    for _ in each_life(server):
        cursor = lines_of(server, "/events/n?from-number=1&limit=1")[-1]["cursor"]
        page = lines_of(server, f"/events/n?from-number=1&limit=1&from={cursor}")
        expect_equal(page[0]["number"], 2)
        target = f"/events/n?from-number=1&limit=1&from={page[-1]['cursor']}"
        expect_equal(refusal(server, target), (3, 3, 4))
        cursor = lines_of(server, target + "&on-gone=continue")[-1]["cursor"]
        expect_equal(read(server, f"/events/n?from-number=1&from={cursor}"), [])


@test
def a_filtered_read_is_told_only_if_a_number_is_missing(folder):
    server = Server(folder)
    ids = append(server, "/n", 2, "&attr=k=a") + append(server, "/n", 2, "&attr=k=b")
    wait_gone(server, post(server, "/events/n?ttl=1ms", b"x").json()["id"])
    expect_equal(read(server, "/events/n?from-number=1&attr=k=b"), [3, 4])
    remove(server, ids[2])
    expect_equal(refusal(server, "/events/n?from-number=1&attr=k=b", True), (3, 3, 4))
    expect_equal(read(server, "/events/n?from-number=4&attr=k=b"), [4])


@test
def a_long_read_is_told_of_each_gap_once(folder):
    server = Server(folder)
    lines = ["x" * 4000] * 1000  # several steps of the store
    server.weir("produce", "-n", "/n", "--expect", "any", "--lines", "-", stdin="\n".join(lines))
    ids = [event["id"] for event in server.events("-n", "/n")]
    for number in (2, 500, 1000):
        server.weir("rm", "--yes", ids[number - 1])
    told = read(server, "/events/n?from-number=1&on-gone=continue")
    gaps = [item for item in told if isinstance(item, tuple)]
    expect_equal(gaps, [(2, 2), (500, 500), (1000, 1000)])
    expect_equal(len(told), 1000, "events and notices")
    expect(told.index((500, 500)) < told.index(501), "the notice is late")
    expect_equal(refusal(server, "/events/n?from-number=501", True), (1000, 1000, 1001))


@test
def a_durable_subscription_is_told_if_its_first_number_is_gone(folder):
    server = Server(folder)
    ids = append(server, "/n", 4)
    remove(server, ids[0])
    remove(server, ids[2])
    for life, _ in enumerate(each_life(server)):
        for number, left, is_told in ((1, [2, 4], True), (3, [4], True), (4, [4], False)):
            name = f"s{life}-{number}"
            server.weir("subscriptions", "create", name, "-n", "/n", "--from-number", str(number))
            got = server.weir("consume", "--subscription", name, "--stop-when-empty", *JSON)
            expect_equal([event["number"] for event in got.json_lines()], left)
            expect_equal("gone" in got.stderr, is_told, f"the notice for {name}")


if __name__ == "__main__":
    main()
