#!/usr/bin/env python3
"""The command gives out the cursors of HTTP, and a cursor file is one such line."""

import os
from pathlib import Path

from harness.cluster import Member
from harness.cursors import bare
from harness.http_requests import ask
from harness.link_tools import FAILURE, GONE, start
from harness.released import Programs
from harness.weir_test import Server, expect, expect_equal, main, run_weir, slow_test, test

RAW = ("consume", "-n", "/a", "--output", "raw", "--on-gone", "fail")
TIMED_OUT = 7


def over_http(node: Server, query: str) -> dict:
    return ask(node, "GET", f"/events/a?{query}", None, {"Accept": "application/json"}).json()


@test
def each_cursor_of_the_command_works_over_http_and_only_in_its_cluster(folder: str) -> None:
    node, other, file = start(folder, "node"), start(folder, "other"), Path(folder, "cursor")
    node.produce("/a", "old")
    node.weir(*RAW, "--cursor-file", str(file))
    node.weir("subscriptions", "create", "s", "--from", "end")
    tail = node.weir_start("consume", "--tail", "--all-marks", "--output", "json")
    idle = node.weir_start("consume", "--tail", "--heartbeat", "10ms")
    cursors = {
        "file": file.read_text().removesuffix("\n"),
        "status": node.cursor(),
        "show": node.weir("subscriptions", "show", "s", "-o", "json").json_lines()[0]["cursor"],
        "mark": tail.stdout.wait_line("caught-up").string.split('"')[-2],
        "heartbeat": idle.stderr.wait_line("heartbeat").string.split()[-1],
    }
    expect_equal(cursors["status"], ask(node, "GET", "/status").json()["cursor"])
    node.produce("/a", "new")
    for name, cursor in cursors.items():
        events = over_http(node, f"from={cursor}")["events"]
        expect_equal([event["data"] for event in events], ["new"], name)
        expect_equal(node.weir(*RAW, "--from", cursor, "--after", cursor).lines, ["new"], name)
        expect("another cluster" in other.weir(*RAW, "-s", cursor, status=FAILURE).stderr, name)
    expect_equal(len(over_http(node, f"from={cursors['file']}%0D%0A")["events"]), 1, "a whole file")
    file.write_text(over_http(node, "limit=1")["cursor"])
    expect_equal(node.weir(*RAW, "--cursor-file", str(file)).lines, ["new"], "a file from HTTP")


@test
def a_restore_prints_the_cursor_of_its_backup(folder: str) -> None:
    node, backup = start(folder, "node"), os.path.join(folder, "backup")
    node.produce("/a", "old")
    node.weir("backup", backup)
    node.produce("/a", "new")
    said = node.weir("restore", backup, "--data-dir", os.path.join(folder, "restored")).stderr
    cursor = said.partition("--from ")[2].strip()
    expect_equal(node.weir(*RAW, "--from", cursor).lines, ["new"], said)


@test
def the_line_and_the_marks_know_the_removals_before_the_first_read(folder: str) -> None:
    node, file = start(folder, "node"), Path(folder, "cursor")
    node.weir("rm", "--yes", node.produce("/a", "1", "removed", "3")[1])
    node.weir(*RAW, "--limit", "1", "--cursor-file", str(file))
    line = file.read_text().strip()
    expect_equal(node.weir(*RAW, "--from", line).lines, ["3"])
    node.weir(*RAW, "--from", bare(line), status=GONE)
    marks = ("consume", "-n", "/a", "--tail", "--all-marks", "-o", "json", "--from", bare(line))
    notice = node.weir_start(*marks).stdout.wait_line('"gone"').string
    expect_equal(node.weir(*RAW, "--from", notice.split('"')[-2]).stderr, "", "a second notice")


@test
def a_typed_cursor_in_a_file_joins_the_first_cluster_aloud(folder: str) -> None:
    node, file = start(folder, "node"), Path(folder, "cursor")
    node.produce("/a", "read")
    node.weir("export", f"{folder}/archive/")
    for options in ((), ("--quiet",), ("--archive", f"{folder}/archive/")):
        file.write_text(bare(node.cursor()))
        first = node.weir(*RAW, "--cursor-file", str(file), *options)
        expect(first.stderr.count("names no cluster") == 1, f"{options}: no warning", first)
        expect_equal((first.stdout, file.read_text()), ("", node.cursor() + "\n"))


@test
def an_archive_judges_a_cursor_without_a_node(folder: str) -> None:
    node, other = start(folder, "node"), start(folder, "other")
    node.produce("/a", "read")
    cursor = node.cursor()
    node.produce("/a", "unread")
    node.weir("export", f"{folder}/archive/")
    node.stop()
    replay = (*RAW, "--archive", f"{folder}/archive/", "--archive-only", "--from")
    expect_equal(node.weir(*replay, cursor).lines, ["unread"])
    refusal = node.weir(*replay, other.cursor(), status=FAILURE)
    expect("another cluster" in refusal.stderr and not refusal.stdout, "another refusal", refusal)


@test
def a_produce_after_a_cursor_still_waits_for_its_node(folder: str) -> None:
    node = start(folder, "node")
    node.produce("/a", "first")
    after = ("--after", node.cursor(), "--after-timeout", "30s", "--connect-timeout", "60s")
    node.stop()
    waiting = node.weir_start("produce", "-n", "/a", "-d", "second", *after)
    node.start_with()
    expect_equal(waiting.wait(60), 0, "exit status")


@test
def a_node_that_joins_gets_the_whole_after_timeout(folder: str) -> None:
    node = start(folder, "node")
    node.produce("/a", "first")
    after = ("--after", node.cursor(), "--after-timeout")
    node.stop()
    joining = Member(os.path.join(folder, "joining")).start_with(node)
    waiting = joining.weir_start(*RAW, *after, "60s")
    joining.weir(*RAW, *after, "100ms", status=TIMED_OUT, seconds=8)
    node.start_with()
    expect_equal((waiting.wait(60), waiting.stdout.lines()), (0, ["first"]))


@slow_test
def the_three_files_of_the_last_release_become_one(folder: str) -> None:
    node, other = start(folder, "node"), start(folder, "other")
    place = Path(folder, "place")
    place.mkdir()
    words = (*RAW, "--limit", "1", "--cursor-file", str(place / "c"))
    node.weir("rm", "--yes", node.produce("/a", "1", "2", "removed", "4")[2])
    old = {"program": Programs().weir}
    expect_equal(run_weir("-p", str(node.port), *words, **old).lines, ["1"])
    files = ["c", "c.cluster", "c.resume"]
    other.weir(*words, status=FAILURE)
    expect_equal(sorted(os.listdir(place)), files, "after a refusal")
    expect_equal(node.weir(*words).lines, ["2"])
    expect_equal(os.listdir(place), ["c"])
    run_weir("-p", str(node.port), *words, status=2, **old)
    going_back = (*RAW, "--from", (place / "c").read_text().strip(), "--cursor-file", f"{place}/d")
    expect_equal(run_weir("-p", str(node.port), *going_back, **old).lines, ["4"])


if __name__ == "__main__":
    main()
