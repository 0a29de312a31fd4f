#!/usr/bin/env python3
"""Followers that begin at format 5 get the names with leading dots, and keep that rule."""

import json
import pathlib

from harness import link_tools
from harness.connectors import once, sqlite_rows
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

USERS = ("-n", "/users/**")
SEND = ("--send", "/users/**")
USAGE = 2


def add_users(node: Server, number: int) -> list[str]:
    node.produce("/users/.bob", f"bob{number}")
    node.produce("/users/al", f"al{number}")
    return [f"bob{number}", f"al{number}"]


def check_bookmark(node: Server, name: str, kind: str) -> None:
    [row] = node.weir("subscriptions", "show", name, "-o", "json").json_lines()
    expect(not row["skips_leading_dots"], "the bookmark is narrower than its follower", row)
    rows = node.weir("followers", "-o", "json", status=None).json_lines()
    expect_equal([row["kind"] for row in rows if row["name"] == name], [kind], "followers")


@test
def a_link_copies_each_once_through_a_reset_and_a_removed_position(folder: str) -> None:
    site, hub = link_tools.start(folder, "site"), link_tools.start(folder, "hub")
    expected = add_users(site, 1)
    link = link_tools.link(site, hub, "--send", "/users/*")
    link_tools.wait_for(hub, "/users/**", expected)
    link_tools.end(link)
    row = link_tools.position(hub)
    expect_equal((row["patterns"], row.get("skips_leading_dots")), (["/users/*"], None), "the row")

    site.produce("/users/.bob/.cart", "cart")
    site.weir(*link_tools.arguments("reset", hub, *SEND, "--older", "copy"))
    expected += ["cart", *add_users(site, 2)]
    link = link_tools.link(site, hub, *SEND)
    link_tools.wait_for(hub, "/users/**", expected)
    wait_until(lambda: not link_tools.position(hub).get("catching_up"), "the link has caught up")
    link_tools.end(link)
    site.weir(*link_tools.arguments("reset", hub, *SEND))  # moves the bookmark to the position
    check_bookmark(site, "link.shop", "link")

    hub.weir("rm", "-n", "/.links/shop", "--yes")
    expected += add_users(site, 3)
    link = link_tools.link(site, hub, *SEND)
    link_tools.wait_for(hub, "/users/**", expected)
    link_tools.end(link)


@test
def a_projection_keeps_its_rule_when_its_patterns_change(folder: str) -> None:
    node = link_tools.start(folder, "node")
    project = ("project", "--name", "users", "--to", f"sqlite:{folder}/db")
    node.produce("/first", "first")
    once(node, *project, "-n", "/first")
    expected = ["first", *add_users(node, 1)]
    once(node, *project, *USERS, "--accept-changes")
    expected += add_users(node, 2)
    once(node, *project, *USERS)
    rows = sqlite_rows(f"{folder}/db", "SELECT data FROM weir_events ORDER BY id")
    expect_equal([row[0] for row in rows], expected, "rows")
    check_bookmark(node, "process.users", "processor")


@test
def exports_archives_and_replays_have_them(folder: str) -> None:
    node, target = link_tools.start(folder, "node"), link_tools.start(folder, "target")
    file, archive = f"{folder}/users.json", f"{folder}/archive/"
    expected = []
    for number in 1, 2:
        expected += add_users(node, number)
        node.weir("export", file, *USERS)
        node.weir("export", archive, *USERS, "--bookmark", "export.users")
    lines = map(json.loads, pathlib.Path(file).read_bytes().splitlines())
    expect_equal([line["data"] for line in lines if "id" in line], expected, "the export")
    target.weir("import", archive)
    expect_equal(link_tools.data(target, "**"), expected, "the import")
    check_bookmark(node, "export.users", "archive")
    refusal = node.weir("export", archive, "-n", "/other/**", status=1)
    expect("begun with -n '/users/**'. Repeat" in refusal.stderr, "another refusal", refusal)

    expected += add_users(node, 3)
    for options in (), ("-n", "/users/*"):
        replayed = node.events("--archive", archive, *options)
        expect_equal([event["data"] for event in replayed], expected, f"the replay {options}")


@test
def a_worker_gets_them_and_must_not_reply_there(folder: str) -> None:
    node = link_tools.start(folder, "node")
    expected = add_users(node, 1)
    worker = ("exec", *USERS, "--stop-when-empty", "--subscription")
    node.weir(*worker, "a", "--reply=/done", "--", "cat")
    expect_equal(sorted(link_tools.data(node, "/done")), sorted(expected), "replies")
    for name in "a", "new":
        refusal = node.weir(*worker, name, "--reply=/users/.done", "--", "cat", status=USAGE)
        expect("its own replies" in refusal.stderr, "another refusal", refusal)
    loop = ("--input", "/users/**", "--output", "/users/.sum", "--sign-key", f"{folder}/key")
    refusal = node.weir("run", "add", "sum", __file__, *loop, status=USAGE)
    expect("its own lines" in refusal.stderr, "another refusal", refusal)


if __name__ == "__main__":
    main()
