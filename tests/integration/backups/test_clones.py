#!/usr/bin/env python3
"""Archives and backups whose position is ahead of the node: at clones, and at nodes that lag."""

import os
import shutil

from harness.archives import LIMIT, data_of, events_of, keys, lines_of, wait_archived
from harness.backups import add_point, follow, generations, points, restored_events, without_points
from harness.cluster import Cluster
from harness.cursors import bare
from harness.data_files import copy_data
from harness.http_requests import ask
from harness.s3_server import S3Server
from harness.weir_test import Result, Server, expect, expect_equal, main, test, wait_until
from harness.wire import CLUSTER, Connection

FAILED, USAGE, NOT_CURRENT = 1, 2, 9
SALES = ("-n", "/sales/**", "--bookmark", "export.sales")
FOLLOW = ("--follow", "--every", "20ms")


def clones(folder: str) -> tuple[Server, Server]:
    """Two nodes from one image. The second starts later, so it has the higher ids."""
    image = Server(folder)
    image.produce("/sales/0", "image")
    image.stop(LIMIT)
    low, high = (Server(os.path.join(folder, name), start=False) for name in ("low", "high"))
    for node in low, high:
        copy_data(image.data, node.data)
        node.start()
    return low, high


def says(result: Result, *texts: str) -> None:
    for text in texts:
        expect(text in result.stderr, f"{text!r} is not said", result)


def bookmark(node: Server) -> str | None:
    shown = node.weir("subscriptions", "show", "export.sales", "--output", "json", status=None)
    return bare(shown.json_lines()[0]["cursor"]) if shown.status == 0 else None


def numbers(path: str) -> list[int]:
    return [row["generation"] for row in generations(path)]


# --- Archives ------------------------------------------------------------------------------------


@test
def an_archive_of_a_later_clone_stops_also_after_a_restart(folder: str) -> None:
    low, high = clones(folder)
    archive = os.path.join(folder, "archive/")
    high.produce("/sales/1", "high")
    high.weir("export", archive, *SALES)
    low.produce("/sales/1", "low")
    env = {"WEIR_TOKEN": low.weir("access", "add", "e", "--consume", "/sales/**").lines[0]}
    low.weir("access", "on")
    for options, said in (
        ((), "is ahead of this cluster"),
        (FOLLOW, "was stopped"),
        (("--reset", "--yes"), "name a new location"),
    ):
        says(low.weir("export", archive, *SALES, *options, env=env, status=FAILED), said)
    low.restart()  # its ids are now above the position
    says(low.weir("export", archive, *SALES, env=env, status=FAILED), "was stopped", "--reset")
    low.weir("subscriptions", "show", "export.sales", env=env, status=5)
    low.weir("export", os.path.join(folder, "own/"), *SALES, env=env)
    expect_equal(data_of(events_of(os.path.join(folder, "own"))), ["image", "low"])

    high.produce("/sales/1", "more")
    high.weir("export", archive, *SALES)  # its bookmark shows that it wrote the position
    unmarked = ("export", archive, *SALES[:2])
    says(high.weir(*unmarked, status=FAILED), "was stopped")
    high.weir(*unmarked, "--reset", "--follow", status=USAGE)
    says(high.weir(*unmarked, "--reset", status=USAGE), "never archived", "--yes")
    says(high.weir(*unmarked, "--reset", "--yes"), "never archived")
    high.weir(*unmarked, "--reset")
    high.weir(*unmarked)
    expect_equal(data_of(events_of(archive)), ["image", "high", "more"])


@test
def a_follower_stops_when_a_later_clone_overtakes_it(folder: str) -> None:
    low, high = clones(folder)
    with S3Server() as s3:
        export = ("export", s3.url("a"), *SALES)
        low.weir(*export, env=s3.env())
        before = bookmark(low)
        follower = low.weir_start(*export, *FOLLOW, env=s3.env())
        low.produce("/sales/1", "low")
        wait_until(lambda: len(s3.names("a/day")) == 2 and bookmark(low) != before, "a move", LIMIT)
        before = bookmark(low)
        high.produce("/sales/1", "high")
        high.weir(*export, env=s3.env())
        low.produce("/sales/1", "skipped")
        expect_equal(follower.wait(LIMIT), FAILED, "the status")
        expect("is ahead of this cluster" in follower.stderr.text(), "no cause", follower.stderr)
        expect_equal(bookmark(low), before, "the bookmark")


@test
def a_follower_stops_when_an_earlier_clone_takes_the_place_of_its_node(folder: str) -> None:
    low, high = clones(folder)
    archive = os.path.join(folder, "archive/")
    high.produce("/sales/1", "high")
    hosts = f"127.0.0.1:{high.port},127.0.0.1:{low.port}"
    follower = high.weir_start("export", archive, *SALES, *FOLLOW, "-H", hosts)
    wait_archived(archive, 2)
    high.kill()
    expect_equal(follower.wait(LIMIT), FAILED, "the status")
    expect("is ahead of this cluster" in follower.stderr.text(), "no cause", follower.stderr)
    # A move that was checked just before the kill can reach the clone, and the stop takes it back.
    expect(bookmark(low) in (None, "@"), "the bookmark lets a policy remove events", bookmark(low))


@test
def a_stop_takes_back_a_bookmark_that_is_ahead(folder: str) -> None:
    low, high = clones(folder)
    archive = os.path.join(folder, "archive/")
    high.produce("/sales/1", "high")
    high.weir("export", archive, *SALES)
    owner = next(line for line in lines_of(archive, "_start") if line["mark"] == "archive")
    query = f"namespace={SALES[1]}&group-key=attribute:archive-{owner['detail']}"
    ahead = f"from={bookmark(high)}"  # as version 1.0.0 has moved it
    ask(low, "PUT", f"/subscriptions/export.sales?{query}&{ahead}", status=201)
    says(low.weir("export", archive, *SALES, status=FAILED), "is ahead of this cluster")
    expect_equal(bookmark(low), "@", "the bookmark")
    low.restart()
    says(low.weir("export", archive, *SALES, status=FAILED), "was stopped")


@test
def a_bookmark_never_passes_a_pattern_that_the_archive_lacks(folder: str) -> None:
    node, archive = Server(folder), os.path.join(folder, "archive/")
    node.produce("/stock/1", "old")
    node.produce("/sales/1", "1")
    node.weir("export", archive, *SALES)
    before = bookmark(node)
    node.produce("/sales/1", "2")
    wider = ("-n", "/**", *SALES[2:])
    for patterns in ("-n", "/stock/**", *SALES), wider:
        says(node.weir("export", archive, *patterns, status=FAILED), "need another location")
    new = os.path.join(folder, "new/")
    says(node.weir("export", new, *wider, status=FAILED), "belongs to another archive")
    expect_equal(bookmark(node), before, "the bookmark")
    node.weir("subscriptions", "delete", "export.sales", "--yes")
    owner = next(line for line in lines_of(archive, "_start") if line["mark"] == "archive")
    key = ("--group-key", f"attribute:archive-{owner['detail']}")
    node.weir("subscriptions", "create", "export.sales", "-n", "/**", *key)
    says(node.weir("export", archive, *SALES, status=FAILED), "cannot move the bookmark")
    node.weir("subscriptions", "delete", "export.sales", "--yes")
    node.weir("export", new, *wider)
    expect_equal(data_of(events_of(new)), ["old", "1", "2"])


# --- Backups -------------------------------------------------------------------------------------


@test
def a_backup_of_a_later_clone_stops_until_a_reset(folder: str) -> None:
    low, high = clones(folder)
    path, plain, file = (os.path.join(folder, name) for name in ("points", "plain", "file"))
    high.produce("/sales/1", "high")
    add_point(high, path)
    high.weir("backup", without_points(plain))
    high.weir("export", file)
    low.produce("/sales/1", "low")
    says(low.weir("backup", plain, status=FAILED), "is ahead of this node", "new directory")
    says(low.weir("export", file, status=FAILED), "is ahead of this cluster", "new file")
    for options in (), ("--follow",), ("--renew", "now"):
        says(low.weir("backup", path, *options, status=FAILED), "is ahead of this node", "--reset")
    for _ in "without new events", "with events above the position":
        low.restart()
        says(low.weir("backup", path, status=FAILED), "no reset has followed")
        low.produce("/sales/1", "later")
    high.produce("/sales/1", "more")
    expect_equal(add_point(high, path)["new_events"], 1, "events of the backup's own source")

    says(low.weir("backup", path, "--reset", status=USAGE), "restore it with --until", "--yes")
    expect_equal(numbers(path), [1], "generations")
    says(low.weir("backup", path, "--reset", "--yes"), "restore it with --until")
    low.weir("backup", path, "--reset")
    expect_equal(numbers(path), [1, 2], "generations")
    expect_equal(data_of(restored_events(folder, path)), ["image", "low", "later", "later"])
    low.weir("backup", path, "--keep", "0s")
    expect_equal(sorted(os.listdir(path)), ["000002", "keep"], "folders")


@test
def the_stop_of_a_backup_outlasts_its_generation(folder: str) -> None:
    low, high = clones(folder)
    path = os.path.join(folder, "backup")
    high.produce("/sales/1", "high")
    add_point(high, path)
    low.weir("backup", path, status=FAILED)
    low.restart()
    low.produce("/sales/1", "low")
    high.weir("backup", path, "--renew", "now", "--keep", "0s")
    says(low.weir("backup", path, status=FAILED), "no reset has followed")
    expect_equal(numbers(path), [2], "generations")


@test
def a_following_backup_stops_when_a_later_clone_replaces_its_generation(folder: str) -> None:
    low, high = clones(folder)
    path = os.path.join(folder, "backup")
    low.produce("/sales/1", "low")
    follower = follow(low, path)
    follower.stderr.wait_line("following: ", LIMIT)
    high.produce("/sales/1", "high")
    says(high.weir("backup", path), "does not continue")  # it looks like a reverted node
    follower.stderr.wait_line("is ahead of this node", LIMIT)
    count = len(points(follower))
    low.weir("backup", path, "--reset", "--yes")
    low.produce("/sales/1", "more")
    wait_until(lambda: len(points(follower)) > count, "another point", LIMIT)
    expect_equal(numbers(path), [1, 2, 3], "generations")


# --- Nodes that are not clones -------------------------------------------------------------------


@test
def a_reverted_node_goes_on(folder: str) -> None:
    node = Server(folder)
    archive, path, copy = (os.path.join(folder, name) for name in ("archive/", "backup", "copy"))
    node.produce("/sales/1", "1")
    node.stop(LIMIT)
    copy_data(node.data, copy)
    node.start().produce("/sales/1", "lost")
    node.weir("export", archive, *SALES)
    add_point(node, path)
    node.stop(LIMIT)
    shutil.rmtree(node.data)
    os.rename(copy, node.data)
    node.start().weir("backup", path)
    node.weir("export", archive, *SALES)
    node.produce("/sales/1", "2")
    node.weir("export", archive, *SALES)
    expect_equal(data_of(events_of(archive)), ["1", "lost", "2"])
    says(node.weir("backup", path), "beginning generation 2")


@test
def the_status_that_needs_no_right_has_no_addresses_or_versions(folder: str) -> None:
    node = Server(folder)
    node.produce("/sales/1", "1")
    with Connection(node) as connection:
        whole, brief = (connection.ask(CLUSTER, 0, 0, 0, 0, forced) for forced in (False, True))
    for detail in f":{node.port}", "weir ":
        expect(detail in str(whole) and detail not in str(brief), detail, whole, brief)


@test
def a_node_that_lags_is_awaited_until_the_other_actor_is_retired(folder: str) -> None:
    archive, path = os.path.join(folder, "archive/"), os.path.join(folder, "backup")
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal(LIMIT)
        cluster[2].stop(LIMIT)
        cluster[1].produce("/sales/1", "1")
        cluster[1].weir("export", archive, *SALES[:2], status=NOT_CURRENT, seconds=LIMIT)
        cluster[1].weir("backup", path, "--keep", "7d", status=NOT_CURRENT, seconds=LIMIT)
        cluster[1].stop(LIMIT)
        cluster[2].options.append("--start-wait=100ms")
        node = cluster[2].start()
        cluster.wait_ready(LIMIT)
        node.produce("/sales/1", "2")
        follower = node.weir_start("export", archive, *SALES, *FOLLOW)
        once = node.weir("export", archive, *SALES, status=NOT_CURRENT, seconds=LIMIT)
        says(once, "has not reached this node")
        says(node.weir("backup", path, status=NOT_CURRENT, seconds=LIMIT), "events of actor 1")
        follower.stderr.wait_line("waits: ", LIMIT)
        expect_equal((len(keys(archive)), bookmark(node)), (1, None), "files and bookmark")
        node.weir("cluster", "retire", "1", "--yes", "--force", seconds=LIMIT)
        expect_equal(data_of(wait_archived(archive, 2)), ["1", "2"])
        node.weir("backup", path, seconds=LIMIT)


if __name__ == "__main__":
    main()
