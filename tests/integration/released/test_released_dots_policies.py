#!/usr/bin/env python3
"""Policies and removals from before format 5 keep skipping leading dots, and new ones match them.

The quick tests get the earlier rule from today's server with format 4, the slow ones from 1.3.0.
"""

import json
import os
import shutil

from harness.backups import follow, points, run_restore
from harness.cluster import Cluster, Member, wait_for_one_cluster
from harness.http_requests import ask
from harness.released import Programs
from harness.weir_test import (
    CLI,
    SERVER,
    Server,
    expect,
    expect_equal,
    main,
    run_weir,
    slow_test,
    test,
    wait_until,
)

AL, BOB, POSITION = "/users/al", "/users/.bob", "/.links/x"
SKIPS = "skips leading dots"
SECONDS = 30


def names(node: Server) -> list[str]:
    return [event["namespace"] for event in node.events()]


def wait_for_names(node: Server, *wanted: str) -> None:
    wait_until(lambda: names(node) == list(wanted), f"only {wanted} are left", SECONDS)


def set_policy(node: Server, pattern: str, *limits: str, program: str = CLI) -> dict:
    command = ("retention", "set", pattern, *(limits or ("--age", "1ms")), "--yes", "-o", "json")
    return node.weir(*command, program=program).json_lines()[0]


def listed(node: Server, what: str, program: str = CLI) -> list[dict]:
    return node.weir(what, "list", "-o", "json", program=program).json_lines()


def upgrade(node: Server) -> str:
    return node.weir("cluster", "upgrade", "--yes", seconds=SECONDS).stderr


def member_of_format_4(folder: str) -> Member:
    node = Member(folder).start_with()
    wait_until(node.may_produce, "a cluster is founded")
    node.stop()
    node.set_format(4)
    return node.start()


def work_off(node: Server, subscription: str) -> list[str]:
    command = ("consume", "--subscription", subscription, "--stop-when-empty", "-o", "json")
    return [event["namespace"] for event in node.weir(*command).json_lines()]


@slow_test
def an_old_policy_keeps_its_rule_everywhere_until_it_is_deleted(folder: str) -> None:
    old, backup = Programs(), os.path.join(folder, "backup")
    with Cluster(folder, 2, start=False) as cluster:
        for node in cluster.nodes.values():
            node.program = old.server
        cluster.start()
        for name in BOB, AL:
            cluster[1].weir("produce", "-n", name, "-d", "x", program=old.weir)
        set_policy(cluster[1], "/users/**", program=old.weir)
        wait_for_names(cluster[1], BOB)
        cluster[1].weir("backup", backup, program=old.weir)
        for node in cluster.nodes.values():
            node.stop()
            node.program = SERVER
        cluster.start()
        expect(BOB in upgrade(cluster[1]), "the upgrade does not list the name")

        cluster[2].stop()
        shutil.rmtree(os.path.join(cluster[2].data, "index"))
        cluster[2].start()
        cluster.add(3).start()
        wait_for_one_cluster(*cluster.running())
        expect(set_policy(cluster[3], "/users/**")["skips_leading_dots"], "the rule has changed")
        cluster[3].produce(AL, "y")
        for node in cluster.running():
            wait_for_names(node, BOB)
            expect_equal(len(node.events("-n", BOB)), 1, "events by the index")
            expect(SKIPS in node.weir("retention", "list").stdout, "the list is silent")
        cluster.wait_equal()

        cluster[2].weir("retention", "delete", "/users/**")
        expect(not set_policy(cluster[2], "/users/**")["skips_leading_dots"], "the old rule")
        for node in cluster.running():
            wait_for_names(node)
        cluster[2].weir("retention", "delete", "/users/**")
        cluster[1].restart()
        cluster.add(4).start()
        wait_for_one_cluster(*cluster.running())
        cluster.wait_equal()
        expect_equal(cluster.check_same_events(), [], "events")

    restored = Member(os.path.join(folder, "restored"))
    run_restore(backup, restored.data)
    wait_until(restored.start_with().may_produce, "the restored node may produce")
    upgrade(restored)
    restored.produce(AL, "z")
    wait_for_names(restored, BOB)


@slow_test
def the_old_command_lists_new_policies_and_subscriptions(folder: str) -> None:
    old, node = Programs().weir, Server(folder)
    node.weir("subscriptions", "create", "new", "-n", "/users/**")
    node.weir("subscriptions", "create", "old", "-n", "/users/**", program=old)
    node.weir("consume", "--subscription=new", "-n/users/**", "--stop-when-empty", program=old)
    set_policy(node, "/users/**", "--done-by", "new")
    set_policy(node, "/logs/**", program=old)
    patterns = [row["patterns"] for row in listed(node, "subscriptions", old)]
    expect_equal(patterns, [["/users/**"]] * 2, "the subscriptions")
    patterns = [row["pattern"] for row in listed(node, "retention", old)]
    expect_equal(patterns, ["/logs/**", "/users/**"], "the policies")
    rules = {row["name"]: row["skips_leading_dots"] for row in listed(node, "subscriptions")}
    expect_equal(rules, {"new": False, "old": True}, "the rules")


@slow_test
def the_old_command_refuses_a_backup_that_followed_the_upgrade(folder: str) -> None:
    old, node, backup = Programs(), member_of_format_4(folder), os.path.join(folder, "backup")
    node.produce(BOB, "x")
    follower = follow(node, backup)
    wait_until(lambda: points(follower), "the first point", SECONDS)
    upgrade(node)
    set_policy(node, "/users/**")
    wait_for_names(node)
    node.produce("/after", "x")

    def restore() -> list[str]:
        restored = Member(os.path.join(folder, "restored"))
        shutil.rmtree(restored.data, ignore_errors=True)
        run_restore(backup, restored.data)
        found = names(restored.start_with())
        restored.stop()
        return found

    wait_until(lambda: restore() == ["/after"], "the backup has the removal", 2 * SECONDS)
    target, env = os.path.join(folder, "old"), {"PATH": os.path.dirname(old.server)}
    refused = run_weir("restore", backup, "--data-dir", target, program=old.weir, env=env, status=1)
    expect("newer version" in refused.stderr, "1.3.0 fails for another reason", refused)


@test
def a_new_policy_takes_what_the_removals_of_an_old_one_have_passed(folder: str) -> None:
    node = member_of_format_4(folder)
    node.produce(BOB, "x")
    node.produce(AL, "x")
    said = node.weir("retention", "set", "/users/**", "--age", "1ms", "--yes").stdout
    expect(SKIPS in said, "the answer is silent", said)
    wait_for_names(node, BOB)
    upgrade(node)
    token = node.weir("access", "add", "root", "--admin").stdout.strip()
    bearer = {"Authorization": f"Bearer {token}"}
    answer = ask(node, "PUT", "/retention?pattern=/users/**&age=1ms", None, bearer).json()
    expect(answer.get("skips_leading_dots"), "HTTP has changed the rule", answer)
    node.weir("retention", "delete", "/users/**")
    set_policy(node, "/users/**", "--age", "1d")
    node.restart()  # the new policy meets the old removal again
    set_policy(node, "/users/**")
    wait_for_names(node)
    expect(SKIPS not in node.weir("retention", "list").stdout, "the list names the old rule")


@test
def done_by_removes_only_what_the_subscription_matches(folder: str) -> None:
    node = member_of_format_4(folder)
    node.weir("subscriptions", "create", "old", "-n", "/users/**")
    upgrade(node)
    ask(node, "PUT", "/subscriptions/old?namespace=/users/**")  # a repeat is no conflict
    node.weir("subscriptions", "create", "new", "-n", "/users/**")
    node.weir("subscriptions", "reset", "old", "--from", "beginning", "--yes")
    lines = node.weir("subscriptions", "list").lines[1:]
    expect_equal([SKIPS in line for line in lines], [False, True], "the remarks of new and old")
    for name in BOB, AL:
        node.produce(name, "x")
    expect_equal((work_off(node, "old"), work_off(node, "new")), ([AL], [BOB, AL]), "the jobs")
    expect(set_policy(node, "/users/**", "--done-by", "new,old")["skips_leading_dots"], "the rule")
    wait_for_names(node, BOB)

    node.weir("retention", "delete", "/users/**")
    set_policy(node, "/users/**", "--done-by", "later")
    set_policy(node, "/users/**", "--done-by", "new,old")
    [policy] = listed(node, "retention")
    expect(SKIPS in policy.get("obstacle", ""), "no obstacle", policy)
    counted = set_policy(node, "/users/**", "--done-by", "new,old", "--dry-run")
    expect_equal((counted["events"], names(node)), (0, [BOB]), "what goes and what is left")
    set_policy(node, "/users/**", "--done-by", "new")
    wait_for_names(node)


@test
def a_subscription_from_the_cursor_of_an_old_one_loses_no_job(folder: str) -> None:
    node, deep = member_of_format_4(folder), "/users/a/.b/c"
    create = ("subscriptions", "create", "mail", "-n", "/users/**")
    node.weir(*create)
    for name in BOB, deep, AL:
        node.produce(name, "x")
    upgrade(node)
    expect(SKIPS in node.weir(*create, status=1).stderr, "a repeated creation is silent")
    expect_equal(work_off(node, "mail"), [AL], "the jobs")
    shown = node.weir("subscriptions", "show", "mail", "-o", "json").json_lines()[0]
    for row in shown, ask(node, "GET", "/subscriptions/mail").json():
        node.weir("subscriptions", "delete", "mail", "--yes")
        expect(SKIPS in node.weir(*create, "--from", row["cursor"]).stderr, "the rule has changed")
    set_policy(node, "/users/**", "--done-by", "mail")
    wait_for_names(node, BOB, deep)

    # The steps of upgrading.md.
    dotted = ("-n", "/users/**/.*", "-n", "/users/**/.*/**")
    done = node.weir("exec", "--subscription", "dots", *dotted, "--stop-when-empty", "--", "cat")
    expect_equal(done.stdout.count("x"), 2, "the skipped jobs")
    for name in "mail", "dots":
        node.weir("subscriptions", "delete", name, "--yes")
    node.weir("retention", "delete", "/users/**")
    expect(SKIPS not in node.weir(*create, "--from", "end").stderr, "the rule has stayed")
    set_policy(node, "/users/**", "--done-by", "mail")
    node.produce("/users/.new", "x")
    wait_for_names(node, "/users/.new")
    expect_equal(work_off(node, "mail"), ["/users/.new"], "the jobs after the change")


@test
def a_policy_takes_the_positions_of_links_only_if_it_names_them(folder: str) -> None:
    node = Server(folder)
    node.produce(POSITION, "x")
    for pattern, name in ("**", "plain"), ("/**/*", ".a"), ("/**", BOB), ("/.*/**", "/.a/.b"):
        node.produce(name, "x")
        expect_equal(set_policy(node, pattern)["links"], None, f"the links of {pattern}")
        wait_for_names(node, POSITION)
        node.weir("retention", "delete", pattern)
    set_policy(node, "/.links/*")
    wait_for_names(node)


@test
def the_upgrade_lists_names_with_dots_and_policies_that_take_links(folder: str) -> None:
    node = member_of_format_4(folder)
    plain = [f"/a/{i:04}" for i in range(1100)]  # more than a page
    dotted = [".key", "/a/.b/c", *(f"/z/.{i:03}" for i in range(100))]
    lines = [json.dumps({"namespace": name}) + "\n" for name in (*plain, *dotted, POSITION, "/a.b")]
    node.weir("produce", "--json", "-", stdin="".join(lines))
    expect(set_policy(node, "**", "--age", "1d")["links"], "an old policy spares the links")
    asked = node.weir("cluster", "upgrade", status=2).stderr
    shown = [line.removeprefix("weir:   ") for line in asked.splitlines() if ":   " in line]
    expect_equal(shown, [*dotted[:100], "and 2 more: see `weir namespaces'"], "the names")
    expect("the policy of ** also removes" in upgrade(node), "the policy is not named")
    expect_equal(upgrade(node), "", "the remarks of a second upgrade")
    expect(listed(node, "retention")[0].get("reaches_links"), "the upgrade has changed the policy")
    set_policy(node, "**")
    wait_for_names(node, POSITION)


if __name__ == "__main__":
    main()
