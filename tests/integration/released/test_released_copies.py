#!/usr/bin/env python3
"""Backups, restores, exports, imports and archives that older commands wrote are still usable.

tests/data/released/README.md says how each recording was made.
"""

import json
import os
import pathlib

from harness.backups import run_restore
from harness.cluster import Member
from harness.released import extract
from harness.resp_client import Resp
from harness.weir_test import Server, expect, expect_equal, main, run_weir, test, wait_until

FAILED = 1
NO_RENEWAL = ("--renew", "5200w")  # so that the recording's age does not matter


def start(node: Member) -> Member:
    wait_until(node.start().may_produce, "the node may produce", 60)
    return node


def start_over(data: pathlib.Path) -> Member:
    """Starts a node over a recorded directory."""
    node = Member(f"{data}-node")
    data.rename(node.data)
    return start(node)


def unpack(folder: str, version: str, name: str) -> pathlib.Path:
    return pathlib.Path(extract(version, os.path.join(folder, "old"), name))


def restore(folder: str, backup: pathlib.Path) -> Member:
    node = Member(os.path.join(folder, "restored"))
    run_weir("backup", "--verify", str(backup))
    run_restore(str(backup), node.data)
    return start(node)


def texts(node: Server, *options: str) -> list[str]:
    return [event["data"] for event in node.events(*options)]


@test
def numbered_events_in_a_backup_that_claims_format_1_are_restored(folder: str) -> None:
    node = restore(folder, unpack(folder, "b3eeece", "numbered_backup") / "backup")
    node.produce("/orders", "y", options=("--expect", "1"))
    found = [(event["number"], event["data"]) for event in node.events()]
    expect_equal(found, [(1, "x"), (2, "y")], "events")


@test
def stored_gaps_in_a_backup_that_claims_format_2_are_restored(folder: str) -> None:
    node = restore(folder, unpack(folder, "3ccab51", "gaps_backup") / "backup")
    with Resp(node.port) as client:
        expect_equal(client.call("XLEN", "q"), 201, "the length")
        values = [int(fields[1]) for _, fields in client.call("XRANGE", "q", "-", "+")]
    expect_equal(values, list(range(1, 402, 2)), "entries")


@test
def imports_without_records_are_taken_over(folder: str) -> None:
    """The export has a, b, and two numbered events in /n. The first of those was removed."""
    old = unpack(folder, "3ccab51", "imports")
    node, export = start_over(old / "data"), str(old / "export.json")
    node.weir("import", export)
    expect_equal(sorted(texts(node)), ["2", "a", "b"], "events after the repeated import")
    for name in "/a", "/n":
        node.weir("rm", "-n", name, "--yes")
    node.weir("import", export)
    expect_equal(texts(node), ["b"], "events after the removals and another import")


@test
def a_cluster_that_an_older_version_restored_accepts_its_ancestors_cursors(folder: str) -> None:
    """The backup had "read" and "saved". One file is after "read", and the other after "lost"."""
    old = unpack(folder, "c074c96", "restored")
    node = start_over(old / "data")
    covered, ahead = (("-n", "/a", "--cursor-file", str(old / n)) for n in ("covered", "ahead"))
    expect_equal(texts(node, *covered, "--limit", "1"), ["saved"])
    expect_equal(texts(node, *covered), ["new"])
    refusal = node.weir("consume", *ahead, status=FAILED)
    expect("may have seen events that are lost" in refusal.stderr, "another refusal", refusal)
    expect_equal(texts(node, *ahead, "--on-restore", "continue"), ["new"])


@test
def locations_that_an_older_command_used_around_a_takeover_are_continued(folder: str) -> None:
    """Only the ancestor had "lost" and "last". The older command added "d" after the takeover."""
    old = unpack(folder, "c074c96", "takeover")
    node, archive = start_over(old / "data"), f"{old}/archive/"
    archived = ["a", "b", "lost", "last", "c", "d"]
    replay = ("--archive", archive, "--on-gone", "fail")
    expect_equal(texts(node, *replay), archived, "the replay")
    node.produce("/s/1", "e")
    node.weir("export", archive, "-n", "/s/**", "--bookmark", "export.s")
    expect_equal(texts(node, *replay, "--archive-only"), [*archived, "e"], "the continued archive")
    node.weir("backup", str(old / "backup"), *NO_RENEWAL)
    expect_equal(texts(restore(folder, old / "backup")), ["a", "b", "c", "d", "e"], "the restore")


@test
def a_restored_clusters_export_that_an_older_command_continued_is_usable(folder: str) -> None:
    """The shop has removed "a". A restore of its backup has "a", and then got "b"."""
    old = unpack(folder, "c074c96", "restored_export")
    shop, restored = start_over(old / "shop"), start_over(old / "restored")
    restored.produce("/sales/1", "c")
    for name, options in ("all.json", ()), ("sales.json", ("-n", "/sales/*")):
        export = old / name
        restored.weir("export", str(export), *options)
        lines = [json.loads(line) for line in export.read_bytes().splitlines()]
        expect_equal([line for line in lines if "id" in line], restored.events(), name)
        shop.weir("import", str(export))
        expect_equal(texts(shop), ["a", "b", "c"], f"the shop after the import of {name}")


@test
def a_point_that_an_older_command_added_beside_a_record_of_keep_is_continued(folder: str) -> None:
    old = unpack(folder, "c074c96", "kept_backup")
    node, backup = start_over(old / "data"), str(old / "backup")
    node.produce("/a", "3")
    node.weir("backup", backup, *NO_RENEWAL)
    [row] = run_weir("backup", "--list", backup, "-o", "json").json_lines()
    expect_equal((row["objects"], row["keep_ms"]), (3, 365 * 24 * 3600 * 1000), "the generation")
    expect_equal(texts(restore(folder, old / "backup")), ["1", "2", "3"], "restored events")


if __name__ == "__main__":
    main()
