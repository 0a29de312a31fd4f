#!/usr/bin/env python3
"""Data directories that were restored, copied or moved: no id names two events, no cursor skips."""

import os
import shutil
import signal
import subprocess

from harness.cluster import Cluster, produce_is_refused
from harness.data_files import copy_data, files, revert
from harness.weir_test import Server, Skip, event_key, expect, expect_equal, main, test, wait_until


def put_in_place(source, target):
    shutil.rmtree(target)
    shutil.copytree(source, target, symlinks=True)


def consume(server, cursor):
    found = server.weir(
        *("consume", "-n", "/a", "--no-reconnect", "--output", "json", "--cursor-file", cursor)
    )
    return [event["data"] for event in found.json_lines()]


def check_restored(folder, copy_running, end):
    """Ten events, a backup, ten more that somebody reads, the backup again, fifteen new ones."""
    server = Server(folder)
    backup, cursor = os.path.join(folder, "backup"), os.path.join(folder, "cursor")
    server.produce("/a", *[f"old {n}" for n in range(10)])
    if copy_running:
        copy_data(server.data, backup)
        end(server)
    else:
        end(server)
        copy_data(server.data, backup)
    server.start()
    lost = server.produce("/a", *[f"lost {n}" for n in range(10)])
    expect_equal(len(consume(server, cursor)), 20, "events before")
    end(server)
    put_in_place(backup, server.data)
    server.start()
    new = [f"new {n}" for n in range(15)]
    ids = server.produce("/a", *new)
    expect(event_key(ids[0]) > event_key(lost[-1]), "an id is given out twice", lost, ids)
    expect_equal(consume(server, cursor), new, "what the consumer gets")
    expect_equal(consume(server, cursor), [], "and again")
    server.stop()


@test
def consumer_of_a_restored_node_misses_nothing(folder):
    check_restored(folder, copy_running=False, end=Server.stop)


@test
def consumer_of_a_killed_and_restored_node_misses_nothing(folder):
    check_restored(folder, copy_running=False, end=Server.kill)


@test
def consumer_of_a_copy_of_a_running_node_misses_nothing(folder):
    check_restored(folder, copy_running=True, end=Server.stop)


@test
def consumer_of_a_node_that_was_empty_in_the_backup_misses_nothing(folder):
    server = Server(folder)
    backup, cursor = os.path.join(folder, "backup"), os.path.join(folder, "cursor")
    server.stop()
    copy_data(server.data, backup)
    server.start()
    server.produce("/a", *[f"lost {n}" for n in range(10)])
    expect_equal(len(consume(server, cursor)), 10, "events before")
    server.stop()
    put_in_place(backup, server.data)
    server.start()
    server.produce("/a", "new")
    expect_equal(consume(server, cursor), ["new"], "what the consumer gets")


@test
def tail_of_a_restored_node_misses_nothing(folder):
    """It attaches before anything new is there: its cursor is ahead of all that the node holds."""
    server = Server(folder)
    backup, cursor = os.path.join(folder, "backup"), os.path.join(folder, "cursor")
    server.produce("/a", "old")
    server.stop()
    copy_data(server.data, backup)
    server.start()
    server.produce("/a", "lost")
    expect_equal(consume(server, cursor), ["old", "lost"], "events before")
    server.stop()
    put_in_place(backup, server.data)
    server.start()
    arguments = ("consume", "-n", "/a", "--tail", "--cursor-file", cursor, "--output", "raw")
    tail = server.weir_start(*arguments)
    wait_until(lambda: server.status()["subscriptions"] == 1, "the tail is there")
    server.produce("/a", "new")
    tail.stdout.wait_count(1)
    expect_equal(tail.stdout.lines(), ["new"], "what the tail gets")
    tail.signal(signal.SIGTERM)


def needs_birth_times(folder):
    """A copy of a directory is told by them."""
    birth = subprocess.run(["stat", "-c", "%W", folder], capture_output=True, check=True).stdout
    if birth.strip() in (b"0", b"-"):
        raise Skip("the file system keeps no birth times")


def cluster_with_backup(cluster, backup):
    """Three members; the second one has issued an event since its backup, which the others hold."""
    cluster[2].produce("/a", "in the backup")
    cluster.wait_equal()
    cluster[2].stop()
    copy_data(cluster[2].data, backup)
    cluster[2].start()
    cluster.wait_ready()
    lost = cluster[2].produce("/a", "behind it")
    cluster.wait_equal()
    return event_key(lost[0])


@test
def restored_member_alone_does_not_produce(folder):
    needs_birth_times(folder)
    backup = os.path.join(folder, "backup")
    with Cluster(folder, 3, "--start-wait", "100ms") as cluster:
        cluster_with_backup(cluster, backup)
        for node in cluster.nodes.values():
            node.stop()
        put_in_place(backup, cluster[2].data)
        for _ in range(2):  # it is no less restored at its second start
            cluster[2].start()
            wait_until(lambda: cluster[2].has_alarm("restored"), "the alarm")
            produce_is_refused(cluster[2], "restored", "--last-member")
            cluster[2].stop()
        cluster[2].start()
        cluster[1].start()
        wait_until(lambda: cluster[2].has_alarm("copy"), "a member knows more")
        expect(not cluster[2].has_alarm("restored"), "the alarm stands after an answer")
        produce_is_refused(cluster[2], "copy")


@test
def consumer_of_a_restored_cluster_misses_nothing(folder):
    """All members go back to their backups: nobody knows what was issued behind them."""
    needs_birth_times(folder)
    cursor = os.path.join(folder, "cursor")
    with Cluster(folder, 3, "--start-wait", "300ms") as cluster:
        nodes = cluster.nodes.values()
        for node in nodes:
            node.produce("/a", "in the backup")
        cluster.wait_equal()
        for node in nodes:
            node.stop()
            copy_data(node.data, node.data + ".backup")
        cluster.start()
        lost = [node.produce("/a", "lost", "lost too")[0] for node in nodes]
        cluster.wait_equal()
        expect_equal(len(consume(cluster[1], cursor)), 9, "events before")
        for node in nodes:
            node.stop()
            put_in_place(node.data + ".backup", node.data)
        cluster.start()
        new = [node.produce("/a", f"new {node.number}")[0] for node in nodes]
        expect(min(map(event_key, new)) > max(map(event_key, lost)), "ids repeat", lost, new)
        cluster.wait_equal()
        expect_equal(len(consume(cluster[1], cursor)), 3, "what the consumer gets")


@test
def member_without_its_newest_log_asks_the_others(folder):
    """Its ids were in it: who has read those events would pass over new ones of the same ids."""
    with Cluster(folder, 3, "--start-wait", "100ms") as cluster:
        cluster[2].produce("/a", "in tables")
        cluster.wait_equal()
        cluster[2].restart()
        cluster.wait_ready()
        lost = cluster[2].produce("/a", "in the log")
        cluster.wait_equal()
        events = cluster.check_same_events()
        for node in cluster.nodes.values():
            node.kill()
        for path in files(cluster[2].folder, "log", ".log"):
            os.unlink(path)
        for _ in range(2):  # it is no less missing at its second start
            cluster[2].start()
            wait_until(lambda: cluster[2].has_alarm("restored"), "the alarm")
            produce_is_refused(cluster[2], "another member")
            cluster[2].kill()
        cluster[2].start()
        cluster[1].start()
        wait_until(cluster[2].may_produce, "it produces")
        new = cluster[2].produce("/a", "new")
        expect(event_key(new[0]) > event_key(lost[0]), "an id is given out again", lost, new)
        cluster[3].start()
        cluster.wait_equal()
        expect_equal(cluster.check_same_events()[:-1], events, "events")


@test
def last_member_goes_on_when_told_so(folder):
    backup = os.path.join(folder, "backup")
    with Cluster(folder, 3, "--start-wait", "100ms") as cluster:
        lost = cluster_with_backup(cluster, backup)
        for node in cluster.nodes.values():
            node.stop()
        put_in_place(backup, cluster[2].data)
        cluster[2].options += ["--last-member"]
        cluster[2].start()
        wait_until(cluster[2].may_produce, "it produces")
        first = event_key(cluster[2].produce("/a", "new")[0])
        expect(first > lost, "an id is given out twice", lost, first)
        cluster[2].stop()
        cluster[2].options.remove("--last-member")
        cluster[2].start()
        wait_until(cluster[2].may_produce, "it produces without the flag")
        second = event_key(cluster[2].produce("/a", "newer")[0])
        expect(second[0] == first[0] + 1, "a member's ids jump", first, second)


@test
def moved_member_goes_on_when_another_has_answered(folder):
    with Cluster(folder, 2, "--start-wait", "100ms") as cluster:
        cluster[2].produce("/a", "old")
        cluster.wait_equal()
        cluster[2].stop()
        moved = os.path.join(folder, "moved")
        copy_data(cluster[2].data, moved)
        put_in_place(moved, cluster[2].data)
        cluster[2].start()
        cluster.wait_ready()
        expect_equal(event_key(cluster[2].produce("/a", "new")[0])[1], 2, "its actor")
        expect_equal(cluster[2].alarms(), [], "alarms")
        cluster[1].stop()
        cluster[2].stop()
        cluster[2].start()  # the directory is its own now
        wait_until(cluster[2].may_produce, "it produces alone")


@test
def member_whose_files_were_written_over_is_restored(folder):
    """By a tool that writes into the files it finds, or leaves out those that look the same."""
    needs_birth_times(folder)
    backup = os.path.join(folder, "backup")
    with Cluster(folder, 2, "--start-wait", "100ms") as cluster:
        cluster[2].produce("/a", "old")
        cluster.wait_equal()
        stamp_path = os.path.join(cluster[2].data, "stamp")
        wait_until(lambda: os.path.exists(stamp_path), "the stamp")
        copy_data(cluster[2].data, backup)  # as it runs
        for node in cluster.nodes.values():
            node.stop()
        with open(os.path.join(backup, "stamp"), "rb") as old:
            with open(os.path.join(cluster[2].data, "stamp"), "r+b") as stamp:
                stamp.write(old.read())
        cluster[2].start()
        wait_until(lambda: cluster[2].has_alarm("restored"), "the alarm")


def texts(node):
    return sorted({event["data"] for event in node.events("-n", "/a")})


def check_reverted(folder, *names, alone_count=50):
    """A member is reverted, goes on alone with ids that the others know, and is rescued."""
    snapshot = os.path.join(folder, "snapshot")
    with Cluster(folder, 3, "--start-wait", "100ms") as cluster:
        node = cluster[1]
        node.produce("/a", "old")
        cluster.wait_equal()
        node.stop()
        copy_data(node.data, snapshot)
        node.start()
        cluster.wait_ready()
        known = [f"known {n}" for n in range(100)]
        node.produce_lines("/a", known)
        cluster.wait_equal()
        for each in cluster.nodes.values():
            each.stop()
        revert(node, snapshot, *names)
        node.start()
        wait_until(node.may_produce, "it produces alone")
        alone = [f"alone {n}" for n in range(alone_count)]
        node.produce_lines("/a", alone)
        cluster[2].start()
        cluster[3].start()
        wait_until(lambda: "forked after" in alarm(node, "forked_strand"), "where it forked")
        node.weir("cluster", "rescue", "--yes", seconds=60)
        wait_until(lambda: "Restart" in alarm(node, "forked_strand"), "what to do then")
        for each in (node, cluster[2]):
            lost = each.weir("cluster", "lost", "1", "60..100", "--yes", status=None)
            expect(lost.status != 0, "what members hold is given up", lost)
        expect(node.weir("cluster", "verify", status=None).status != 0, "verify says equal")
        verdicts = cluster[2].weir("cluster", "verify", status=None).stdout
        expect("missing events of actor 1" not in verdicts, "the branch counts as lag", verdicts)
        node.restart()  # as ever, with the actor that it had
        cluster.wait_ready()
        cluster.wait_equal()
        cluster.check_same_events()
        expect_equal(texts(node), sorted(["old", *known, *alone]), "all that was acknowledged")
        wait_until(lambda: not node.alarms(), "no alarm")


def alarm(node, code):
    return next((a["text"] for a in node.alarms() if a["code"] == code), "")


@test
def reverted_member_that_went_on_alone_loses_nothing(folder):
    check_reverted(folder, "log", "identity", alone_count=500)  # its branch passes the seal


@test
def member_with_a_reverted_log_that_went_on_alone_loses_nothing(folder):
    check_reverted(folder, "log")


if __name__ == "__main__":
    main()
