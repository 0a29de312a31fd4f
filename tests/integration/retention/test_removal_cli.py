#!/usr/bin/env python3
"""weir rm and weir retention, and how the commands that read tell of removed events."""

import os

from harness.cluster import Cluster
from harness.cursors import bare
from harness.terminal import answer_on_terminal
from harness.weir_test import Server, event_key, expect, expect_equal, main, test, wait_until

FAILED, USAGE, NOT_FOUND, NOT_REACHED, GONE = 1, 2, 5, 9, 12


def data(server, *options):
    return [event["data"] for event in server.events(*options)]


def as_json(server, *arguments, **how):
    return server.weir(*arguments, "--output", "json", **how).json_lines()


def expect_said(result, text):
    expect(text in result.stderr, f"{text!r} is not on standard error", result)


@test
def rm_takes_only_the_named_events(folder):
    server = Server(folder)
    ids = server.produce("/a", "1", "2", "3", "4")
    server.produce("/a/b", "kept")
    expect(server.weir("rm", ids[2], "--yes").stdout.startswith("removed 1 event "), "no count")
    server.weir("rm", ids[2], "--yes", status=NOT_FOUND)
    server.weir("rm", "-n", "/a", "--before", "1d", "--yes")
    expect_said(server.weir("rm", "-n", "/a/*", "--yes", status=1), "not a pattern")
    for slip in ("a", "/a/"):
        expect_said(server.weir("rm", "-n", slip, "--yes"), "check the name")
    server.produce("/twice", "x")
    server.weir("rm", "-n", "/twice", "--yes")
    expect_said(server.weir("rm", "-n", "/twice", "--yes"), "normal if you repeat a removal")
    slip = server.weir("retention", "set", "a/**", "--last", "1", "--dry-run")
    expect_said(slip, "does not begin with '/'")
    server.weir("rm", "-n", "/a", "--before", ids[1], "--yes")
    expect_equal(data(server), ["2", "4", "kept"])
    (answer,) = server.weir("rm", "--namespace", "/a", "--yes", "--json").json_lines()
    expect_equal((answer["events"], answer["dry_run"], answer["unreached"]), (2, False, []))
    expect_equal(data(server), ["kept"])
    server.weir("rm", "-n", "/$weir/members", "--yes", status=FAILED)
    server.stop()


@test
def nothing_is_removed_without_a_yes(folder):
    server = Server(folder)
    server.produce("/a", "1", "2", "3")
    for command, count in (
        (["rm", "-n", "/a"], "3 events"),
        (["retention", "set", "/a", "--last", "1"], "2 events"),
    ):
        expect_said(server.weir(*command, status=USAGE), count)
        expect(f"would remove {count}" in server.weir(*command, "--dry-run").stdout, "no count")
        status, question = answer_on_terminal(server.client_env(), b"n\n", command)
        expect(status == FAILED and count in question, "the question", status, question)
    expect_equal((data(server), as_json(server, "retention", "list")), (["1", "2", "3"], []))
    expect_equal(answer_on_terminal(server.client_env(), b"y\n", ["rm", "-n", "/a"])[0], 0)
    expect_equal(data(server), [])
    server.stop()


@test
def policies_are_set_listed_and_deleted(folder):
    server = Server(folder)
    server.produce("/a/1", "old", "new")
    server.weir("retention", "set", "/a/*", "--last", "1", "--yes")
    wait_until(lambda: data(server) == ["new"], "the policy's removal", 30)
    server.weir("access", "on")  # the commands find the node's socket
    server.weir("retention", "set", "/b/**", "--age", "36h", "--bytes", "10G", "--yes")
    rows = sorted(line.split() for line in server.weir("retention", "list").lines[1:])
    expect_equal(rows, [["-", "-", "-", "1", "/a/*"], ["36h", "-", "10G", "-", "/b/**"]])
    server.weir("retention", "delete", "/a/*")
    server.weir("retention", "delete", "/a/*", status=NOT_FOUND)
    limits = {"age_ms": 36 * 3600_000, "events": None, "bytes": 10 << 30, "last": None}
    expect_equal(as_json(server, "retention", "list"), [{"pattern": "/b/**", **limits}])
    server.stop()


@test
def rm_names_the_members_that_it_did_not_reach(folder):
    with Cluster(folder, 2) as cluster:
        first, _ = cluster[1].produce("/a", "x", "y")
        cluster.wait_equal()
        cluster[2].stop()
        result = cluster[1].weir("rm", first, "--yes", status=NOT_REACHED)
        expect_said(result, "actor 2 was not reached")
        expect("again" not in result.stderr, "the removed id cannot be removed again", result)
        result = cluster[1].weir("rm", "-n", "/a", "--yes", "--json", status=NOT_REACHED)
        expect_said(result, "actor 2 was not reached")
        expect_said(result, "Run this command again")
        expect_equal((result.json_lines()[0]["unreached"], data(cluster[1])), ([2], []))


def remove_an_unread_event(server):
    (removed,) = server.produce("/a", "removed")
    server.produce("/b", "kept")
    server.weir("rm", "-n", "/a", "--yes")
    return removed


@test
def readers_fail_until_they_may_pass_gone_events(folder):
    server = Server(folder)
    cursor, export = os.path.join(folder, "cursor"), os.path.join(folder, "export")
    server.produce("/a", "read")
    readers = [("consume", "--cursor-file", cursor, "--output", "raw"), ("export", export)]
    for reader in readers:
        server.weir(*reader)
    remove_an_unread_event(server)
    for reader, lines in zip(readers, (["kept"], [])):
        for _ in range(2):
            failed = server.weir(*reader, "--on-gone", "fail", status=GONE)
            expect_said(failed, "use --on-gone continue")
        result = server.weir(*reader, "--quiet")
        expect_said(result, "events of /a up to @")
        expect_equal(result.lines, lines, f"output of {reader[0]}")
        server.weir(*reader, "--on-gone", "fail")
    server.stop()


@test
def durable_consumers_tell_of_gone_events(folder):
    server = Server(folder)
    server.produce("/a", "old")
    for name in ("consume-fail", "consume-continue", "exec-fail", "exec-continue"):
        server.weir("subscriptions", "create", name, "--from", "end")
    removed = remove_an_unread_event(server)
    for command, rest in (("consume", ("--output", "raw")), ("exec", ("--", "awk", "1"))):
        for on_gone, status in (("fail", GONE), ("continue", 0)):
            options = ("--subscription", f"{command}-{on_gone}", "--on-gone", on_gone)
            result = server.weir(command, *options, "--stop-when-empty", *rest, status=status)
            expect_said(result, "events of /a ")
            expect_equal(result.lines, [] if status else ["kept"], f"{command} {on_gone}")
    show = ("subscriptions", "show", "exec-continue")
    gone = as_json(server, *show)[0]["gone"]
    expect_equal(gone["names"], "/a")
    expect(int(bare(gone["up_to"])[1:].split(".")[0]) >= event_key(removed)[0], "the cursor", gone)
    expect("events of /a up to @" in server.weir(*show).stdout, "no notice")
    server.stop()


@test
def reading_backwards_tells_of_gone_numbers(folder):
    server = Server(folder)
    ids = [line.split()[0] for line in server.produce("/a", *"12345", options=("--expect", "none"))]
    server.weir("rm", ids[3], "--yes")
    server.weir("rm", "-n", "/a", "--before", ids[2], "--yes")
    backwards = ("consume", "-n", "/a", "--backwards", "--output", "raw")
    result = server.weir(*backwards)
    expect_equal(result.lines, ["5", "3"])
    expect_said(result, "number 4 is gone")
    expect_said(result, "numbers 1 to 2 are gone")
    expect_equal(server.weir(*backwards, "--on-gone", "fail", status=GONE).lines, ["5"])
    server.stop()


@test
def a_short_queue_is_counted_exactly_beside_a_large_namespace(folder):
    def rows():
        return {row["namespace"]: row for row in as_json(server, "namespaces")}

    server = Server(folder)
    large = server.produce_lines("/a", ["x" * 100_000] * 200)
    server.weir("rm", large[0], "--now", "--yes")
    server.weir("produce", "-n", "/jobs", "--lines", "-", "--in-flight", "1", stdin="x\n" * 736)
    server.weir("subscriptions", "create", "mail", "-n", "/jobs")
    server.weir("retention", "set", "/jobs", "--done-by", "mail", "--yes")
    server.weir("consume", "--subscription", "mail", "--stop-when-empty")
    ids = server.produce("/jobs", "y", "z")
    server.produce("/same", "y", "z")
    wait_until(lambda: len(server.events("-n", "/jobs")) == 2, "the removal of finished jobs", 30)
    jobs = rows()["/jobs"]
    expect_equal((jobs["events"], jobs.get("at_most")), (2, None), "the count")
    expect_equal(jobs["bytes"], rows()["/same"]["bytes"], "the size")
    expect_equal([jobs["first"]["id"], jobs["last"]["id"]], ids, "the ids")
    expect_equal((rows()["/a"]["events"], rows()["/a"]["at_most"]), (200, True), "the bound")
    expect("(at most)" in server.weir("namespaces", "/a").stdout, "the bound is not marked")


@test
def status_and_namespaces_show_a_removal(folder):
    server = Server(folder)
    ids = server.produce("/a", "1", "2", "3")
    server.produce_lines("/b", map(str, range(100)))
    server.weir("rm", ids[1], "--now", "--yes")
    rows = {row["namespace"]: row for row in as_json(server, "namespaces")}
    expect_equal((rows["/a"]["events"], rows["/a"].get("at_most")), (2, None), "the count")
    wait_until(lambda: server.status()["log_bytes"] > 0, "the size of the log")
    wait_until(lambda: "To be swept:   0 removals" in server.weir("status").stdout, "the sweep")
    server.stop()


if __name__ == "__main__":
    main()
