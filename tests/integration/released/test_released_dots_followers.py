#!/usr/bin/env python3
"""Followers of 1.3.0 keep skipping leading dots, and 1.3.0 cannot continue those of format 5."""

import json
import pathlib

from harness import link_tools
from harness.cluster import Member
from harness.connectors import once, sqlite_rows
from harness.released import Programs
from harness.webhook_server import Webhook
from harness.weir_test import (
    CLI,
    SERVER,
    Process,
    Result,
    expect,
    expect_equal,
    main,
    run_weir,
    slow_test,
    wait_until,
)

USERS = ("-n", "/users/**")
SEND = ("--send", "/users/**")


def start_old(folder: str, old: Programs, name: str = "site") -> Member:
    node = Member(f"{folder}/{name}")
    node.program = old.server
    wait_until(node.start_with().may_produce, "the cluster is founded")
    return node


def upgrade(node: Member) -> None:
    node.program = SERVER
    wait_until(node.start_with().may_produce, "the node is back")
    node.weir("cluster", "upgrade", "--yes")


def add_users(node: Member, number: int) -> None:
    node.produce("/users/.bob", f"bob{number}")
    node.produce("/users/al", f"al{number}")


def run(program: str, node: Member, *words: str, status: int = 0) -> Result:
    return run_weir(*words, env=node.client_env(), program=program, status=status, seconds=60)


def start_link(program: str, site: Member, hub: Member, *options: str) -> Process:
    return Process([program, *link_tools.arguments("run", hub, *options)], env=site.client_env())


def copy_until(program: str, site: Member, hub: Member, copies: list[str], *options: str) -> None:
    link = start_link(program, site, hub, *options)
    link_tools.wait_for(hub, "/users/al", [c for c in copies if "al" in c])
    wait_until(lambda: link_tools.bookmark(site), "the bookmark")
    link_tools.end(link)
    found = [e["data"] for e in hub.events() if e["namespace"].startswith("/users/")]
    expect_equal(found, copies, "the copies")


def skips_dots(node: Member, subscription: str) -> bool:
    [row] = node.weir("subscriptions", "show", subscription, "-o", "json").json_lines()
    return bool(row["skips_leading_dots"])


def exported(path: str) -> list[str]:
    lines = map(json.loads, pathlib.Path(path).read_bytes().splitlines())
    return [line["data"] for line in lines if "id" in line]


def replayed(node: Member, archive: str, *options: str) -> list[str]:
    return [event["data"] for event in node.events("--archive", archive, *options)]


@slow_test
def an_old_link_keeps_its_rule_through_both_versions_and_a_reset(folder: str) -> None:
    old = Programs()
    site, hub = start_old(folder, old), link_tools.start(folder, "hub")
    add_users(site, 1)
    copy_until(old.weir, site, hub, ["al1"], *SEND)
    upgrade(site)
    add_users(site, 2)
    copy_until(CLI, site, hub, ["al1", "al2"], *SEND)
    add_users(site, 3)
    copy_until(old.weir, site, hub, ["al1", "al2", "al3"], *SEND)
    expect(link_tools.position(hub)["skips_leading_dots"], "the JSON does not tell the rule")
    expect("skips leading dots" in hub.weir("link", "list").stdout, "the list does not tell it")

    more = (*SEND, "--send", "/more/**")
    site.weir(*link_tools.arguments("reset", hub, *more))
    add_users(site, 4)
    copy_until(CLI, site, hub, ["al1", "al2", "al3", "al4"], *more)
    expect(skips_dots(site, "link.shop"), "the bookmark is wider than the link")

    # The former patterns have not covered such names, so they are older events of a new pattern.
    more += ("--send", "/users/.*")
    site.weir(*link_tools.arguments("reset", hub, *more, "--older", "copy"))
    site.produce("/users/al", "al5")
    everything = [f"{name}{n}" for name in ("al", "bob") for n in range(1, 5)]
    copy_until(CLI, site, hub, [*everything, "al5"], *more)


@slow_test
def a_new_link_copies_dots_to_an_old_target_and_stops_the_old_program(folder: str) -> None:
    old = Programs()
    site, hub = link_tools.start(folder, "site"), start_old(folder, old, "hub")
    add_users(site, 1)
    copy_until(CLI, site, hub, ["bob1", "al1"], *SEND)
    add_users(site, 2)
    link_tools.expect_stop(start_link(old.weir, site, hub, *SEND), 1, "needs a newer weir")
    copy_until(CLI, site, hub, ["bob1", "al1", "bob2", "al2"], *SEND)
    expect(not skips_dots(site, "link.shop"), "the bookmark is narrower than the link")

    # Its reset makes an old link, which must not move a bookmark that is wider.
    run(old.weir, site, *link_tools.arguments("reset", hub, *SEND, "--from", "end", "--yes"))
    expect(link_tools.position(hub)["skips_leading_dots"], "the position has the new rule")
    expect(skips_dots(site, "link.shop"), "the bookmark is wider than the link")


@slow_test
def a_projection_keeps_its_rule_until_it_is_rebuilt(folder: str) -> None:
    old = Programs()
    node = start_old(folder, old)
    project = ("project", *USERS, "--name", "users", "--to", f"sqlite:{folder}/db", "--once")

    def rows() -> list[str]:
        return [row[0] for row in sqlite_rows(f"{folder}/db", "SELECT data FROM weir_events")]

    add_users(node, 1)
    run(old.weir, node, *project)
    upgrade(node)
    project_more = (*project, "-n", "/more/*")
    for number, (program, words) in enumerate(
        [(CLI, project), (old.weir, project), (CLI, (*project_more, "--accept-changes"))], 2
    ):
        add_users(node, number)
        run(program, node, *words)
    expect_equal(sorted(rows()), ["al1", "al2", "al3", "al4"], "the old projection")
    expect(skips_dots(node, "process.users"), "the bookmark is wider than the projection")

    run(CLI, node, *project_more, "--rebuild", "--yes")
    expect_equal(len(rows()), 8, "rows after the rebuild")
    expect(not skips_dots(node, "process.users"), "the bookmark has kept the old rule")
    add_users(node, 5)
    run(old.weir, node, *project_more, status=1)
    run(old.weir, node, *project_more, "--rebuild", "--yes", status=1)
    run(CLI, node, *project_more)
    expect_equal(len(rows()), 10, "rows after the refusals")


@slow_test
def exports_and_archives_keep_their_rule(folder: str) -> None:
    old = Programs()
    node = start_old(folder, old)
    file, archive, cursor = f"{folder}/old.json", f"{folder}/old/", f"{folder}/cursor"
    for number, program in enumerate((old.weir, CLI, old.weir), 1):
        add_users(node, number)
        run(program, node, "export", file, *USERS)
        run(program, node, "export", archive, *USERS, "--bookmark", "export.old")
        if number == 1:
            upgrade(node)
    expect_equal(exported(file), ["al1", "al2", "al3"], "the old export")
    for location in file, archive:
        said = node.weir("export", location, *USERS).stderr
        expect_equal(said.count("skips leading dots"), 1, f"the remarks about {location}")
    expect(skips_dots(node, "export.old"), "the bookmark is wider than the archive")
    add_users(node, 4)
    expect_equal(replayed(node, archive), ["al1", "al2", "al3", "al4"], "the old archive")

    node.events(*USERS, "--cursor-file", cursor, "--limit", "1")
    refusal = node.weir("consume", "--archive", archive, "--cursor-file", cursor, status=1)
    expect("skip leading dots" in refusal.stderr, "another refusal", refusal)

    new_file, new_archive = f"{folder}/new.json", f"{folder}/new/"
    for location in new_file, new_archive:
        for _ in range(2):
            expect(
                "leading dots" not in node.weir("export", location, *USERS).stderr,
                "a needless remark",
            )
        run(old.weir, node, "export", location, *USERS, status=1)
    target = start_old(folder, old, "target")
    for location in file, new_file:
        run(old.weir, target, "import", location)
    expect_equal(sorted(e["data"] for e in target.events()), sorted(exported(new_file)), "imports")
    expect_equal(len(exported(new_file)), 8, "events of the new export")


@slow_test
def a_replay_keeps_its_rule_in_an_archive_of_everything(folder: str) -> None:
    old = Programs()
    node = start_old(folder, old)
    archive = f"{folder}/archive/"
    add_users(node, 1)
    node.weir("export", archive)
    before, after = ((*USERS, "--cursor-file", f"{folder}/{name}") for name in ("before", "after"))
    expect_equal(replayed(node, archive, *before), ["al1"], "a replay at format 4")
    upgrade(node)
    expect_equal(replayed(node, archive, *after), ["bob1", "al1"], "a replay at format 5")
    add_users(node, 2)
    node.weir("export", archive)
    add_users(node, 3)
    expect_equal(replayed(node, archive, *before), ["al2", "al3"], "the old replay")
    expect_equal(replayed(node, archive, *after), ["bob2", "al2", "bob3", "al3"], "the new replay")


@slow_test
def an_old_webhook_and_an_old_worker_keep_their_rule(folder: str) -> None:
    old = Programs()
    node = start_old(folder, old)
    reply = ("exec", "--subscription", "w", *USERS, "--reply=/users/.done", "--stop-when-empty")
    with Webhook() as hook:
        connect = ("connect", "crm", *USERS, "--to", hook.url, "--secret-file", hook.secret_file)
        add_users(node, 1)
        run(old.weir, node, *connect, "--once")
        run(old.weir, node, *reply, "--", "cat")
        upgrade(node)
        add_users(node, 2)
        once(node, *connect, "-n", "/more/*", "--accept-changes")
        expect_equal([r.event["data"] for r in hook.requests], ["al1", "al2"], "requests")
    node.weir(*reply, "--", "cat")
    expect_equal(link_tools.data(node, "/users/.done"), ["al1", "al2"], "replies")


if __name__ == "__main__":
    main()
