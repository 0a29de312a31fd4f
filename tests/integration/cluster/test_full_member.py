#!/usr/bin/env python3
"""Clients of a follower whose disk is full get a right answer, or are told about the disk."""

import contextlib

from harness.cluster import Cluster
from harness.metrics import wait_for
from harness.redis_cluster import add_when_possible, leader_and_followers
from harness.resp_client import Resp
from harness.weir_test import expect, expect_equal, main, run_weir, test, wait_until

FULL = {"WEIR_DISK_RESERVE_MB": str(1 << 30)}  # more than any disk has
NOT_REACHED = 9


@contextlib.contextmanager
def leader_and_full_follower(folder):
    with Cluster(folder, 3) as cluster:
        leader, full, _ = leader_and_followers(cluster)
        leader.produce("/a", "old")
        cluster.wait_equal()
        full.env = FULL
        full.restart()
        wait_until(lambda: full.cluster_status()["leader"], "the full node follows", 60)
        yield leader, full


def hosts(*nodes):
    return ",".join(f"127.0.0.1:{node.port}" for node in nodes)


def call(node, *words):
    def reply():
        with Resp(node.port) as client:
            value = client.call(*words)
        return None if str(value).startswith("TRYAGAIN ") else [value]

    return wait_until(reply, f"an answer to {words}", 60)[0]


@test
def the_first_xreadgroup_does_not_miss_an_entry(folder):
    with leader_and_full_follower(folder) as (leader, full):
        third = leader.cluster[6 - leader.number - full.number]
        for key in map(str, range(8)):
            add_when_possible(leader, key)
            expect_equal(call(leader, "XGROUP", "CREATE", key, "g", 0), "OK")
            wait_until(lambda: call(third, "XLEN", key), "the third node has the entry", 60)
            with Resp(full.port) as client:
                reply = client.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">")
            expect(isinstance(reply, list) or str(reply).startswith("TRYAGAIN "), key, reply)


@test
def rm_says_that_it_takes_more_events_than_it_has_counted(folder):
    with leader_and_full_follower(folder) as (leader, full):
        leader.produce("/a", "new")
        command = ("rm", "--namespace", "/a", "--dry-run", "--output", "json")
        expect_equal(leader.weir(*command).json_lines()[0]["at_least"], False)
        wait_until(lambda: full.weir(*command).json_lines()[0]["at_least"], "an open count")


@test
def a_tail_names_the_disk_and_goes_on_when_there_is_space(folder):
    with leader_and_full_follower(folder) as (leader, full):
        for order in ("arrival", "stable"):
            tail = full.weir_start("consume", "-n", "/a", "--tail", "--order", order)
            with contextlib.closing(tail):
                leader.produce("/a", "new")
                tail.stderr.wait_line("disk is full", 60)
        with contextlib.closing(full.weir_start("consume", "-n", "/a", "--tail")) as tail:
            tail.stdout.wait_line("old", 60)
            tail.stderr.wait_line("disk is full", 60)
            with Resp(full.port) as client:
                reply = client.call("XREAD", "BLOCK", 0, "STREAMS", "/first", "$")
            expect(reply.startswith("TRYAGAIN ") and "disk is full" in reply, "XREAD", reply)
            expect_equal(len(full.events("-n", "/a")), 1, "events of a read that ends")
            full.env = {}
            full.restart()
            tail.stdout.wait_line("new", 60)


@test
def clients_move_to_their_next_address(folder):
    with leader_and_full_follower(folder) as (leader, full):
        both = ("-H", hosts(full, leader))
        run_weir(*both, "produce", "-n", "/a", "-d", "single")
        run_weir(*both, "produce", "-n", "/a", "--lines", "-", stdin="1\n2\n")
        expect_equal(len(leader.events("-n", "/a")), 4, "stored events")
        for _ in range(4):  # a consumer begins with any of its addresses
            result = run_weir(*both, "consume", "-n", "/a", "-t", "-l", "4", "--output=json")
            expect_equal(len(result.json_lines()), 4, "events of the tail")
        result = run_weir("-H", hosts(full, full), "produce", "-n", "/a", "-d", "x", status=1)
        expect("disk is full" in result.stderr, "the cause", result)


@test
def status_and_commands_name_the_disk(folder):
    with leader_and_full_follower(folder) as (leader, full):
        wait_for(full, {'weir_unavailable{service="linearizable_read"}': 1})
        wait_until(lambda: "linearizable_read" in full.cluster_status()["unavailable"], "status")
        expect_equal(call(leader, "XGROUP", "CREATE", "/first", "g", 0), "OK")
        wait_until(lambda: "disk is full" in full.weir("subscriptions", "list").stderr, "a warning")
        expect_equal(leader.weir("subscriptions", "list").stderr, "", "a healthy node's warning")
        result = leader.weir("rm", "-n", "/a", "--yes", status=NOT_REACHED)
        expect("disk is full" in result.stderr, "the cause", result)


@test
def a_change_of_a_policy_reaches_a_full_member_or_names_it(folder):
    with leader_and_full_follower(folder) as (leader, full):
        for age in ("1h", "365d"):
            leader.weir("retention", "set", "/a", "--age", age, "--yes")
        expect("365d" in full.weir("retention", "list").stdout, "the full member's policy")
        full.stop()
        for age, status in (("365d", 0), ("30d", 0), ("60d", NOT_REACHED)):
            leader.weir("retention", "set", "/a", "--age", age, "--yes", status=status)
        result = leader.weir("retention", "delete", "/a", status=NOT_REACHED)
        expect(f"actor {full.number} was not reached" in result.stderr, "the member", result)
        leader.weir("retention", "set", "/a", "--age", "1h", "--yes")


if __name__ == "__main__":
    main()
