#!/usr/bin/env python3
"""A removal leaves the newer events that its writer never saw: on a branch, or behind a seal."""

import os

from harness.cluster import Cluster
from harness.data_files import copy_data, revert
from harness.ticks import produce_ahead
from harness.weir_test import expect, expect_equal, main, test, wait_until

NOT_REACHED = 9
ALONE = [f"alone {n}" for n in range(5)]


def texts(node):
    return [event["data"] for event in node.events("-n", "/a")]


def alarm(node, code):
    return next((a["text"] for a in node.alarms() if a["code"] == code), "")


def fork_below_a_removal(folder, cluster, leaves_empty_range):
    """Node 1 is reverted, and produces alone under ids that node 2 has removed."""
    node, other, snapshot = cluster[1], cluster[2], os.path.join(folder, "snapshot")
    node.produce("/a", "removed before the snapshot's end")
    cluster.wait_equal()
    node.stop()
    copy_data(node.data, snapshot)
    node.start()
    cluster.wait_ready()
    produce_ahead(other, "/b", "ahead of the ticks that node 1 will make up for")
    cluster.wait_equal()
    if not leaves_empty_range:
        node.produce("/b", "kept")
    last = node.produce("/a", *(f"removed {n}" for n in range(60)))[-1]
    cluster.wait_equal()
    other.weir("rm", "--namespace", "/a", "--now", "--yes", seconds=60)
    node.stop()
    other.stop()
    revert(node, snapshot, "log", "identity")
    node.start()
    wait_until(node.may_produce, "it produces alone")
    expect(node.produce("/a", *ALONE)[-1] < last, "the ids are not used again")


def check_rescue(folder, leaves_empty_range, restarts):
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        node, other = cluster[1], cluster[2]
        fork_below_a_removal(folder, cluster, leaves_empty_range)
        if restarts:
            node.stop()
        other.start()
        if restarts:
            node.start()
        wait_until(lambda: "forked after" in alarm(node, "forked_strand"), "where it forked")
        wait_until(lambda: len(texts(node)) <= len(ALONE), "the removal of the common event")
        node.restart()
        expect_equal(texts(node), ALONE, "events before the rescue")
        wait_until(lambda: node.cluster_status()["members"][1]["is_connected"], "a link")
        node.weir("cluster", "rescue", "--yes", seconds=60)
        wait_until(lambda: "Restart" in alarm(node, "forked_strand"), "what to do then")
        wait_until(lambda: texts(node) == ALONE, "the removal takes the originals")
        node.restart()
        cluster.wait_ready()
        cluster.wait_equal()
        cluster.check_same_events()
        expect_equal(texts(other), ALONE, "events")


@test
def events_of_a_reverted_member_survive_older_removals(folder):
    check_rescue(folder, leaves_empty_range=False, restarts=False)


@test
def they_survive_where_the_members_hold_an_empty_range(folder):
    check_rescue(folder, leaves_empty_range=True, restarts=False)


@test
def a_restart_does_not_mistake_the_empty_range_for_their_removal(folder):
    check_rescue(folder, leaves_empty_range=True, restarts=True)


@test
def a_removal_on_a_branch_leaves_the_events_of_the_other_history(folder):
    """Node 1 is reverted, and removes /a. Node 2 has events of /a under the ids of the branch."""
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        node, other, snapshot = cluster[1], cluster[2], os.path.join(folder, "snapshot")
        node.produce("/a", "common")
        cluster.wait_equal()
        node.stop()
        copy_data(node.data, snapshot)
        node.start()
        cluster.wait_ready()
        unseen = [f"unseen {n}" for n in range(20)]
        node.produce("/a", *unseen)
        cluster.wait_equal()
        node.stop()
        other.stop()
        revert(node, snapshot, "log", "identity")
        node.start()
        wait_until(node.may_produce, "it produces alone")
        node.produce("/a", *ALONE)
        node.weir("rm", "--namespace", "/a", "--now", "--yes", status=NOT_REACHED, seconds=60)
        other.start()
        wait_until(lambda: "forked after" in alarm(node, "forked_strand"), "where it forked")
        node.weir("cluster", "rescue", "--yes", seconds=60)
        wait_until(lambda: "Restart" in alarm(node, "forked_strand"), "what to do then")
        node.restart()
        cluster.wait_ready()
        cluster.wait_equal()
        expect_equal(texts(other), unseen, "events of the other node")
        expect_equal(texts(node), unseen, "events of the rescued node")


@test
def removals_take_the_events_of_a_member_that_only_started_alone(folder):
    with Cluster(folder, 2, "--start-wait", "100ms") as cluster:
        for node in cluster.running():
            node.stop()
        cluster[1].start()
        wait_until(cluster[1].may_produce, "it produces alone")
        cluster[1].produce("/a", *ALONE)
        cluster[2].start()
        cluster.wait_ready()
        cluster.wait_equal()
        cluster[2].weir("rm", "--namespace", "/a", "--yes")
        wait_until(lambda: texts(cluster[1]) == [], "the removal")
        expect_equal(cluster[1].alarms(), [], "alarms")


@test
def a_removal_by_time_takes_only_older_events_behind_a_seal(folder):
    """Only node 2 has the last events of node 3."""
    with Cluster(folder, 3, "--start-wait", "100ms") as cluster:
        first, holder, retired = cluster[1], cluster[2], cluster[3]
        first.stop()
        retired.produce("/a", "older")
        holder.stop()
        retired.stop()
        first.start()
        wait_until(first.may_produce, "node 1 produces alone")
        first.produce_lines("/b", map(str, range(100)))  # its counters pass those of node 3
        first.stop()
        holder.start()
        retired.start()
        cluster.wait_ready()
        retired.produce("/a", "newer")
        wait_until(lambda: texts(holder) == ["older", "newer"], "node 2 has both events")
        newer = holder.events("-n", "/a")[1]
        time, old_id = newer["timestamp"], newer["id"]
        retired.kill()
        holder.stop()
        first.start()
        wait_until(first.may_produce, "node 1 produces alone")
        first.weir("cluster", "retire", "3", "--force", "--yes", seconds=30)
        first.weir("rm", "--namespace", "/a", "--before", time, "--yes", status=NOT_REACHED)
        holder.start()
        wait_until(lambda: holder.has_alarm("stored_again"), "the events are stored again", 30)
        for node in first, holder:
            refused = node.weir("rm", old_id, "--now", "--yes", status=1)
            expect("stored again" in refused.stderr, "the error does not mention the copy")
        holder.restart()
        cluster.wait_equal()
        cluster.check_same_events()
        expect_equal(texts(first), ["newer"], "events")


if __name__ == "__main__":
    main()
