#!/usr/bin/env python3
"""Everything that clusters of 1.2.0 and later and their projections stored is still usable.

members.tar.xz holds three members of format 4 (node3 was killed), a backup, and shop.db with a
projection that lacks one event. Of three timers, one has fired, one waits, and one was cancelled.
There are also a paused subscription with a rate limit and --attr-any, a job that was parked at
once, and a token with a limit of connections. events.json has the events, except those of /ready.
Since 1.3.0, there are also a cursor file and an export of the clicks.
"""

import json
import os
import pathlib
import shutil

from harness.cluster import Member
from harness.connectors import sqlite_rows
from harness.released import each_recording_since
from harness.weir_test import SERVER, expect_equal, main, run_weir, wait_until
from recorded_members import printed, started, unpacked

VERSION = "0cfb3e91"
FIRED, WAITING = "0000000000000000062860001", "0000000000000000063060001"
NOT_WAITING = 10
CLICKS_READ = 100
SECONDS = 60


def restore(folder: str, old: pathlib.Path) -> Member:
    node, backup = Member(os.path.join(folder, "restored")), str(old / "backup")
    run_weir("backup", "--verify", backup)
    run_weir("restore", backup, "--data-dir", node.data, env={"PATH": os.path.dirname(SERVER)})
    wait_until(node.start().may_produce, "a cluster is founded")
    return node


def timers(node: Member) -> list[tuple[str, str, str]]:
    rows = node.weir("timers", "list", "-o", "json").json_lines()
    return [(row["id"], row["due"], row["data"]) for row in rows]


def check_contents(node: Member, old: pathlib.Path) -> None:
    expected = printed(old)
    expect_equal([e for e in node.events() if e["namespace"] != "/ready"], expected, "events")
    expect_equal(timers(node), [(WAITING, "2035-01-31T10:00:00.000Z", "waiting")], "timers")
    [mail] = node.weir("subscriptions", "show", "mail", "-o", "json").json_lines()
    expect_equal((mail["paused"], mail["rate"]), (True, "100/1s"), "the pause and the limit")
    [parked] = node.events("-n", "/$weir/parked/hopeless")
    expect_equal((parked["data"], parked["attributes"]["reason"]), ("visit", "exit status 65"))

    [row] = node.weir("access", "list", "-o", "json").json_lines()
    expect_equal((row["name"], row["connections_max"]), ("page", 5), "the token")
    token = {"WEIR_TOKEN": (old / "page.token").read_text(encoding="ascii").strip()}
    clicks = node.weir("consume", "-n", "/clicks/*", "-o", "json", env=token).json_lines()
    expect_equal(clicks, [e for e in expected if e["namespace"].startswith("/clicks/")], "clicks")


def check_timers_continue(node: Member) -> None:
    """Timers fire in order, so an old timer that fired wrongly would precede the new one."""
    node.produce("/alarm/4", "new", options=("--delay", "1ms", "--timeout", f"{SECONDS}s"))
    wait_until(lambda: node.events("-n", "/alarm/4"), "the new timer fires", SECONDS)
    expect_equal([event["data"] for event in node.events("-n", "/alarm/*")], ["fired", "new"])
    node.weir("timers", "cancel", FIRED, status=NOT_WAITING)
    node.weir("timers", "cancel", WAITING)
    expect_equal(timers(node), [], "timers after the cancel")
    expect_equal(node.has_alarm("timers_overdue"), False, "the alarm timers_overdue")


def check_followers_continue(node: Member, old: pathlib.Path) -> None:
    """The projection applies the event that it lacked and a new one, and no other."""
    deposit = ("--expect", "21", "--attr", "type=Deposited")
    node.produce("/accounts/7", '{"cents":1000}', options=deposit)
    project = ("project", str(old / "balances.yaml"), "--to", f"sqlite:{old / 'shop.db'}", "--once")
    for options in (), ("--rebuild",), ("--rebuild", "--drop"):
        node.weir(*project, *options)
        expect_equal(sqlite_rows(old / "shop.db", "SELECT * FROM balances"), [("7", 1111)])
    node.weir("subscriptions", "set", "mail", "--resume")
    work = ("exec", "--subscription", "mail", "--no-create", "--stop-when-empty", "--", "xargs")
    expect_equal(node.weir(*work).lines, ["signup", "paid"], "the waiting jobs")


@each_recording_since(VERSION)
def all_members_have_everything_and_timers_and_followers_continue(
    folder: str, version: str
) -> None:
    with unpacked(folder, version) as old:
        shutil.rmtree(old / "node2" / "index")  # a rebuilt index must find the same
        with started(folder, old) as cluster:
            for node in cluster.nodes.values():
                check_contents(node, old)
            check_timers_continue(cluster[3])
            check_followers_continue(cluster[3], old)
            cluster.wait_equal()
            cluster.check_same_events()


@each_recording_since(VERSION)
def the_backup_is_restored_and_timers_and_followers_continue(folder: str, version: str) -> None:
    with unpacked(folder, version) as old:
        node = restore(folder, old)
        check_contents(node, old)
        check_timers_continue(node)
        check_followers_continue(node, old)


@each_recording_since(VERSION)
def the_backup_gets_another_point(folder: str, version: str) -> None:
    with unpacked(folder, version) as old:
        with started(folder, old) as cluster:
            cluster[1].produce("/new", "x", options=("--delay", "1d", "--timeout", f"{SECONDS}s"))
            cluster[1].weir("backup", str(old / "backup"), "--renew", "5200w")
            events, waiting = cluster[1].events(), timers(cluster[1])
        [row] = run_weir("backup", "--list", str(old / "backup"), "-o", "json").json_lines()
        expect_equal((row["generation"], row["objects"], len(waiting)), (1, 2, 2))
        node = restore(folder, old)
        expect_equal((node.events(), timers(node)), (events, waiting), "restored events and timers")


@each_recording_since("6a843107")
def the_cursor_file_and_the_export_are_continued(folder: str, version: str) -> None:
    with unpacked(folder, version) as old:
        clicks, export = ("-n", "/clicks/*"), old / "export.json"
        cursor_file = ("--cursor-file", str(old / "clicks.cursor"))
        with started(folder, old) as cluster:
            node = cluster[3]
            node.produce("/clicks/1", "new")
            events = node.events(*clicks)
            expect_equal(node.events(*clicks, *cursor_file), events[CLICKS_READ:], "unread clicks")
            expect_equal([p.name for p in old.glob("clicks.cursor*")], ["clicks.cursor"], "files")
            node.weir("export", str(export), *clicks)
        lines = [json.loads(line) for line in export.read_bytes().splitlines()]
        expect_equal([line for line in lines if "id" in line], events, "exported clicks")


if __name__ == "__main__":
    main()
