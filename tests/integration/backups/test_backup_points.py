#!/usr/bin/env python3
"""Backups with points, in directories: following, restoring to a time, generations and damage."""

import contextlib
import glob
import json
import os
import pathlib
import random
import re
import select
import shutil
import signal
import socket
import tempfile
import threading

from harness.backups import (
    add_point, administrator, events_of, fill, follow, generations, head_of, points,
    restored_events, run_restore, shift_times, time_text, verified, without_points,
)  # fmt: skip
from harness.cluster import Cluster, damage_tables
from harness.data_files import copy_data
from harness.pages import Section
from harness.weir_test import (
    ROOT, Server, expect, expect_equal, free_port, main, run_weir, slow_test, test, wait_until,
)  # fmt: skip

FAILED, USAGE, NOT_FOUND, NOT_CURRENT, TERMINATED = 1, 2, 5, 9, 143
LONG = 60


def start(folder):
    return Server(folder), os.path.join(folder, "backup")


def data(events):
    return [event["data"] for event in events]


def numbers(path):
    return [row["generation"] for row in generations(path)]


def wait_for_backup(node, path, env=None):
    """Until the last point has as many events as the node."""
    status = ("status", "--output", "json")
    count = node.weir(*status, env=env).json_lines()[0]["events"]
    wait_until(lambda: verified(path).get("events", -1) >= count, f"{count} events", LONG)


def expect_said(result, *texts):
    for text in texts:
        expect(text in result.stderr, f"{text!r} is not said", result)


@test
def a_follower_outlasts_its_node_and_restores_the_time_before_a_removal(folder):
    node, path = start(folder)
    root = administrator(node)
    node.weir("produce", "-n", "/a", "-d", "1", env=root)
    follower = follow(node, path, env=root)
    wait_for_backup(node, path, root)
    node.stop(LONG)
    follower.stderr.wait_line("has stopped following", LONG)
    node.start().weir("produce", "-n", "/a", "-d", "2", env=root)
    wait_for_backup(node, path, root)
    before, until = events_of(node, root), verified(path)["timestamp"]
    node.weir("rm", "--yes", "--namespace", "/a", env=root)
    node.weir("produce", "-n", "/b", "-d", "3", env=root)
    last = events_of(node, root)
    wait_until(lambda: restored_events(folder, path, env=root) == last, "the removal", LONG)
    expect_equal(restored_events(folder, path, "--until", until, env=root), before, "events")
    follower.signal(signal.SIGTERM)
    expect_equal(follower.wait(LONG), TERMINATED, "exit status")
    expect(root["WEIR_TOKEN"] not in follower.stderr.text(), "the token is in the log")
    for name, mode in ((".", 0o700), ("000001", 0o700), ("000001/0000000001", 0o600)):
        expect_equal(os.stat(os.path.join(path, name)).st_mode & 0o777, mode, f"mode of {name}")


@test
def a_follower_begins_again_when_its_objects_are_deleted(folder):
    node, path = start(folder)
    follower, produced = follow(node, path), []

    def add_event():
        produced.append(str(len(produced)))
        node.produce("/a", produced[-1])
        wait_for_backup(node, path)

    add_event()
    for count, name in enumerate(("000001/0000000001", "000002"), 1):
        add_event()
        follower.signal(signal.SIGSTOP)
        if name == "000002":
            shutil.rmtree(path)
        else:
            os.remove(os.path.join(path, name))
        follower.signal(signal.SIGCONT)
        follower.stderr.wait(
            lambda n=count: follower.stderr.text().count("has deleted") >= n, "a warning", LONG
        )
        if name != "000002":
            follower.stderr.wait_line("point 000002/", LONG)
            shutil.rmtree(os.path.join(path, "000001"), ignore_errors=True)
    wait_until(lambda: "complete" in str(generations(path)[-1:]), "a point", LONG)
    expect_equal(data(restored_events(folder, path)), produced, "events")


@test
def a_follower_adds_a_last_point_when_it_is_stopped(folder):
    node, path = start(folder)

    def stops_in_time():
        follower = follow(node, path, "--every", "1h")
        follower.stderr.wait_line("following: ", LONG)
        node.produce("/a", "saved by a rival that has ended")
        node.weir("backup", path)
        node.produce("/a", "last")
        follower.signal(signal.SIGTERM)
        expect_equal(follower.wait(LONG), TERMINATED, "exit status")
        return "without a last point" not in follower.stderr.text()

    wait_until(stops_in_time, "a last point", 5 * LONG)
    expect_equal(restored_events(folder, path), events_of(node), "events")


@slow_test
def a_follower_stops_although_its_node_hangs(folder):
    node, path = start(folder)
    follower = follow(node, path, "--every", "1h")
    follower.stderr.wait_line("following: ", LONG)
    node.process.signal(signal.SIGSTOP)
    follower.signal(signal.SIGTERM)
    expect_equal(follower.wait(LONG), TERMINATED, "exit status")
    follower.stderr.wait_line("without a last point", LONG)


@test
def a_restore_names_its_point_and_warns_of_what_it_undoes(folder):
    node, path = start(folder)
    new = os.path.join(folder, "new")
    node.produce("/a", "1")
    first = add_point(node, path)["timestamp"]
    node.produce("/a", "2")
    expect_equal(add_point(node, path)["new_events"], 1, "new events")
    result = run_restore(path, new, "--until", first)
    expect_said(result, f"point of {first}", "removed tokens work again", "--read-only")
    expect("warning" not in run_restore(path, new + "2").stderr, "the last point has a warning")
    expect_said(run_restore(path, new, "--until", "2001-01-01", status=NOT_FOUND), "--list")
    expect_said(run_restore(path, new, "--until", first, "--join", status=USAGE), "--join")
    run_restore(path, new + "3", "--join")


@test
def a_list_fails_when_the_last_point_is_stale(folder):
    node, path = start(folder)
    first = add_point(node, path)["timestamp"]
    last = add_point(node, path)
    (row,) = generations(path)
    expected = {"generation": 1, "first_point": first, "last_point": last["timestamp"]}
    expected.update(keep_ms=7 * 86400000, cluster=last["cluster"], held=False)
    expect_equal(row, {**expected, "objects": 2, "bytes": last["bytes"], "state": "complete"})
    files = without_points(folder, "files")
    node.weir("backup", files)
    for location in (path, files):
        expect("LAST POINT" in run_weir("backup", "--list", location, "--stale", "1h").stdout, "no")
        stale = ("backup", "--list", location, "--stale", "1ms")
        wait_until(lambda words=stale: run_weir(*words, status=None).status, "an old point")
        expect_said(run_weir(*stale, status=NOT_CURRENT), "the backup has stopped")


@test
def a_plain_backup_undoes_a_removal_and_later_drops_its_bytes(folder: str) -> None:
    node, path = Server(folder, env={"WEIR_COMPRESSION": "none"}), os.path.join(folder, "backup")
    node.produce("/a", "personal")
    before = json.loads(node.weir("backup", path, "--output", "json").stdout)["timestamp"]
    events = events_of(node)
    node.weir("rm", "--namespace", "/a", "--yes")
    node.weir("backup", path)
    expect_equal(restored_events(folder, path, "--until", before), events, "the earlier point")
    expect_equal(restored_events(folder, path), [], "the last point")

    def is_saved() -> bool:
        files = (file for file in pathlib.Path(path).rglob("*") if file.is_file())
        return any(b"personal" in file.read_bytes() for file in files)

    for _ in range(2):  # a week until the renewal, and a week until the deletion
        expect(is_saved(), "the bytes have left too early")
        for generation in pathlib.Path(path).glob("0*"):
            shift_times(generation, -8)
        node.weir("backup", path)
    expect(not is_saved(), "the backup keeps the erased bytes")


@test
def mistakes_in_the_setup_end_a_follower_at_once(folder):
    node, path = start(folder)
    files = without_points(folder, "files")
    node.weir("backup", files)
    expect_said(node.weir("backup", files, "--follow", status=FAILED), "without points")
    expect_said(run_restore(files, path, "--until", "now", status=FAILED), "has no points")
    expect_said(node.weir("backup", node.data, "--follow", status=FAILED), "is not empty")
    for words in (("--every", "1s"), ("--stale", "1m"), ("--list", "--follow"), ("--keep", "x")):
        run_weir("backup", path, *words, status=USAGE)
    run_weir("backup", path, "--follow", "--renew", "now", status=USAGE)
    add_point(node, path)
    add_point(node, path)
    other = Server(os.path.join(folder, "other"), start=False)
    os.mkdir(other.folder)
    other.start()
    expect_said(other.weir("backup", path, "--follow", status=FAILED), "a backup of cluster 'weir'")
    os.remove(os.path.join(path, "000001/0000000001"))
    expect_said(other.weir("backup", path, status=FAILED), "a backup of cluster 'weir'")
    reader = {"WEIR_TOKEN": node.weir("access", "add", "r", "--consume", "**").stdout.strip()}
    administrator(node)
    for env in (reader, {"WEIR_TOKEN": reader["WEIR_TOKEN"][:-4] + "AAAA"}):
        node.weir("backup", path + "2", "--follow", env=env, status=FAILED)


@test
def a_new_generation_lacks_removed_events_and_the_old_one_is_deleted_later(folder):
    node, path = start(folder)
    source = random.Random(1)
    node.produce_lines("/gone", [source.randbytes(200).hex() for _ in range(500)])
    node.produce("/a", "1")
    old = add_point(node, path)
    node.weir("rm", "--yes", "--now", "--namespace", "/gone", seconds=LONG)
    new = add_point(node, path, "--renew", "now")
    expect(new["bytes"] < old["bytes"] / 10, "the removed events were saved", old, new)
    add_point(node, path)
    expect_equal(numbers(path), [1, 2], "generations")
    expect_equal(len(restored_events(folder, path, "--until", old["timestamp"])), 501, "events")
    add_point(node, path, "--keep", "0s")
    expect_equal(sorted(os.listdir(path)), ["000002", "keep"], "generations")
    expect_equal(data(restored_events(folder, path)), ["1"], "events")


@test
def an_old_generation_stays_until_a_newer_one_is_whole(folder):
    node, path = start(folder)
    node.produce("/a", "1")
    for options in (), ("--renew", "now"), ():
        add_point(node, path, *options)
    with open(os.path.join(path, "000002/0000000001"), "r+b") as file:
        file.seek(-4, os.SEEK_END)
        file.write(b"rust")
    result = node.weir("backup", path, "--keep", "0s", status=FAILED, seconds=LONG)
    expect_said(result, "000002/0000000001 is damaged", "--renew now")
    expect_equal(numbers(path), [1, 2], "generations")
    follow(node, path, "--keep", "0s").stderr.wait_line("deleted generation 2", LONG)
    expect_equal(numbers(path), [3], "generations")
    expect_equal(data(restored_events(folder, path)), ["1"], "events")


@test
def a_wrong_clock_neither_hastens_nor_stops_deletions(folder):
    node, path = start(folder)
    for location, days in ((path, -30), (path + "2", 3650)):
        add_point(node, location)
        add_point(node, location, "--renew", "now")
        shift_times(os.path.join(location, "000002"), days)
    add_point(node, path + "2", "--renew", "now", "--keep", "0s")
    add_point(node, path, "--renew", "60d")
    expect_equal((numbers(path), numbers(path + "2")), ([1, 2], [3]), "generations")


@slow_test
def a_follower_renews_by_age_and_joins_the_generation_of_another_run(folder):
    node, path = start(folder)
    node.produce("/a", "1")
    follower = follow(node, path)
    wait_for_backup(node, path)
    add_point(node, path, "--renew", "now", "--keep", "0s")
    node.produce("/a", "2")
    wait_until(lambda: any(key[:6] == "000002" for key, _ in points(follower)), "a point", LONG)
    follower.kill()
    follower = follow(node, path, "--renew", "1s", "--keep", "0s")
    follower.stderr.wait_line("deleted generation 2", LONG)
    follower.kill()
    expect_equal(data(restored_events(folder, path)), ["1", "2"], "events")


@slow_test
def a_node_that_was_reverted_gets_a_new_generation(folder):
    node, path = start(folder)
    node.produce("/a", "1")
    node.stop(LONG)
    copy_data(node.data, os.path.join(folder, "copy"))
    node.start().produce("/a", "2")
    follower = follow(node, path)
    wait_for_backup(node, path)
    node.stop(LONG)
    node.data = os.path.join(folder, "copy")
    node.start().produce("/a", "3")
    until = follower.stderr.wait_line(r"no node has: restore it with --until (\S+)", LONG)[1]
    follower.stderr.wait_line("point 000002/", LONG)
    expect_equal(data(restored_events(folder, path, "--until", until)), ["1", "2"], "old events")
    expect_equal(data(restored_events(folder, path)), ["1", "3"], "events")


@slow_test
def a_node_that_lacks_saved_events_does_not_replace_their_generation(folder):
    path = os.path.join(folder, "backup")
    renew = ("backup", path, "--renew", "now", "--keep", "0s")
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal(LONG)
        cluster[2].stop(LONG)
        cluster[1].produce("/a", "1")
        cluster[1].weir("backup", path, "--keep", "7d", status=NOT_CURRENT, seconds=LONG)
        cluster[1].stop(LONG)
        shift_times(os.path.join(path, "000001"), 1)  # the next generation has earlier times
        cluster[2].options.append("--start-wait=100ms")
        result = cluster[2].start().weir(*renew, status=NOT_CURRENT, seconds=LONG)
        expect_equal(data(restored_events(folder, path)), ["1"], "events")
        expect_said(result, "generation 2 must wait")
        cluster.wait_ready(LONG)
        cluster[2].weir("cluster", "retire", "1", "--yes", "--force", seconds=LONG)
        result = cluster[2].weir(*renew[:5], "7d", seconds=LONG)
        until = re.search(r"no member has: restore it with --until (\S+)", result.stderr)
        expect(until, "the loss is not said", result)
        expect_equal(numbers(path), [1, 2], "generations")
        # The point has the forced retirement, so the event is hidden until it is stored again.
        restored = Server(tempfile.mkdtemp(dir=folder), start=False)
        run_restore(path, restored.data, "--until", until[1])
        restored.start()
        wait_until(lambda: data(events_of(restored)) == ["1"], "the restored event", LONG)


@test
def damage_in_a_generation_with_later_times_is_reported(folder):
    node, path = start(folder)
    old = os.path.join(path, "000001")
    node.produce("/a", "1")
    add_point(node, path)
    node.produce("/a", "2")
    node.weir("backup", path, "--renew", "now")
    shift_times(old, 1)
    first, second = (generations(path)[0][key] for key in ("first_point", "last_point"))
    name = os.path.join(old, "0000000002")
    os.truncate(name, os.path.getsize(name) - 1)
    result = run_restore(path, os.path.join(folder, "a"), "--until", second, status=FAILED)
    expect_said(result, f"--until {first}")
    os.truncate(name, 10)
    newer = generations(path)[1]["last_point"]
    result = run_restore(path, os.path.join(folder, "b"), "--until", second, status=FAILED)
    expect_said(result, "0000000002 is damaged", f"--until {first}", f"--until {newer}")
    os.truncate(os.path.join(old, "0000000001"), 10)
    for name, until in (("c", "now"), ("d", newer)):
        result = run_restore(path, os.path.join(folder, name), "--until", until)
        expect_said(result, "generation 1 cannot be searched", "from generation 2")


@slow_test
def a_backup_of_a_node_that_is_cut_off_becomes_stale(folder):
    path = os.path.join(folder, "backup")
    once = ("backup", path, "--keep", "7d")
    stale = ("backup", "--list", path, "--stale")
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal(LONG)
        node = cluster[1]
        wait_until(lambda: node.weir(*once, status=None, seconds=LONG).status == 0, "a run", LONG)
        shift_times(os.path.join(path, "000001"), -1)
        cluster[2].kill()
        follower = follow(node, path)
        follower.stderr.wait_line("following: ", LONG)
        expect_said(run_weir(*stale, "1h", status=NOT_CURRENT), "other members")
        run_weir(*stale, "2d")
        follower.kill()
        cluster[2].start()
        wait_until(lambda: node.weir(*once, status=None, seconds=LONG).status == 0, "a run", LONG)
        run_weir(*stale, "1h")


@test
def damage_is_named_with_the_last_point_before_it(folder):
    node, whole = start(folder)
    times = []
    for number in range(3):
        node.produce("/a", str(number))
        times.append(add_point(node, whole)["timestamp"])

    def flip(at):
        return lambda old: old[:at] + bytes([old[at] ^ 1]) + old[at:][1:]

    def first(_):
        with open(os.path.join(whole, "000001/0000000001"), "rb") as file:
            return file.read()

    path, new = os.path.join(folder, "damaged"), os.path.join(folder, "new")
    for number, change, cause in (
        (2, None, "is missing"),
        (2, flip(-1), "is damaged: the chunk at byte"),
        (2, first, "is damaged: it is a copy of 000001/0000000001"),
        (3, flip(30), "is damaged: its head"),
        (3, flip(300), "is damaged: its list"),
        (3, flip(-1), "is damaged: the chunk at byte"),
        (3, lambda old: old[:-1], "bytes instead of"),
    ):
        shutil.rmtree(path, ignore_errors=True)
        shutil.copytree(whole, path)
        name = os.path.join(path, f"000001/{number:010}")
        with open(name, "rb") as file:
            old = file.read()
        os.remove(name)
        if change:
            with open(name, "wb") as file:
                file.write(change(old))
        said = (name, cause, f"--until {times[number - 2]}", "--renew now")
        expect_said(run_weir("backup", "--verify", path, status=FAILED), *said)
        expect_said(run_restore(path, new, status=FAILED), *said)
        if not change or number == 3:
            expect_said(run_weir("backup", "--list", path, status=FAILED), *said)
        if not change:
            expect_equal(data(restored_events(folder, path, "--until", times[0])), ["0"], "events")
    expect_said(node.weir("backup", path), "bytes instead of", "beginning generation 2")
    expect_equal(data(restored_events(folder, path)), ["0", "1", "2"], "events")
    expect_equal([row["state"] for row in generations(path)], ["damaged", "complete"], "states")
    expect_equal(run_weir("backup", "--list", path).stderr, "", "the advice after a renewal")
    result = run_weir("backup", "--verify", path, status=FAILED)
    expect_said(result, "bytes instead of", "Generation 2 is whole")
    expect("--renew now" not in result.stderr, "the remedy is advised again", result)


@slow_test
def an_unfinished_generation_is_continued_and_not_restored(folder):
    node, path = start(folder)
    fill(node, 10)
    add_point(node, path)
    add_point(node, path, "--renew", "now")
    first, *others = sorted(glob.glob(os.path.join(glob.escape(path), "000002/*")))
    with open(first, "rb") as file:
        head = head_of(file.read())
    expect(others and head["point"] == 0, "the first object is a point", head)
    for name in others:
        os.remove(name)
    expect_equal([row["state"] for row in generations(path)], ["complete", "unfinished"], "states")
    until = time_text(head["time"])
    expect_said(run_restore(path, path + "-new", "--until", until), "from generation 1")
    added = add_point(node, path, "--keep", "0s")
    expect_equal(added["new_events"], node.status()["events"] - head["events"], "new events")
    expect_equal(numbers(path), [2], "generations")
    expect_equal(verified(path)["events"], node.status()["events"], "events")


@slow_test
def a_damaged_node_gives_a_partial_point(folder):
    node, path = Server(folder, env={"WEIR_COMPRESSION": "none"}), os.path.join(folder, "backup")
    fill(node, 4)
    node.stop(LONG)
    node.start(LONG).stop(LONG)
    damage_tables(os.path.join(node.data, "log"))
    result = node.start().weir("backup", path, "--keep", "7d", status=FAILED)
    expect_said(result, "the backup has the events of actor 1 up to")
    expect_equal([row["state"] for row in generations(path)], ["partial"], "states")
    expect_said(run_weir("backup", "--list", path, "--stale", "1h", status=NOT_CURRENT), "damaged")
    expect_said(run_restore(path, path + "-new"), "lacks events that were damaged")


def relay_and_spoil(listener, port, text):
    """Passes connections on to the port, one at a time, and changes the last byte of the text."""
    with contextlib.suppress(OSError):
        while True:
            client, _ = listener.accept()
            with client, socket.create_connection(("127.0.0.1", port)) as node:
                before = b""
                with contextlib.suppress(OSError):
                    while ready := select.select([client, node], [], [])[0][0]:
                        if not (piece := ready.recv(65536)):
                            break
                        if ready is client:
                            node.sendall(piece)
                            continue
                        both = (before + piece).replace(text, text[:-1] + b"?")
                        client.sendall(both[len(before) :])
                        before = both[-len(text) :]


@slow_test
def a_strand_that_always_breaks_does_not_begin_generations_without_end(folder):
    node, path = Server(folder, env={"WEIR_COMPRESSION": "none"}), os.path.join(folder, "backup")
    fill(node, 12)
    add_point(node, path)
    text = random.Random(2).randbytes(16).hex()
    node.produce("/a", text)
    root = administrator(node)  # without a token, the backup would change to the Unix socket
    with socket.create_server(("127.0.0.1", 0)) as listener:
        arguments = (listener, node.port, text.encode())
        threading.Thread(target=relay_and_spoil, args=arguments, daemon=True).start()
        follower = follow(node, path, "-H", f"127.0.0.1:{listener.getsockname()[1]}", env=root)

        def is_settled():
            said = follower.stderr.text()
            return said.count("do not continue after") >= 3 or "generation 3" in said

        follower.stderr.wait(is_settled, "three failures", 5 * LONG)
        follower.kill()
    expect("generation 3" not in follower.stderr.text(), "the generations do not end")
    add_point(node, path, env=root)
    wait_for_backup(node, path, root)


@test
def the_manual_undoes_a_removal(folder):
    node = Server(folder)
    ports = {3000: node.port, 3001: free_port()}
    with Section("backups.md", "Undoing a mistaken rm", folder, ports, administrator(node)) as page:
        page.run_examples()


@test
def the_unit_follows_with_its_token_and_holds_no_connection(folder):
    node, path = start(folder)
    with open(os.path.join(folder, "token"), "w", encoding="ascii") as file:
        file.write(administrator(node)["WEIR_TOKEN"])
    with open(os.path.join(ROOT, "deploy/systemd/weir-backup@.service"), encoding="utf-8") as file:
        line = re.search(r"(?m)^ExecStart=/usr/bin/weir (.*) \$OPTIONS$", file.read())[1]
    words = [word.replace("${CREDENTIALS_DIRECTORY}", folder) for word in line.split()]
    node.weir_start(*words, path, "--every", "1h").stderr.wait_line("following: ", LONG)
    # It would keep the node from dropping stubs. `status` itself has a connection.
    wait_until(lambda: node.status()["connections"] == 1, "no connection", LONG)


if __name__ == "__main__":
    main()
