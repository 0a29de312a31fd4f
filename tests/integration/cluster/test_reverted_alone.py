#!/usr/bin/env python3
"""A member that is reverted to a snapshot and produces alone is found out, and can be rescued."""

import os
import shutil

from harness.cluster import Cluster
from harness.data_files import copy_data, revert
from harness.ticks import counter_of, produce_ahead, produce_at
from harness.weir_test import expect, expect_equal, main, test, wait_until


def texts(node):
    return [event["data"] for event in node.events("-n", "/a")]


def take_snapshot(folder, cluster):
    node, snapshot = cluster[1], os.path.join(folder, "snapshot")
    node.produce("/a", "common")
    cluster.wait_equal()
    node.stop()
    copy_data(node.data, snapshot)
    node.start()
    cluster.wait_ready()
    return snapshot


def start_reverted(cluster, snapshot, *names):
    cluster[1].stop()
    cluster.proxy.part([1], [2])
    revert(cluster[1], snapshot, *names)
    cluster[1].start()
    wait_until(cluster[1].may_produce, "it produces alone")


def rescue(cluster, expected):
    node = cluster[1]
    command = ("cluster", "rescue", "--yes")
    wait_until(lambda: node.weir(*command, seconds=60, status=None).status == 0, "the rescue", 90)
    node.restart()
    cluster.wait_ready()
    cluster.wait_equal()
    cluster.check_same_events()
    expect_equal(texts(cluster[2]), expected, "events")


def check_broken_promise(folder, alarm_at, code, *names):
    """The forgotten run has issued no event, so the strands do not fork."""
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        node, other = cluster[1], cluster[2]
        snapshot = take_snapshot(folder, cluster)
        last = produce_ahead(other, "/b", *map(str, range(60)))[-1]
        wait_until(lambda: len(other.events("-n", "/b", "--order", "stable")) == 60, "the promise")
        start_reverted(cluster, snapshot, *names)
        expect(node.produce("/a", "alone")[-1] < last, "the id was not promised away")
        cluster.proxy.heal()
        wait_until(lambda: cluster[alarm_at].has_alarm(code), "the alarm", 30)
        rescue(cluster, ["common", "alone"])


@test
def a_copy_stores_the_events_again_whose_ids_it_had_promised_away(folder):
    check_broken_promise(folder, 1, "copy", "log", "identity")


@test
def so_does_a_member_that_is_not_known_as_a_copy(folder):
    check_broken_promise(folder, 2, "promise_broken", "log")


@test
def a_branch_that_its_owner_has_removed_is_still_a_fork(folder):
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        node = cluster[1]
        snapshot = take_snapshot(folder, cluster)
        node.produce("/a", "forgotten")
        cluster.wait_equal()
        start_reverted(cluster, snapshot, "log")
        node.produce("/b", *map(str, range(60)))
        node.weir("rm", "--namespace", "/b", "--now", "--yes", seconds=60, status=9)
        node.produce("/a", "alone")
        cluster.proxy.heal()
        wait_until(lambda: node.has_alarm("forked_strand"), "the alarm", 30)
        rescue(cluster, ["common", "forgotten", "alone"])


@test
def a_checkpoint_of_a_rescued_node_does_not_cover_the_other_history(folder):
    take = ("consume", "--subscription", "mail", "--stop-when-empty", "--output", "raw")
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        node, other = cluster[1], cluster[2]
        node.weir("subscriptions", "create", "mail", "-n", "/a", "--from", "beginning")
        snapshot = take_snapshot(folder, cluster)
        node.produce("/a", "forgotten")
        cluster.wait_equal()
        start_reverted(cluster, snapshot, "log")
        node.produce("/b", *map(str, range(60)))
        node.produce("/a", "alone")
        cluster.proxy.heal()
        wait_until(lambda: node.has_alarm("forked_strand"), "the alarm", 30)
        command = ("cluster", "rescue", "--yes")
        wait_until(lambda: node.weir(*command, seconds=60, status=None).status == 0, "it", 90)
        other.stop()
        wait_until(node.may_produce, "it produces as its new actor")
        expect("alone" in node.weir(*take, seconds=60).lines, "the branch is not delivered")
        other.start()
        node.restart()
        cluster.wait_ready()
        cluster.wait_equal()
        expect_equal(other.weir(*take, seconds=60).lines, ["forgotten"], "the rest")


@test
def a_rescue_does_not_wait_for_the_series_that_the_other_history_began(folder):
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        node = cluster[1]
        snapshot = take_snapshot(folder, cluster)
        node.weir("produce", "-n", "/numbered", "-d", "x", "--expect", "any", seconds=60)
        forgotten = produce_ahead(node, "/a", "forgotten")
        cluster.wait_equal()
        start_reverted(cluster, snapshot, "log")
        expect(node.produce("/a", "alone") < forgotten, "the branch is not the shorter history")
        cluster.proxy.heal()
        wait_until(lambda: node.has_alarm("forked_strand"), "the alarm", 30)
        rescue(cluster, ["common", "forgotten", "alone"])


@test
def a_node_whose_branch_has_retired_all_others_joins_again_as_the_manual_says(folder):
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        node, other = cluster[1], cluster[2]
        snapshot = take_snapshot(folder, cluster)
        node.produce("/a", "forgotten")
        cluster.wait_equal()
        start_reverted(cluster, snapshot, "log")
        node.weir("cluster", "retire", "2", "--force", "--yes", seconds=60)
        node.produce("/a", "alone")
        cluster.proxy.heal()
        expect_equal(texts(node), ["common", "alone"], "the events to save")
        node.stop()
        other.weir("cluster", "retire", "1", "--yes", seconds=60)
        shutil.rmtree(node.data)
        cluster.names_actors = False
        node.start()
        cluster.wait_ready()
        node.produce("/a", "alone")
        cluster.wait_equal()
        expect_equal(texts(other), ["common", "forgotten", "alone"], "events")


def rescue_with_shared_ids(folder, cluster):
    """Leaves node 1 rescued and not restarted. The other history has 30 newer events of /a under
    the ids of its branch, as if two copies of the node had run. Returns those events."""
    node, other = cluster[1], cluster[2]
    snapshot = take_snapshot(folder, cluster)
    branch = os.path.join(folder, "branch")
    start_reverted(cluster, snapshot, "log")
    alone = produce_ahead(node, "/a", *(f"alone {n}" for n in range(60)))
    node.stop()
    copy_data(node.data, branch)
    revert(node, snapshot, "log")
    cluster.proxy.heal()
    node.start()
    cluster.wait_ready()
    ids = produce_at(node, counter_of(alone[0]), "/a", *(f"other {n}" for n in range(30)))
    expect(ids[-1] in alone, "the histories use different ids")
    cluster.wait_equal()
    start_reverted(cluster, branch, "log")
    cluster.proxy.heal()
    wait_until(lambda: node.has_alarm("forked_strand"), "the alarm", 30)
    command = ("cluster", "rescue", "--yes")
    wait_until(lambda: node.weir(*command, seconds=60, status=None).status == 0, "the rescue", 90)
    wait_until(node.may_produce, "it produces as its new actor")
    return [event for event in other.events("-n", "/a") if event["data"].startswith("other")]


def restart_rescued(cluster):
    cluster[1].restart()
    cluster.wait_ready()
    cluster.wait_equal()


@test
def a_rescued_node_removes_no_event_of_the_other_history(folder):
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        node = cluster[1]
        others = rescue_with_shared_ids(folder, cluster)
        by_id = ("rm", others[-1]["id"], "--yes")
        by_time = ("rm", "--namespace", "/a", "--before", others[0]["timestamp"], "--yes")
        results = [node.weir(*command, seconds=60, status=None) for command in (by_id, by_time)]
        node.weir("retention", "list")
        restart_rescued(cluster)
        kept = [text for text in texts(cluster[2]) if text.startswith("other")]
        expect_equal(kept, [event["data"] for event in others], "events of the other history")
        for result in results:
            expect(result.status != 0 and "restart" in result.stderr, "no refusal", result.stderr)
        node.weir(*by_id)


@test
def a_subscription_from_a_rescued_node_does_not_skip_the_other_history(folder):
    with Cluster(folder, 2, "--start-wait", "500ms") as cluster:
        others = rescue_with_shared_ids(folder, cluster)
        time = others[0]["timestamp"]
        cluster[1].weir("subscriptions", "create", "mail", "-n", "/a", "--since", time)
        restart_rescued(cluster)
        take = ("consume", "--subscription", "mail", "--stop-when-empty", "--output", "raw")
        taken = [line for line in cluster[2].weir(*take, seconds=60).lines if "other" in line]
        expect_equal(taken, [event["data"] for event in others], "events of the other history")


if __name__ == "__main__":
    main()
