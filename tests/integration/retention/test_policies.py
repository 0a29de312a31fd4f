#!/usr/bin/env python3
"""`weir retention` sets policies that every member enforces, also after a crash."""

from harness.cluster import Cluster
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until


def data(server, name):
    return [event["data"] for event in server.events("-n", name)]


def numbers(first, end):
    return [str(number) for number in range(first, end)]


@test
def each_limit_keeps_the_newest_events_also_after_a_crash(folder):
    server = Server(folder)
    for name in ("/counted", "/last/1", "/last/2", "/old", "/free"):
        server.produce_lines(name, numbers(0, 100))
    answer = server.weir("retention", "set", "/counted", "--events", "10", "--dry-run")
    expect("90 events" in answer.stdout, "the dry run counts 90 events", answer)
    server.weir("retention", "set", "/counted", "--events", "10", "--yes")
    server.weir("retention", "set", "/last/*", "--last", "1", "--yes")
    server.weir("retention", "set", "/old", "--age", "1s", "--yes")
    wait_until(lambda: data(server, "/old") == [], "the old events to expire")
    expect_equal(data(server, "/counted"), numbers(90, 100))
    expect_equal(data(server, "/last/*"), ["99", "99"])
    server.kill()
    server.start()
    server.produce("/last/1", "new")
    wait_until(lambda: data(server, "/last/*") == ["99", "new"], "the policy to go on")
    expect_equal(data(server, "/free"), numbers(0, 100))


@test
def members_tell_their_clocks_and_expire_events(folder):
    with Cluster(folder, 2) as cluster:
        cluster[1].weir("retention", "set", "/old", "--age", "1s", "--yes")
        expect("/old" in cluster[2].weir("retention", "list").stdout, "the policy is listed")
        cluster[2].produce("/old", "x")
        wait_until(lambda: data(cluster[2], "/old") == [], "the event to expire")


if __name__ == "__main__":
    main()
