#!/usr/bin/env python3
"""Everything that a cluster of version 1.1.0 and its projections stored is still usable.

members.tar.xz holds three members (node3 was killed), a backup, and shop.db with two projections
that each lack one event. There are also a changed subscription, a policy with --keep-after-done,
a final event, and a token with the right --read. events.json has the events, except those of
/ready.
"""

import contextlib
import json
import os
import pathlib
import shutil
import sqlite3
from collections.abc import Iterator

from harness.cluster import Cluster, Member
from harness.connectors import once, sqlite_rows
from harness.released import extract
from harness.weir_test import SERVER, expect_equal, main, run_weir, test, wait_until

VERSION = "a123281b"
DAY_MS = 24 * 3600 * 1000


def unpack(folder: str) -> pathlib.Path:
    return pathlib.Path(extract(VERSION, os.path.join(folder, "old"), "members"))


@contextlib.contextmanager
def old_cluster(folder: str, old: pathlib.Path) -> Iterator[Cluster]:
    """The three members, running today's server."""
    with Cluster(folder, 3, "--start-wait=500ms", start=False) as cluster:
        for number, node in cluster.nodes.items():
            os.rename(old / f"node{number}", node.data)
        cluster.start()
        cluster.wait_equal()
        yield cluster


def restore(folder: str, old: pathlib.Path) -> Member:
    node, backup = Member(os.path.join(folder, "restored")), str(old / "backup")
    run_weir("backup", "--verify", backup)
    run_weir("restore", backup, "--data-dir", node.data, env={"PATH": os.path.dirname(SERVER)})
    wait_until(node.start().may_produce, "a cluster is founded")
    return node


def check_contents(node: Member, old: pathlib.Path) -> None:
    expected = [json.loads(line) for line in (old / "events.json").read_bytes().splitlines()]
    expect_equal([e for e in node.events() if e["namespace"] != "/ready"], expected, "events")
    pieces = [event for event in expected if event["namespace"] == "/answer/1"]
    expect_equal(node.events("-n", "/answer/1", "--until-final"), pieces, "pieces")
    [mail] = node.weir("subscriptions", "show", "mail", "-o", "json").json_lines()
    expect_equal((mail["attempts"], mail["retry_delay_ms"]), (7, 2000), "the changed options")
    [policy] = node.weir("retention", "list", "-o", "json").json_lines()
    expect_equal((policy["done_by"], policy["keep_after_done_ms"]), (["mail"], 30 * DAY_MS))

    token = {"WEIR_TOKEN": (old / "page.token").read_text(encoding="ascii").strip()}
    clicks = node.weir("consume", "-n", "/clicks/*", "-o", "json", env=token).json_lines()
    expect_equal(clicks, [e for e in expected if e["namespace"].startswith("/clicks/")], "clicks")
    node.weir("subscriptions", "create", "page", "-n", "/clicks/*", env=token, status=1)


def check_continuation(node: Member, old: pathlib.Path) -> None:
    """Each projection applies the event that it lacked and a new one, and no other."""
    deposit = ("--expect", "21", "--attr", "type=Deposited")
    node.produce("/accounts/7", '{"cents":1000}', options=deposit)
    node.produce("/clicks/1", "new")
    target = ("--to", f"sqlite:{old / 'shop.db'}", "--once")
    node.weir("project", str(old / "balances.yaml"), *target)
    node.weir("project", "-n", "/clicks/*", *target)
    with contextlib.closing(sqlite3.connect(old / "shop.db")) as database:
        expect_equal(database.execute("SELECT * FROM balances").fetchall(), [("7", 1111)])
        rows = database.execute("SELECT id, data FROM weir_events ORDER BY id").fetchall()
    expect_equal(rows, [(e["id"], e["data"]) for e in node.events("-n", "/clicks/*")], "rows")
    take = ("consume", "--subscription", "mail", "--no-create", "-l", "1", "-o", "raw")
    expect_equal(node.weir(*take).lines, ["job"], "the waiting job")


@test
def all_members_have_everything_and_the_projections_continue(folder: str) -> None:
    old = unpack(folder)
    shutil.rmtree(old / "node2" / "index")  # a rebuilt index must find the same
    with old_cluster(folder, old) as cluster:
        for node in cluster.nodes.values():
            check_contents(node, old)
        check_continuation(cluster[3], old)
        cluster.wait_equal()
        cluster.check_same_events()


@test
def the_backup_is_restored_and_the_projections_continue(folder: str) -> None:
    old = unpack(folder)
    node = restore(folder, old)
    check_contents(node, old)
    check_continuation(node, old)


@test
def tables_without_a_record_are_rebuilt_and_dropped(folder: str) -> None:
    old = unpack(folder)
    node = restore(folder, old)
    clicks = len(node.events("-n", "/clicks/*"))
    database = old / "shop.db"
    recorded = database.read_bytes()
    for drop, indexes in ((), [("added",)]), (("--drop",), []):
        database.write_bytes(recorded)
        sqlite_rows(database, "CREATE INDEX added ON balances (cents)")
        for source in (str(old / "balances.yaml"),), ("-n", "/clicks/*"):
            once(node, "project", *source, "--to", f"sqlite:{database}", "--rebuild", *drop)
        expect_equal(sqlite_rows(database, "SELECT * FROM balances"), [("7", 111)])
        expect_equal(sqlite_rows(database, "SELECT count(*) FROM weir_events"), [(clicks,)])
        found = sqlite_rows(database, "SELECT name FROM sqlite_master WHERE name = 'added'")
        expect_equal(found, indexes)


@test
def the_backup_gets_another_point_and_remembers_its_keep(folder: str) -> None:
    old = unpack(folder)
    with old_cluster(folder, old) as cluster:
        cluster[1].produce("/new", "x")
        cluster[1].weir("backup", str(old / "backup"), "--renew", "5200w")
        events = cluster[1].events()
    [row] = run_weir("backup", "--list", str(old / "backup"), "-o", "json").json_lines()
    expect_equal((row["generation"], row["objects"], row["keep_ms"]), (1, 2, 365 * DAY_MS))
    expect_equal(restore(folder, old).events(), events, "restored events")


if __name__ == "__main__":
    main()
