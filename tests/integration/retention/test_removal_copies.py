#!/usr/bin/env python3
"""Removed events do not come back from a copy: a member that was away, a repair or a backup."""

import json
import os
import random

from harness.backups import administrator
from harness.cluster import Cluster, Member, damage_tables, reads_all, wait_for_one_cluster
from harness.fewer_features import CHUNKS, LZ4, only_features
from harness.weir_test import SERVER, expect, expect_equal, main, run_weir, test, wait_until

NOT_REACHED = 9


def fill(node, namespace, count):
    """Whole chunks of events that cannot be compressed much."""
    source = random.Random(count)
    node.produce_lines(namespace, [source.randbytes(200).hex() for _ in range(count)])


def remove(node, *arguments, status=0):
    node.weir("rm", "--yes", "--now", *arguments, status=status, seconds=60)


def names(node):
    return sorted({event["namespace"] for event in node.events()})


def restore(folder, backup, name, *options):
    node = Member(os.path.join(folder, name))
    path = os.path.dirname(SERVER) + ":" + os.environ["PATH"]
    run_weir("restore", backup, "--data-dir", node.data, *options, env={"PATH": path})
    return node


def alone(folder, name):
    node = Member(os.path.join(folder, name))
    node.start_with()
    wait_until(node.may_produce, "the node may produce")
    return node


@test
def a_member_that_was_away_and_a_new_member_end_equal(folder):
    with Cluster(folder, 2) as cluster:
        first, away = cluster[1], cluster[2]
        kept = first.produce("/a", "one", "two", "three")
        fill(first, "/gone", 300)
        cluster.wait_equal()
        away.stop()  # its head will lie inside an empty range
        fill(first, "/gone", 301)
        first.produce("/a", "four")
        remove(first, "--namespace", "/gone", status=NOT_REACHED)
        remove(first, kept[1], status=NOT_REACHED)
        away.start()
        cluster.wait_equal()
        cluster.add(3).start()
        cluster.wait_ready()
        cluster.wait_equal()
        data = [event["data"] for event in cluster.check_same_events()]
        expect_equal(data, ["one", "three", "four"], "events")
        verify = ("-v", "cluster", "verify")
        wait_until(lambda: "compared with 2" in first.weir(*verify).stderr, "equal counts")
        for node in cluster.running():
            expect_equal(node.alarms(), [], f"alarms of node {node.number}")


@test
def a_repair_takes_the_holes_of_the_other_member(folder):
    with Cluster(folder, 2) as cluster:
        first, damaged = cluster[1], cluster[2]
        first.produce("/a", "before")
        fill(first, "/gone", 3000)
        first.produce("/a", "after")
        cluster.wait_equal()
        damaged.stop()
        remove(first, "--namespace", "/gone", status=NOT_REACHED)
        damage_tables(os.path.join(damaged.data, "log"))
        damaged.start()
        cluster.wait_equal()
        wait_until(lambda: damaged.cluster_status()["repaired_chunks"] > 0, "a repair", 30)
        wait_until(lambda: damaged.status()["removals_pending"] == 0, "the sweep", 30)
        expect(reads_all(damaged), "the damage is still there")
        data = [event["data"] for event in cluster.check_same_events()]
        expect_equal(data, ["before", "after"], "events")


@test
def a_backup_goes_on_inside_an_empty_range_and_obeys_its_removals(folder):
    node, backup = alone(folder, "old"), os.path.join(folder, "backup")
    node.produce("/a", "one")
    fill(node, "/gone", 300)
    node.weir("backup", backup)
    fill(node, "/gone", 301)
    node.produce("/a", "two")
    remove(node, "--namespace", "/gone")
    added = json.loads(node.weir("backup", backup, "--output", "json").stdout)
    expect(added["new_events"] < 10, "removed events were saved", added)
    run_weir("backup", "--verify", backup)
    restored = restore(folder, backup, "restored")
    restored.start_with()
    wait_until(restored.may_produce, "the restored node may produce")
    expect_equal(restored.events(), node.events(), "events")
    expect_equal(names(restored), ["/a"], "namespaces")


@test
def an_old_backup_joins_without_the_events_that_were_removed_since(folder):
    node, backup = alone(folder, "old"), os.path.join(folder, "backup")
    node.produce("/a", "one")
    fill(node, "/gone", 300)
    node.weir("backup", backup)
    fill(node, "/gone", 301)
    remove(node, "--namespace", "/gone")
    joined = restore(folder, backup, "joined", "--join")
    joined.start_with(node)
    wait_for_one_cluster(node, joined)
    for member in (node, joined):
        expect_equal(names(member), ["/a"], "namespaces")
        expect_equal(member.alarms(), [], "alarms")


@test
def a_backup_by_a_client_that_cannot_read_holes_fails_at_one(folder):
    node = alone(folder, "node")
    remove(node, node.produce("/a", "one", "two")[0])
    admin = administrator(node)  # without a token, the command would change to the node's socket
    with only_features(node, LZ4 | CHUNKS) as env:
        result = node.weir("backup", os.path.join(folder, "backup"), env=env | admin, status=None)
    expect(result.status != 0, "the backup succeeded", result)
    expect("cannot read chunks with holes" in result.stderr, "the cause is not named", result)
    expect("checkpoints" in result.stderr, "the other cause of holes is not named", result)


if __name__ == "__main__":
    main()
