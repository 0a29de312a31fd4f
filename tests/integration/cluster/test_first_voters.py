#!/usr/bin/env python3
"""Three members choose their voters by themselves, and that costs plain events nothing."""

import os
import time

from harness.cluster import Cluster, Member, wait_for_one_cluster, wait_for_voters
from harness.weir_test import (
    SERVER,
    expect,
    expect_equal,
    main,
    run_weir,
    slow_test,
    test,
    wait_until,
)


def leader_and_others(nodes):
    wait_for_voters(*nodes)
    leader = wait_until(lambda: nodes[0].cluster_status()["leader"], "a leader", 30)
    return sorted(nodes, key=lambda node: node.cluster_status()["node"]["actor"] != leader)


def expect_key_and_timer_without_the_leader(nodes):
    leader, first, second = leader_and_others(nodes)
    leader.kill()
    key = ("--key", "k", "--timeout", "30s")
    expect_equal(first.produce("/k", "x", options=key), second.produce("/k", "x", options=key))
    second.produce("/later", "x", options=("--delay", "100ms", "--timeout", "30s"))
    wait_until(lambda: first.events("-n", "/later"), "the timer fires", 30)


def expect_stable(node):
    [produced] = node.produce("/stable", "x")
    stable = ("-n", "/stable", "--order", "stable")
    wait_until(lambda: produced in [e["id"] for e in node.events(*stable)], "stable order", 30)


@test
def the_first_key_and_timer_need_only_a_majority(folder):
    with Cluster(folder, 3) as cluster:
        expect_equal(cluster[1].events(), [], "events")
        expect_key_and_timer_without_the_leader(cluster.running())


@test
def after_a_restore_the_third_member_brings_the_voters(folder):
    backup = os.path.join(folder, "backup")
    with Cluster(folder, 3) as cluster:
        cluster[1].produce("/a", "x", options=("--expect", "0"))
        cluster[1].weir("backup", backup)
    first, second, third = nodes = [Member(os.path.join(folder, name)) for name in "abc"]
    path = os.path.dirname(SERVER) + ":" + os.environ["PATH"]
    run_weir("restore", backup, "--data-dir", first.data, env={"PATH": path})
    first.start_with()
    second.start_with(first)
    wait_for_one_cluster(first, second)
    expect_equal(first.cluster_status()["voters"], [], "the voters of two members")
    third.start_with(first)
    wait_for_one_cluster(*nodes)
    wait_for_voters(*nodes)
    expect_key_and_timer_without_the_leader(nodes)
    survivor = next(node for node in nodes if node.process.is_running())
    survivor.produce("/a", "y", options=("--expect", "1"))


@test
def later_members_become_voters_and_all_but_one_can_leave(folder):
    with Cluster(folder, 3) as cluster:
        for number in (4, 5):
            cluster.add(number).start()
        cluster.wait_ready()
        wait_for_voters(*cluster.running())
        for number in (1, 2, 3, 4):
            cluster[number].weir("cluster", "leave", "--yes", seconds=60)
            cluster[number].stop()
        expect_stable(cluster[5])
        expect_equal(cluster[5].alarms(), [], "alarms")


@test
def with_plain_events_only_the_first_of_two_dead_members_needs_force(folder):
    with Cluster(folder, 3) as cluster:
        node = cluster[1]
        cluster[2].produce("/a", "plain")
        cluster.wait_equal()
        cluster[2].kill()
        cluster[3].kill()
        node.weir("cluster", "retire", "3", "--force", "--yes", seconds=60)
        node.weir("cluster", "retire", "2", "--yes", seconds=60)
        expect_stable(node)
        expect_equal(node.alarms(), [], "alarms")
        node.produce("/k", "x", options=("--key", "k", "--timeout", "30s"))


@slow_test
def a_lost_majority_raises_no_leader_only_where_a_client_has_needed_one(folder):
    with Cluster(folder, 5) as cluster:
        plain, asked = cluster[1], cluster[2]
        for number in (3, 4, 5):
            cluster[number].kill()
        for node in (plain, asked):
            wait_until(lambda n=node: not n.cluster_status()["leader"], "the leader is lost", 30)
        due = time.monotonic() + 62
        plain.produce("/a", "x")
        refused = asked.weir("consume", "--linearizable", "--no-reconnect", status=None, seconds=60)
        expect(refused.status != 0, "a read without a majority", refused)
        wait_until(lambda: time.monotonic() > due and asked.has_alarm("no_leader"), "an alarm", 90)
        expect_equal({alarm["code"] for alarm in plain.alarms()}, {"member_unreachable"})


if __name__ == "__main__":
    main()
