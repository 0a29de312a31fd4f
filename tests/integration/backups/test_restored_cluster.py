#!/usr/bin/env python3
"""What becomes of a restored backup: a cluster of its own, which the old one does not notice, or a
new member of the old one."""

import contextlib
import os
import random
import re
import shutil
import socket
import time
import uuid

from harness import wire
from harness.cluster import Cluster, Member, damage_tables, produce_is_refused, wait_for_one_cluster
from harness.cursors import bare
from harness.data_files import copy_data, revert
from harness.weir_test import (
    SERVER, Process, event_key, expect, expect_equal, main, run_weir, test, wait_until,
)  # fmt: skip

NOT_FOUND = 5
NOT_CURRENT = 9
FIRST_VERSION_MS = 1795219200000
COUNTERS_PER_MS = 16778


def member(folder, name):
    return Member(os.path.join(folder, name))


def restore(folder, source, name, *options, backup_status=0):
    """A member, not started, with the backup of another one."""
    backup = os.path.join(folder, "backup")
    source.weir("backup", backup, status=backup_status)
    node = member(folder, name)
    path = os.path.dirname(SERVER) + ":" + os.environ["PATH"]
    run_weir("restore", backup, "--data-dir", node.data, *options, env={"PATH": path})
    return node


def cluster_of_two(folder):
    first, second = member(folder, "1"), member(folder, "2")
    first.start_with(second)
    second.start_with(first)
    wait_for_one_cluster(first, second)
    for node in (first, second):
        node.produce("/a", "one", "two")
    wait_for_one_cluster(first, second)
    return first, second


@contextlib.contextmanager
def nobody_connects(port):
    """Listens in the place of a node that is down."""
    with socket.create_server(("127.0.0.1", port)) as listener:
        yield
        listener.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            listener.accept()
            expect(False, "somebody has connected to a member of the old cluster")


def read_stable(node, count):
    arguments = ("consume", "--order", "stable", "--tail", "--limit", str(count))
    return node.weir(*arguments, "--output", "json", seconds=20).json_lines()


def lineage(node):
    """From HELLO: the uuid of the cluster, then the former ones. None if it cannot tell yet."""
    with wire.Connection(node, hello=False) as connection:
        reply = connection.ask(wire.HELLO, 1, 1, "test", 0)
    formers = reply[11] if len(reply) > 11 else b""
    if formers is None or not any(reply[8]):
        return None
    uuids = reply[8] + formers
    return [str(uuid.UUID(bytes=uuids[at : at + 16])) for at in range(0, len(uuids), 16)]


@test
def all_members_name_the_former_clusters_after_two_restores(folder):
    first = member(folder, "first")
    first.start_with()
    first.produce("/a", "one")
    expected = lineage(first)
    expect_equal(expected, [first.cluster_status()["cluster"]["uuid"]])
    source, old = first, [first]
    for name in ("second", "third"):
        founder = restore(folder, source, name)
        shutil.rmtree(os.path.join(folder, "backup"))
        for node in old:
            node.stop()
        founder.start_with()
        at_once = wait_until(lambda: lineage(founder), "it has founded a cluster")
        expected.insert(0, founder.cluster_status()["cluster"]["uuid"])
        expect_equal(at_once, expected, "the founder's first answer")
        source = member(folder, name + "-joined")
        source.start_with(founder)
        expect_equal(wait_until(lambda: lineage(source), "it has joined", 30), expected)
        wait_for_one_cluster(founder, source)
        for node in (founder, source):
            node.restart()
            expect_equal(wait_until(lambda: lineage(node), "it has restarted"), expected)
        wait_for_one_cluster(founder, source)
        old = [founder, source]
    joined = restore(folder, source, "joined", "--join")
    joined.start_with(source)
    expect_equal(wait_until(lambda: lineage(joined), "it has joined", 30), expected)


@test
def a_cursor_beyond_the_backup_misses_nothing_of_the_restored_cluster(folder):
    """A link goes on with it, and moves its bookmark there."""
    old = member(folder, "old")
    old.start_with()
    old.produce("/a", "saved")
    new = restore(folder, old, "new")
    old.produce("/a", "lost")
    cursor = bare(old.cursor())
    old.stop()
    new.start_with()
    wait_until(new.may_produce, "the restored node accepts events")
    new.produce("/a", "new")
    read = new.events("-n", "/a", "--start-after", cursor)
    expect_equal([event["data"] for event in read], ["new"])
    new.weir("subscriptions", "create", "link.a", "-n", "/a")
    new.weir("subscriptions", "reset", "link.a", "--from", cursor)


@test
def backup_becomes_a_cluster_that_the_old_one_does_not_notice(folder):
    old, other = cluster_of_two(folder)
    subscription = ("consume", "--subscription", "s", "--namespace", "/a", "--limit")
    old.weir(*subscription, "1")
    restored = restore(folder, old, "restored")
    before = old.events()
    old.stop()
    other.stop()
    with nobody_connects(old.port), nobody_connects(other.port):
        fresh = member(folder, "fresh")
        restored.start_with(old, other, fresh)
        wait_until(restored.may_produce, "the restored node may produce")
        restored.restart()
        wait_until(restored.may_produce, "the restored node may produce after a restart")
        fresh.start_with(restored)
        wait_for_one_cluster(restored, fresh)
        ids = restored.produce("/a", "new") + fresh.produce("/a", "newer")
        wait_for_one_cluster(restored, fresh)
        expect_equal(len(read_stable(fresh, len(before) + 2)), len(before) + 2, "stable order")
        expect_equal(fresh.events()[: len(before)], before, "what the backup had")
        left = restored.weir(*subscription, "5", "--output", "raw", seconds=30).lines
        expect_equal(len(left), 5, "events that the subscription still had to bring")
        fresh.start_with(restored)
        restored.start_with(old, other, fresh)
        wait_for_one_cluster(restored, fresh)
    highest = max(event_key(event["id"])[0] for event in before)
    expect(min(event_key(text)[0] for text in ids) > highest + 1000, "ids are far above", ids)
    old.start()
    other.start()
    wait_for_one_cluster(old, other)
    expect_equal(old.events(), before, "events of the old cluster")


@test
def new_nodes_that_wait_for_the_restored_one_join_it(folder):
    alone = member(folder, "1").start_with()
    alone.produce("/a", "one", "two")
    restored = restore(folder, alone, "restored")
    alone.stop()
    fresh = [member(folder, "2"), member(folder, "3")]
    fresh[0].start_with(restored, fresh[1])
    fresh[1].start_with(restored, fresh[0])
    restored.start_with(*fresh)
    wait_for_one_cluster(restored, *fresh)
    expect_equal(fresh[0].weir("consume", "-n", "/a", "--output", "raw").lines, ["one", "two"])


def restored_single_node(folder):
    alone = member(folder, "1").start_with()
    alone.produce("/a", "old")
    restored = restore(folder, alone, "restored")
    alone.stop()
    restored.start_with()
    wait_until(restored.may_produce, "the restored node may produce")
    return restored


@test
def ids_continue_above_those_of_a_log_that_was_idle_before_its_first_event(folder):
    """Such a log goes on above its own age at a restart, and its backup does not tell that age."""
    highest = (int(time.time() * 1000) - FIRST_VERSION_MS) * COUNTERS_PER_MS
    ids = restored_single_node(folder).produce("/a", "new")
    expect(event_key(ids[0])[0] > highest, "the old log may have issued this id", ids, highest)


@test
def restored_node_that_is_reverted_later_issues_no_id_twice(folder):
    restored = restored_single_node(folder)
    snapshot = os.path.join(folder, "snapshot")
    restored.stop()
    copy_data(restored.data, snapshot)
    restored.start()
    lost = restored.produce("/a", "lost")
    restored.stop()
    shutil.rmtree(restored.data)
    shutil.copytree(snapshot, restored.data, symlinks=True)
    restored.start()
    ids = restored.produce("/a", "new")
    expect(event_key(ids[0]) > event_key(lost[0]), "an id is given out twice", lost, ids)


@test
def nor_does_it_if_the_revert_leaves_no_trace(folder):
    restored = restored_single_node(folder)
    snapshot = os.path.join(folder, "snapshot")
    restored.stop()
    copy_data(restored.data, snapshot)
    restored.start()
    lost = restored.produce("/a", "lost")
    restored.stop()
    revert(restored, snapshot, "log", "identity")
    restored.start()
    ids = restored.produce("/a", "new")
    expect(event_key(ids[0]) > event_key(lost[0]), "an id is given out twice", lost, ids)


@test
def unused_node_gives_way_to_a_restored_one_without_an_alarm(folder):
    restored = restored_single_node(folder)
    unused = member(folder, "unused").start_with()
    wait_until(unused.may_produce, "the unused node has founded a cluster")
    unused.stop()
    unused.start_with(restored)
    wait_for_one_cluster(restored, unused)
    expect_equal(unused.status()["alarms"], [], "alarms")


@test
def actor_that_the_backup_uses_is_refused(folder):
    alone = member(folder, "1").start_with()
    alone.produce("/a", "one")
    restored = restore(folder, alone, "restored")
    restored.options = ["--actor-id", "1"]
    refused = Process(restored.arguments())
    expect(refused.wait() != 0, "it has started")
    said = refused.stderr.text()
    expect("actor 1" in said and "another --actor-id" in said, "why, and the remedy", said)
    restored.start_with(options=["--actor-id", "7"]).produce("/a", "two")
    expect_equal(restored.status()["node"]["actor"], 7, "actor")


@test
def backup_becomes_a_new_member_of_its_cluster(folder):
    first, second = cluster_of_two(folder)
    second.produce_lines("/a", ("x" * 100 for _ in range(1000)))
    restored = restore(folder, second, "restored", "--join")
    stranger = member(folder, "stranger").start_with()
    stranger.produce("/a", "of another cluster")
    second.produce("/a", "since then")
    restored.start_with(stranger)
    restored.process.stderr.wait_line("refused.*belongs to cluster")
    expect("backup" in produce_is_refused(restored), "it waits for a member of its cluster")
    restored.start_with(first)
    wait_for_one_cluster(first, second, restored)
    fetched = restored.cluster_status()["events_applied"]
    expect(fetched < 20, "it has fetched what it had", fetched)
    restored.produce("/a", "after")
    wait_for_one_cluster(first, second, restored)


def verify(*nodes):
    for node in nodes:
        node.weir("cluster", "verify", "--wait", "20s", seconds=40)


def lose_one_that_knows_more(folder, count):
    """A member that is alone accepts events, is backed up, and is gone for good."""
    first, second = cluster_of_two(folder)
    first.stop()
    known = second.produce("/a", "known to one")[0]
    second.produce_lines("/a", (f"line {n}" for n in range(count)))
    restored = restore(folder, second, "restored", "--join", backup_status=NOT_CURRENT)
    actor = second.status()["node"]["actor"]
    second.process.kill()
    first.start_with()
    wait_until(first.may_produce, "the other member is alone")
    first.weir("cluster", "retire", str(actor), "--yes", seconds=30)
    return first, restored, known


def check_all_once(node, count):
    found = node.weir("consume", "-n", "/a", "--output", "raw", seconds=60).lines
    expected = ["one", "two"] * 2 + ["known to one", *(f"line {n}" for n in range(count))]
    expect_equal(sorted(found), sorted(expected), "events, each once")
    in_order = [line for line in found if line.startswith("line ")]
    expect_equal(in_order, [f"line {n}" for n in range(count)], "their order")


@test
def events_that_only_the_backup_has_reach_every_member(folder):
    count = 20000
    first, restored, known = lose_one_that_knows_more(folder, count)
    restored.start_with(first)
    wait_until(lambda: restored.has_alarm("stored_again"), "all are stored again", 60)
    missing = restored.weir("get", known, status=NOT_FOUND)
    expect("has no event" in missing.stderr, "the old id is served", missing)
    check_all_once(restored, count)
    stable = restored.events("-n", "/a", "--order", "stable")
    expect_equal(len(stable), count + 5, "events in stable order")
    cursor = ("consume", "-n", "/a", "--output", "raw", "--cursor-file", os.path.join(folder, "c"))
    restored.weir(*cursor, seconds=60)
    second_cursor = (*cursor[:-1], os.path.join(folder, "d"))
    restored.weir(*second_cursor, seconds=60)
    again = os.path.join(folder, "again")
    restored.weir("backup", again, seconds=60)
    restored.restart()
    wait_for_one_cluster(first, restored)
    verify(first, restored)
    for node in (first, restored):
        check_all_once(node, count)
    first.produce("/b", "new")
    expect_equal(first.weir(*cursor).lines, [], "what a consumer gets that changes nodes")
    first.produce("/a", "new")
    expect_equal(first.weir(*cursor).lines, ["new"], "what comes next")
    first.stop()
    restored.stop()
    # The backup has the hidden events too.
    anew = member(folder, "anew")
    path = os.path.dirname(SERVER) + ":" + os.environ["PATH"]
    run_weir("restore", again, "--data-dir", anew.data, env={"PATH": path})
    anew.start_with()
    wait_until(lambda: anew.has_alarm("stored_again"), "the restored cluster has noticed", 60)
    anew.restart()
    wait_until(anew.may_produce, "it may produce")
    check_all_once(anew, count)
    expect_equal(anew.weir(*second_cursor).lines, [], "the events after a cursor of the backup")


@test
def workers_stop_when_only_hidden_events_are_left(folder):
    first, restored, _ = lose_one_that_knows_more(folder, 1)
    restored.start_with(first)
    wait_until(lambda: restored.has_alarm("stored_again"), "all are stored again", 60)

    def drain(name):
        options = ("--subscription", name, "-n", "/a", "--stop-when-empty", "--output", "raw")
        expect_equal(len(restored.weir("consume", *options, seconds=30).lines), 6, name)

    for number in range(6):  # either node may be the coordinator
        drain(f"two{number}")
    first.stop()
    drain("alone")


@test
def hidden_events_are_reported_until_they_are_stored_again(folder):
    with Cluster(folder, 3, "--start-wait", "100ms") as cluster:
        first, holder, retired = cluster[1], cluster[2], cluster[3]
        first.stop()
        retired.produce_lines("/big", (random.Random(n).randbytes(1000).hex() for n in range(1000)))
        retired.produce("/a", "last")
        wait_until(lambda: holder.events("-n", "/a"), "node 2 has the events")
        retired.kill()
        holder.restart()  # moves the events into tables
        holder.stop()
        damage_tables(os.path.join(holder.data, "log"))
        first.start()
        wait_until(first.may_produce, "node 1 produces alone")
        first.weir("cluster", "retire", "3", "--force", "--yes", seconds=30)
        holder.start()
        wait_until(lambda: holder.has_alarm("hidden_events"), "the alarm", 30)
        export = ("export", os.path.join(folder, "export.json"))
        result = holder.weir(*export, status=NOT_CURRENT)
        expect("hidden_events" in result.stderr, "the cause is not named", result)
        advice = r"weir cluster lost (\d+) (\d+\.\.\d+)"
        wait_until(lambda: re.search(advice, str(holder.alarms())), "the damage is found", 30)
        wait_until(holder.may_produce, "node 2 has compared its events")  # alarms come earlier
        holder.weir("cluster", "lost", *re.search(advice, str(holder.alarms())).groups(), "--yes")
        wait_until(lambda: holder.has_alarm("stored_again"), "the event is stored again", 30)
        expect(not holder.has_alarm("hidden_events"), "the alarm stays", holder.alarms())
        result = holder.weir(*export)
        expect(" new events exported" in result.stderr, "the copies are not exported", result)


if __name__ == "__main__":
    main()
