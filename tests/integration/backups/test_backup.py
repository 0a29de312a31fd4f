#!/usr/bin/env python3
"""Backups without points: complete, only what is new, and continued wherever one was ended."""

import json
import os
import random
import re

from harness.backups import Relay, without_points
from harness.cluster import Cluster, damage_tables
from harness.cursors import bare
from harness.data_files import copy_data
from harness.load import Producer
from harness.small_disk import small_disk
from harness.weir_test import Server, expect, expect_equal, main, run_weir, test, test_seed
from harness.weir_test import wait_until

FAILED, KILLED = 1, -9
ROOM_MB = 6


def fill(server, megabytes, namespace="/a"):
    """Events that cannot be compressed much."""
    text = random.Random(1).randbytes(megabytes << 19).hex()
    server.produce_lines(namespace, [text[at : at + 1024] for at in range(0, len(text), 1024)])


def add(server, path, *options, **more):
    result = server.weir(*options, "backup", path, "--output", "json", seconds=60, **more)
    return json.loads(result.stdout)


def verify(path):
    return json.loads(run_weir("backup", "--verify", path, "--output", "json").stdout)


def administrator(server):
    return {"WEIR_TOKEN": server.weir("access", "add", "root", "--admin").stdout.strip()}


@test
def a_run_adds_what_is_new(folder):
    server, path = Server(folder), without_points(folder, "backup")
    server.produce_lines("/a", [str(number) for number in range(1000)])
    there = add(server, path)["new_events"]
    expect(there >= 1000, "events are missing", there)
    first = os.path.join(path, "000001.chunks")
    before = os.stat(first)
    expect_equal(add(server, path)["new_events"], 0, "new events")
    server.produce("/b", "x", "y")
    expect_equal(add(server, path)["new_events"], 2, "new events")
    expect_equal(verify(path)["events"], there + 2, "events")
    expect_equal(os.stat(first).st_mtime_ns, before.st_mtime_ns, "time of the first file")
    for name, mode in ((".", 0o700), ("backup", 0o600), ("000002.chunks", 0o600)):
        expect_equal(os.stat(os.path.join(path, name)).st_mode & 0o777, mode, f"mode of {name}")
    result = server.weir("backup", path)
    expect("0 new events" in result.stdout, "not said", result)


@test
def a_refused_run_neither_reserves_a_directory_nor_harms_a_backup(folder: str) -> None:
    server = Server(folder)
    new, old = without_points(folder, "new"), without_points(folder, "old")
    shop = {"WEIR_TOKEN": server.weir("access", "add", "shop", "--read", "/a").stdout.strip()}
    add(server, old)
    before = sorted(os.listdir(old)), verify(old)
    server.produce("/a", "x")
    for path in (new, old):
        server.weir("backup", path, env=shop, status=FAILED)
    server.weir("backup", new, "--keep", "1d")
    expect_equal((sorted(os.listdir(old)), verify(old)), before, "the earlier backup")


@test
def a_run_that_was_killed_is_continued(folder):
    server, path = Server(folder), without_points(folder, "backup")
    fill(server, 8)
    root = administrator(server)
    relay = Relay(server.port, 4 << 20, closes=False)
    run = server.weir_start("-H", relay.address, "backup", path, env=root)
    file = os.path.join(path, "000001.chunks")
    expect(relay.is_silent.wait(60), "the backup is too small")
    wait_until(lambda: os.path.exists(file) and os.path.getsize(file) > 2 << 20, "chunks")
    second = server.weir("backup", path, status=FAILED)
    expect("another weir backup" in second.stderr, "a second run is not refused", second)
    run.kill()
    expect("no complete backup" in run_weir("backup", "--verify", path, status=5).stderr, "whole")
    there = os.path.getsize(file)
    result = add(server, path)
    expect(result["new_events"] < 7000, "events came again", result, there)
    expect(verify(path)["events"] >= 8192, "events are missing")


@test
def a_lost_node_is_replaced_by_another_member(folder):
    with Cluster(folder, 2) as cluster:
        path = without_points(folder, "backup")
        fill(cluster[1], 4)
        fill(cluster[2], 4, "/b")
        root = administrator(cluster[1])
        cluster.wait_equal()
        relay = Relay(cluster[1].port, 3 << 20, closes=True)
        result = cluster[1].weir("-H", relay.address, "backup", path, env=root, status=None)
        expect(result.status == FAILED, "it has not failed", result)
        expect("run the same command again" in result.stderr, "no remedy", result)
        relay = Relay(cluster[1].port, 2 << 20, closes=True)
        both = f"{relay.address},127.0.0.1:{cluster[2].port}"
        result = add(cluster[2], path, "-H", both, env=root)
        expect(relay.is_silent.is_set(), "the first node was not lost")
        expect(result["new_events"] < 7500, "events came again", result)
        expect_equal(verify(path)["events"], cluster[2].status()["events"], "events")


@test
def producers_go_on_meanwhile(folder):
    server, path = Server(folder), without_points(folder, "backup")
    producers = [Producer(server, name, f"/{name}") for name in "abc"]
    for producer in producers:
        producer.process.stdout.wait_count(1000, 60)
    for _ in range(5):
        acknowledged = sum(len(producer.acknowledged()) for producer in producers)
        add(server, path)
        expect(verify(path)["events"] >= acknowledged, "events are missing", acknowledged)
    for producer in producers:
        producer.finish()
    add(server, path)
    expect_equal(verify(path)["events"], server.status()["events"], "events")


@test
def a_full_disk_is_named_and_then_continued(folder):
    with small_disk(folder, ROOM_MB) as disk:
        server, path = Server(folder), without_points(disk, "backup")
        fill(server, ROOM_MB - 2)
        other = os.path.join(disk, "other")
        with open(other, "wb") as file:
            file.write(bytes(ROOM_MB << 19))
        result = server.weir("backup", path, status=FAILED)
        expect("No space left on device" in result.stderr, "not said", result)
        expect("continues from here" in result.stderr, "no remedy", result)
        os.remove(other)
        add(server, path)
        expect_equal(verify(path)["events"], server.status()["events"], "events")


@test
def damage_is_named_with_its_place(folder):
    server, path = Server(folder), without_points(folder, "backup")
    fill(server, 1)
    add(server, path)
    seed = test_seed(18)
    print(f"# WEIR_TEST_SEED={seed}")
    name = os.path.join(path, "000001.chunks")
    at = random.Random(seed).randrange(os.path.getsize(name))
    with open(name, "r+b") as file:
        file.seek(at)
        byte = file.read(1)[0]
        file.seek(at)
        file.write(bytes([byte ^ 1]))
    result = run_weir("backup", "--verify", path, status=FAILED)
    expect(f"{name} is damaged at byte " in result.stderr, "the file is not named", result)
    place = int(result.stderr.split("at byte ")[1].split(":")[0])
    expect(place <= at < place + 20_000, "another place", at, result)


@test
def nothing_is_added_to_a_backup_that_lacks_a_file(folder):
    server, path = Server(folder), without_points(folder, "backup")
    name = os.path.join(path, "000001.chunks")
    server.produce("/a", "1", "2")
    add(server, path)
    server.produce("/a", "3")
    os.truncate(name, os.path.getsize(name) - 1)
    result = server.weir("backup", path, status=FAILED)
    expect(f"{name} has " in result.stderr, "the short file is not named", result)
    os.remove(name)
    result = server.weir("backup", path, status=FAILED)
    expect(f"cannot read {name}: " in result.stderr, "the file is not named", result)
    os.remove(os.path.join(path, "backup"))
    result = run_weir("backup", "--verify", path, status=5)
    expect("the file backup is missing" in result.stderr, "another reason", result)


def is_whole_or_gives_up(server, path):
    """Whether a backup ends well. If it does not, what the alarms name is given up."""
    if server.weir("backup", path, status=None).status == 0:
        return True
    alarms = server.weir("cluster", "status").stdout
    for actor, lost in re.findall(r"lost (\d+) (\d+\.\.\d+)", alarms):
        server.weir("cluster", "lost", actor, lost, "--yes", status=None)
    return False


@test
def what_a_damaged_node_still_has_is_saved(folder):
    server = Server(folder, env={"WEIR_COMPRESSION": "none"})
    path = without_points(folder, "backup")
    fill(server, 8)
    server.restart()
    server.stop()
    damage_tables(os.path.join(server.data, "log"))
    server.start()
    result = server.weir("backup", path, status=FAILED)
    expect("the backup has the events of actor 1 up to" in result.stderr, "no remedy", result)
    events = verify(path)["events"]
    expect(0 < events < server.status()["events"], "events in the backup", events)
    # The damage is in the middle of a produce.
    wait_until(lambda: is_whole_or_gives_up(server, path), "a whole backup", 60)
    last = bare(server.status()["cursor"]).strip("@").split(".")[0]
    with open(os.path.join(path, "backup"), encoding="utf-8") as file:
        expect(f"held 1 {last} " in file.read(), "what follows is missing", last)


@test
def a_node_that_was_restored_needs_a_new_directory(folder):
    server, path = Server(folder), without_points(folder, "backup")
    server.produce("/a", "1")
    server.stop()
    copy_data(server.data, os.path.join(folder, "copy"))
    server.start().produce("/a", "2")
    events = add(server, path)["new_events"]
    server.stop()
    server.data = os.path.join(folder, "copy")
    server.start()
    expect_equal(add(server, path)["new_events"], 0, "new events")  # it is only behind
    server.produce("/a", "3")
    result = server.weir("backup", path, status=FAILED)
    expect("Name a new directory" in result.stderr, "no remedy", result)
    expect_equal(verify(path)["events"], events, "events that are kept")


@test
def only_a_backup_of_the_same_cluster_is_continued(folder):
    folders = [os.path.join(folder, name) for name in "ab"]
    for name in folders:
        os.mkdir(name)
    servers = [Server(name) for name in folders]
    path = without_points(folder, "backup")
    add(servers[0], path)
    result = servers[1].weir("backup", path, status=FAILED)
    expect("a backup of cluster 'weir' (" in result.stderr, "not refused", result)
    result = servers[0].weir("backup", servers[0].data, status=FAILED)
    expect("not empty" in result.stderr, "a data directory is not refused", result)


if __name__ == "__main__":
    main()
