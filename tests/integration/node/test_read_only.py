#!/usr/bin/env python3
"""weir-server --read-only: serves any directory, and writes nothing there."""

import glob
import json
import os
import shutil
import subprocess

from harness.read_only import Reader, state_of
from harness.released import extract
from harness.small_disk import small_disk
from harness.weir_test import Process, Server, Skip, expect, expect_equal, main, test


def filled(folder):
    """A node that was killed, and what it holds."""
    server = Server(folder)
    server.produce_lines("/a/b", [f"b{number}" for number in range(3000)])
    server.produce_lines("/a/c", [f"c{number}" for number in range(300)])
    server.stop()
    server.start()
    server.produce("/a/d", "last")
    events = server.events()
    server.kill()
    return events


def check(folder, events, **options):
    """Everything that reads works, produce is refused, nothing below the directory changes."""
    before = state_of(os.path.join(folder, "data"))
    reader = Reader(folder, **options)
    expect_equal(reader.events(), events, "events")
    some = [event for event in events if event["namespace"] == "/a/c"]
    expect_equal(reader.events("-n", "/a/c"), some, "events of one namespace")
    names = reader.weir("namespaces", "/a/*").stdout
    expect(all(name in names for name in ("/a/b", "/a/c", "/a/d")), "namespaces", names)
    last = reader.weir("last", "-n", "/a/*", "1", "--output", "json").json_lines()
    expect_equal(last, events[-1:], "the last event")
    expect("last" in reader.weir("get", events[-1]["id"]).stdout, "get")
    tail = reader.weir_start("consume", "--tail", "-n", "/a/d", "--output", "json")
    tail.stdout.wait_line("last")
    tail.kill()
    result = reader.weir("produce", "-n", "/a", "-d", "x", status=1)
    expect("--read-only" in result.stderr, "the reason is not said", result)
    result = reader.weir("produce", "-n", "/a", "--lines", "-", stdin="x\ny\n", status=1)
    expect("--read-only" in result.stderr, "a stream does not say the reason", result)
    reader.stop()
    expect_equal(state_of(reader.data), before, "the directory")


@test
def a_directory_of_a_killed_node_is_served_and_not_touched(folder):
    events = filled(folder)
    check(folder, events)
    Server(folder).stop()  # which starts as if nothing had been


@test
def a_full_disk_and_a_read_only_one_are_served(folder):
    with small_disk(folder, 100) as disk:
        events = filled(disk)
        with open(os.path.join(disk, "filler"), "wb", buffering=0) as file:
            try:
                while True:
                    file.write(b"x" * 4096)
            except OSError:
                pass
        check(disk, events)
        remount = ["mount", "-o", "remount,ro", disk]
        if subprocess.run(remount, capture_output=True, timeout=30, check=False).returncode:
            raise Skip("cannot mount read-only here")
        check(disk, events)
        process = Process(Server(disk, start=False).arguments())
        expect_equal(process.wait(), 1, "exit status of an ordinary start")
        expect("--read-only" in process.stderr.text(), "the remedy", process.stderr.text())


@test
def without_room_for_an_index_all_is_served(folder):
    if os.getuid() != 0 or not shutil.which("unshare"):
        raise Skip("needs root and unshare, to mount")
    events = filled(folder)
    # The folder and the server may lie below /tmp: both are open before that is covered.
    script = """
        cd "$0" && unset TMPDIR && exec 9< "$1" && shift
        for place in /tmp /var/tmp /dev/shm; do
            mount -t tmpfs -o size=1m tmpfs $place || { echo "ready: native 0" >&2; exit 77; }
        done
        exec /proc/self/fd/9 "$@"
    """
    prefix = ("unshare", "--mount", "sh", "-c", script, folder)
    reader = Reader(folder, start=False, prefix=prefix)
    reader.data = "data"
    before = state_of(os.path.join(folder, "data"))
    reader.start()
    if reader.port == 0:
        raise Skip("cannot mount here")
    expect("the index is missing" in reader.process.stderr.text(), "no word of it")
    expect_equal(reader.events(), events, "events")
    some = [event for event in events if event["namespace"] == "/a/c"]
    expect_equal(reader.events("-n", "/a/c"), some, "events of one namespace")
    expect("last" in reader.weir("last", "-n", "/a/*", "1").stdout, "the last event")
    reader.stop()
    expect_equal(state_of(os.path.join(folder, "data")), before, "the directory")


@test
def a_directory_of_somebody_else_is_served(folder):
    if os.getuid() != 0 or not shutil.which("setpriv"):
        raise Skip("needs root and setpriv")
    events = filled(folder)
    subprocess.run(["chmod", "-R", "o+rX", folder], check=True, timeout=30)
    user = ("setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups")
    check(folder, events, prefix=user)


@test
def a_damaged_directory_is_served_but_for_what_is_damaged(folder):
    events = filled(folder)
    data = os.path.join(folder, "data")
    log = max(glob.glob(os.path.join(data, "log", "*.log")), key=os.path.getsize)
    with open(log, "r+b") as file:
        file.seek(20)
        byte = file.read(1)
        file.seek(20)
        file.write(bytes([byte[0] ^ 1]))
    before = state_of(data)
    reader = Reader(folder)
    reader.process.stderr.wait_line("is damaged at byte")
    some = [event for event in events if event["namespace"] == "/a/c"]
    expect_equal(reader.events("-n", "/a/c"), some, "events of /a/c")
    reader.stop()
    expect_equal(state_of(data), before, "the directory")


@test
def a_directory_that_a_released_version_has_left_is_served(folder):
    extract("6bf7308", folder)
    for name in ("clean", "killed"):
        with open(os.path.join(folder, f"{name}.json"), encoding="utf-8") as file:
            events = [json.loads(line) for line in file]
        os.rename(os.path.join(folder, name), os.path.join(folder, "data"))
        before = state_of(os.path.join(folder, "data"))
        reader = Reader(folder)
        expect_equal(reader.events(), events, f"events of {name}")
        reader.stop()
        expect_equal(state_of(reader.data), before, "the directory")
        os.rename(reader.data, os.path.join(folder, name))


@test
def the_index_of_a_killed_reader_goes_at_the_next_start(folder):
    events = filled(folder)

    def indexes():
        return set(glob.glob(os.path.join(folder, "weir-index-*")))

    killed = Reader(folder, env={"TMPDIR": folder})
    left = indexes()
    expect_equal(len(left), 1, "its own index")
    killed.kill()
    second = Reader(folder, env={"TMPDIR": folder})
    its_own = indexes()
    expect(len(its_own) == 1 and its_own != left, "what was left", its_own)
    third = Reader(folder, env={"TMPDIR": folder})
    expect(len(indexes()) == 2 and its_own < indexes(), "what is in use", indexes())
    some = [event for event in events if event["namespace"] == "/a/c"]
    expect_equal(second.events("-n", "/a/c"), some, "events of one namespace")
    second.stop()
    third.stop()
    expect_equal(indexes(), set(), "what is left in the end")


@test
def what_cannot_be_read_is_named(folder):
    os.mkdir(os.path.join(folder, "data"))
    process = Process(Reader(folder, start=False).arguments())
    expect_equal(process.wait(), 1, "exit status")
    text = process.stderr.text()
    expect("is not a readable weir data directory" in text, "text", text)
    os.rmdir(os.path.join(folder, "data"))
    server = Server(folder)
    process = Process(Reader(folder, start=False).arguments())
    expect_equal(process.wait(), 1, "exit status")
    expect("in use by process" in process.stderr.text(), "text", process.stderr.text())
    server.stop()


if __name__ == "__main__":
    main()
