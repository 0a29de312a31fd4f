#!/usr/bin/env python3
"""Numbered events and new nodes in a cluster whose members have full disks."""

import os

from harness.cluster import Cluster
from harness.metrics import scrape
from harness.redis_cluster import add_when_possible, leader_and_followers
from harness.resp_client import Resp
from harness.sick_node import cluster_on_small_disks, fill_disk
from harness.weir_test import REDUCED, expect, expect_equal, main, run_weir, test, wait_until

FULL = {"WEIR_DISK_RESERVE_MB": str(1 << 30)}  # more than any disk has
XADD = ("XADD", "/a", "*", "n", 1)


def restart_with(node, env):
    node.env = env
    node.restart()


def free_disk(node):
    os.remove(os.path.join(os.path.dirname(node.data), "filler"))


def call(node, *words):
    with Resp(node.port, timeout=60) as client:
        return client.call(*words)


def wait_for_cause(node, cause):
    wait_until(lambda: cause in node.cluster_status()["why_no_leader"], cause, 60)


def wait_for_refusal(node, cause):
    """No attempt may have an unknown outcome."""

    def names_cause():
        reply = str(call(node, *XADD))
        expect(reply.startswith(("TRYAGAIN ", "OOM ")), "not refused", reply)
        return cause in reply

    wait_until(names_cause, f"a refusal with {cause!r}", 60)


def expect_no_entries(cluster, node):
    cluster.wait_ready()
    add_when_possible(node, "/last")
    cluster.wait_equal()
    expect_equal(call(node, "XLEN", "/a"), 0, "entries of refused writes")


# --- Numbered events -----------------------------------------------------------------------------


@test
def a_leader_whose_majority_needs_a_full_voter_refuses_and_says_why(folder):
    with Cluster(folder, 3) as cluster:
        leader, full, stopped = leader_and_followers(cluster)
        restart_with(full, FULL)
        wait_until(lambda: full.cluster_status()["leader"], "the full node follows", 60)
        add_when_possible(leader, "/missed")
        stopped.stop()
        cause = f"free the full disk of actor {full.number}, or start actor {stopped.number}"
        wait_for_cause(leader, cause)
        wait_for_refusal(leader, cause)
        wait_until(lambda: call(leader, "EXISTS", "/first") == 1, "an answer from the log", 30)
        expect_equal(call(leader, "TYPE", "/first"), "stream")
        reading = leader.weir_start("consume", "-n", "/first", "--linearizable")
        result = leader.weir("produce", "-n", "/a", "--expect", "any", "-d", "x", status=7)
        expect("nothing was stored" in result.stderr and cause in result.stderr, "why", result)
        expect(reading.wait(60) != 0 and cause in reading.stderr.text(), reading.stderr.text())
        text = leader.weir("cluster", "status").stdout
        expect("Failing:   numbered produces" in text and "only 1 of 3" in text, "status", text)
        expect_equal(scrape(leader)['weir_unavailable{service="numbered_produce"}'], 1)
        stopped.start()
        add_when_possible(leader, "/second")
        wait_until(lambda: leader.cluster_status()["unavailable"] == [], "everything works", 30)
        restart_with(full, {})
        expect_no_entries(cluster, leader)


@test
def a_producer_waits_at_a_full_leader_until_the_third_voter_returns(folder: str) -> None:
    with cluster_on_small_disks(os.path.join(folder, "disks")) as cluster:
        leader, other, stopped = leader_and_followers(cluster)
        stopped.stop()
        fill_disk(leader)
        wait_for_refusal(other, "disk")
        addresses = ",".join(f"127.0.0.1:{node.port}" for node in (leader, other))
        producer = ("produce", "-n", "/p", "--producer", "p", "-d", "x")
        timeout = ("--timeout", "12s") if REDUCED else ()  # cluster_timeout is doubled too
        run_weir("--host", addresses, *producer, *timeout, status=7, seconds=60)
        waiting = other.weir_start(*producer, "--timeout", "60s")
        stopped.start()
        expect_equal(waiting.wait(60), 0, "the exit status")


@test
def the_only_voter_with_space_refuses_and_a_full_cluster_answers_repeats(folder):
    with cluster_on_small_disks(os.path.join(folder, "disks")) as cluster:
        leader, *others = leader_and_followers(cluster)
        keyed = ("produce", "-n", "/k", "-d", "x", "--key", "k")
        leader.weir(*keyed)
        cluster.wait_equal()
        for node in others:
            fill_disk(node)
        cause = f"free the full disk of actor {others[0].number} or {others[1].number}"
        wait_for_cause(leader, cause)
        wait_for_refusal(leader, "disk")
        fill_disk(leader)

        def repeats():
            node = cluster.nodes.get(leader.cluster_status()["leader"])
            return node and node.weir(*keyed, status=None).status == 0

        wait_for_refusal(leader, "OOM nothing was stored")
        wait_until(repeats, "a repeat is answered", 60)
        for node in cluster.nodes.values():
            free_disk(node)
        expect_no_entries(cluster, leader)


@test
def a_write_that_meets_the_full_disks_does_not_leave_later_ones_in_doubt(folder):
    with cluster_on_small_disks(os.path.join(folder, "disks")) as cluster:
        leader, full, stopped = leader_and_followers(cluster)
        stopped.stop()
        # The leader proposes the slot before it hears that the disk is full.
        cluster.proxy.rule(full.number, leader.number, delay=0.6)
        fill_disk(full)
        call(leader, "XADD", "/doubt", "*", "n", 1)
        cause = f"free the full disk of actor {full.number}"
        wait_for_cause(leader, cause)
        wait_for_refusal(leader, cause)
        cluster.proxy.heal()
        fill_disk(leader)
        wait_for_refusal(leader, "full")
        for node in (leader, full):
            free_disk(node)
        stopped.start()
        expect_no_entries(cluster, leader)


@test
def stable_order_goes_on_while_the_status_names_the_full_voters(folder):
    with Cluster(folder, 3) as cluster:
        cluster.wait_equal()
        for number in (2, 3):
            restart_with(cluster[number], FULL)
        wait_for_cause(cluster[1], "free the full disk of actor 2 or 3")
        cluster[1].produce("/plain", "x")
        wait_until(lambda: cluster[1].events("--order", "stable"), "stable order", 30)


@test
def the_first_numbered_produce_names_the_full_voter(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        restart_with(cluster[2], FULL)
        wait_for_refusal(cluster[1], "free the full disk of actor 2")


# --- New nodes -----------------------------------------------------------------------------------


@test
def a_node_joins_while_a_member_is_full(folder):
    with Cluster(folder, 3) as cluster:
        cluster.wait_equal()
        restart_with(cluster[3], FULL)
        cluster[1].produce("/a", "before")
        cluster[2].produce("/b", "before")
        new = cluster.add(4).start()
        wait_until(new.may_produce, "node 4 is a member", 60)
        new.produce("/a", "after")
        wait_until(lambda: new.alarms() == [], "node 4 has no alarm", 30)
        restart_with(cluster[3], {})
        cluster.wait_equal()
        for node in cluster.running():
            events = node.events("-n", "/a", "--order", "stable")
            expect_equal([event["data"] for event in events], ["before", "after"], "events")


def start_blocked_node(cluster, full):
    new = cluster.add(len(cluster.nodes) + 1).start()
    words = f"actor {full.number}, whose disk is full"
    wait_until(lambda: words in str(new.alarms()), "the alarm", 60)
    result = new.weir("produce", "-n", "/a", "-d", "x", status=None)
    expect(result.status != 0 and words in result.stderr, "the cause", result)
    return new


@test
def a_new_node_names_the_full_member_that_has_missed_a_retirement(folder):
    with Cluster(folder, 3) as cluster:
        cluster.wait_equal()
        restart_with(cluster[3], FULL)
        cluster[2].stop()
        cluster[1].weir("cluster", "retire", "2", "--yes", seconds=60)
        new = start_blocked_node(cluster, cluster[3])
        restart_with(cluster[3], {})
        wait_until(new.may_produce, "node 4 is a member", 60)
        wait_until(lambda: new.alarms() == [], "node 4 has no alarm", 30)


@test
def a_new_node_names_the_full_member_that_cannot_relay_and_joins_after_its_retirement(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        restart_with(cluster[2], FULL)
        cluster[1].produce("/a", "before")
        new = start_blocked_node(cluster, cluster[2])
        cluster[1].weir("cluster", "retire", "2", "--yes", seconds=60)
        wait_until(new.may_produce, "node 3 is a member", 60)
        wait_until(lambda: not new.has_alarm("waiting_for_members"), "the alarm has ended", 30)


if __name__ == "__main__":
    main()
