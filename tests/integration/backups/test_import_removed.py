#!/usr/bin/env python3
"""A repeated import does not bring back events that have expired or were removed."""

import json
import os
import subprocess

from harness.archives import NO_ERASURES
from harness.cluster import Cluster
from harness.http_requests import ask
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

FAILED, USAGE, NOT_FOUND, CONFLICT = 1, 2, 5, 10
RECORDS = ("-n", "/$weir/imports")


def exported(*events, cluster=1):
    """An export of events given as (id, namespace, data, other keys)."""
    lines = [
        {"mark": "export", "cluster": f"00000000-0000-0000-0000-00000000000{cluster}"},
        *(
            {"id": own, "namespace": name, "data": data, "timestamp": "2020-01-01T00:00:00.000Z"}
            | dict(*more)
            for own, name, data, *more in events
        ),
        {"mark": "end", "cursor": "@9.1"},
    ]
    return "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)


def imported(server, text, *options, **more):
    return server.weir("import", "-", *options, stdin=text, **more).stderr


def data_of(server):
    return [event["data"] for event in server.events()]


def numbers_of(server):
    return [(event["number"], event["data"]) for event in server.events()]


def remove(server, name):
    server.weir("rm", "-n", name, "--yes")


A, B, C = ("1.1", "/a", "a"), ("2.1", "/b", "b"), ("3.2", "/a", "c")


@test
def expired_events_are_skipped(folder):
    target = Server(folder)
    text = exported(("1.1", "/a", "due", {"ttl_ms": 1000}), B)
    said = imported(target, text)
    expect_equal(said, "weir: 1 event imported, 0 were there already, 1 had expired\n")
    expect("0 events imported" in imported(target, text), "stored at the second run")
    edited = exported(("1.1", "/a", "due", {"ttl_ms": 1000, "timestamp": "2020-01-01 00:00:00"}))
    said = imported(target, edited, status=FAILED)
    expect("line 2: cannot tell whether the event has expired" in said, "no cause", said)


@test
def erased_events_stay_erased_until_they_are_asked_for(folder):
    target = Server(folder)
    imported(target, exported(A, B))
    remove(target, "/a")
    target.restart()
    said = imported(target, exported(A, B, C))
    expect("1 event imported, 1 were there already, 1 removed since" in said, "counts", said)
    expect_equal(data_of(target), ["b", "c"])
    records = len(target.events(*RECORDS))
    imported(target, exported(A, B, C))
    expect_equal(len(target.events(*RECORDS)), records, "records after an import of nothing")
    imported(target, exported(A, B, C), "--with-removed")
    expect_equal(data_of(target), ["b", "c", "a"])


@test
def every_member_remembers_under_a_policy_for_everything(folder):
    text = exported(A, B, C)
    with Cluster(folder, 2) as cluster:
        imported(cluster[1], text)
        cluster[1].weir("retention", "set", "**", "--age", "1s", "--yes")
        wait_until(lambda: not cluster[2].events(), "the events expire", 30)
        said = imported(cluster[2], text)
        expect("0 events imported, 0 were there already, 3 removed" in said, "counts", said)


@test
def other_sources_and_other_selections_are_not_skipped(folder):
    target = Server(folder)
    imported(target, exported(A, ("3.1", "/a", "later")))
    remove(target, "/a")
    imported(target, exported(A, B, ("3.1", "/a", "later")))
    imported(target, exported(A, cluster=2))
    expect_equal(data_of(target), ["b", "a"])


@test
def many_scattered_ids_are_remembered(folder):
    target = Server(folder)
    events = [(f"{1000 * n}.{1 + n % 2}", "/a", "x") for n in range(1, 6001)]
    imported(target, exported(*events))
    remove(target, "/a")
    said = imported(target, exported(*events, ("1001.2", "/a", "new")))
    expect("1 event imported, 0 were there already, 6000 removed" in said, "counts", said)


@test
def a_killed_import_has_recorded_its_events(folder):
    target = Server(folder)
    text = exported(A, B)
    killed = target.weir_start("import", "-", stdin=subprocess.PIPE)
    lines = text.encode().splitlines(keepends=True)
    killed.popen.stdin.write(lines[0] + NO_ERASURES + lines[1])
    # A claim has five numbers, and the list of one event has four.
    wait_until(lambda: any(len(r["data"].split()) == 4 for r in target.events(*RECORDS)), "a list")
    killed.kill()
    remove(target, "/a")
    imported(target, text)
    expect_equal(data_of(target), ["b"])


def token_for(server, name, *rights):
    return {"WEIR_TOKEN": server.weir("access", "add", name, *rights).lines[0]}


def bearer(token):
    return {"Authorization": f"Bearer {token['WEIR_TOKEN']}"}


def importer(server, name, *produce):
    rights = [word for right in produce for word in ("--produce", right)]
    return token_for(server, name, *rights, "--consume", "**")


@test
def erased_events_stay_erased_for_a_new_token(folder):
    target = Server(folder)
    text = exported(A, ("2.1", "/c/42/.draft", "draft"))
    imported(target, text, env=importer(target, "old", "/a", "/c/**"))
    remove(target, "/a")
    remove(target, "/c/42/.draft")
    target.weir("access", "remove", "old")
    narrow = token_for(target, "narrow", "--produce", "/c/42/**", "--consume", "/c/42/**")
    for env in (importer(target, "new", "**"), None):
        expect("2 removed" in imported(target, text, env=env), "the old token's record is ignored")
    said = imported(target, exported(("2.1", "/c/42/.draft", "draft")), env=narrow)
    expect("1 removed" in said, "the record of wider rights is ignored", said)
    expect_equal(data_of(target), [])


@test
def a_token_cannot_make_imports_skip_events_beyond_its_rights(folder):
    target = Server(folder)
    first = importer(target, "first", "/b", "/a/**")
    imported(target, exported(("1.1", "/b", "placeholder")), env=first)
    remove(target, "/b")
    imported(target, exported(A), env=importer(target, "second", "/a"))
    expect_equal(data_of(target), ["a"])
    imported(target, exported(B))
    remove(target, "/b")
    third = importer(target, "third", "**")
    expect("1 removed" in imported(target, exported(B), env=third), "a record without limits")


@test
def a_token_reads_no_records_of_unrelated_tokens(folder):
    target = Server(folder)
    first, second = (token_for(target, n[1], "--produce", n, "--consume", n) for n in ("/a", "/b"))
    hook = token_for(target, "hook", "--produce", "/a")
    imported(target, exported(A), env=first)
    target.weir("consume", *RECORDS, "--attr", "writer=a", env=second, status=FAILED)
    expect_equal(target.weir("consume", *RECORDS, env=second).lines, [], "records")
    target.weir("get", target.events(*RECORDS)[0]["id"], env=second, status=NOT_FOUND)
    for token, count in ((first, 3), (second, 0)):  # a claim, its release, and a list
        own = target.weir("consume", *RECORDS, "--attr", "writer=*", "--output", "json", env=token)
        expect_equal(len(own.lines), count, "records")
    ask(target, "POST", "/events/$weir/imports", "1 1 1 1 ", bearer(hook), status=403)
    ask(target, "GET", "/events/$weir/imports", None, bearer(hook), status=403)
    ask(target, "POST", "/events/$weir/imports", "text", status=400)
    imported(target, exported(("9.1", RECORDS[1], "1 1 1 1 ")), status=FAILED)


@test
def a_token_learns_only_the_rights_that_overlap_its_own(folder):
    target = Server(folder)
    text = exported(("1.1", "/shared/a", "a"), ("2.1", "/t/acme/b", "b"))
    imported(target, text, env=importer(target, "acme", "/t/acme/**", "/shared/**"))
    reader = token_for(target, "reader", "--read", "/shared/a")
    other = token_for(target, "other", "--produce", "/shared/a", "--consume", "/shared/a")
    seen = target.weir("consume", *RECORDS, "--output", "json", env=other).lines
    expect_equal([json.loads(line)["attributes"] for line in seen], [{"subtree": "/shared/**"}])
    for record in target.events(*RECORDS):
        for token in (reader, other):
            target.weir("get", record["id"], env=token, status=NOT_FOUND)


@test
def a_large_record_counts_for_each_of_32_rights_at_every_member(folder):
    names = [f"/t/{n}/{'x' * 200}" for n in range(32)]
    text = exported(*((f"{10**9 * n}.1", names[n % 32], "x") for n in range(1, 3001)))
    with Cluster(folder, 2) as cluster:
        imported(cluster[1], text, env=importer(cluster[1], "old", *names))
        cluster[1].weir("rm", "--tree", "/t", "--yes")
        cluster.wait_equal()
        said = imported(cluster[2], text)
    expect("0 events imported, 0 were there already, 3000 removed" in said, "counts", said)


@test
def a_token_imports_names_with_a_leading_dot_once(folder):
    target = Server(folder)
    token = token_for(target, "files", "--produce", "**", "--consume", "/files/**")
    for _ in range(2):
        imported(target, exported(("1.1", "/files/.env", "a")), env=token)
    imported(target, exported(("2.1", "/files2/.env", "b")), env=token, status=FAILED)
    expect_equal(data_of(target), ["a"])


@test
def records_do_not_take_the_reserve_of_the_disk(folder):
    target = Server(folder, env={"WEIR_DISK_RESERVE_MB": str(1 << 30)})
    for name in ("/a", RECORDS[1]):
        ask(target, "POST", f"/events{name}", "1 1 1 1 ", status=507)
    expect_equal(target.events(*RECORDS), [])


@test
def an_administrator_can_remove_and_limit_the_records(folder):
    with Cluster(folder, 2) as cluster:
        imported(cluster[1], exported(A))
        cluster[1].weir("rm", *RECORDS, "--now", "--yes")
        expect_equal(cluster[2].events(*RECORDS), [])
        for _ in range(3):
            ask(cluster[1], "POST", "/events/$weir/imports", "1 1 1 1 ", status=201)
        cluster[1].weir("retention", "set", RECORDS[1], "--events", "1", "--yes")
        wait_until(lambda: len(cluster[1].events(*RECORDS)) == 1, "the policy is enforced", 30)
        cluster[1].restart()
        cluster.wait_ready()
        imported(cluster[1], exported(A, B))
        expect_equal(data_of(cluster[1]), ["a", "b"])


@test
def renumbering_closes_gaps_and_stores_nothing_twice(folder):
    target = Server(folder)
    events = [(f"{n}.1", "/n", str(n), {"number": n}) for n in (3, 4, 7, 9)]
    due = ("8.1", "/n", "due", {"number": 8, "ttl_ms": 1})
    refusal = imported(target, exported(*events), status=CONFLICT)
    expect("--renumber" in refusal, "no remedy", refusal)
    imported(target, exported(*events[:3]), "--renumber")
    imported(target, exported(*events[:3], due, events[3]), "--renumber")
    expect_equal(numbers_of(target), [(1, "3"), (2, "4"), (3, "7"), (4, "9")])
    remove(target, "/n")
    expect("4 removed" in imported(target, exported(*events), "--renumber"), "stored again")
    imported(target, "", "--renumber", "--data-dir", os.path.join(folder, "new"), status=USAGE)


@test
def numbers_go_on_after_expired_and_removed_events(folder):
    target = Server(folder)
    events = [(f"{n}.1", "/n", str(n), {"number": n, "ttl_ms": None}) for n in (1, 2, 3)]
    events[0][3]["ttl_ms"] = 1
    imported(target, exported(*events[:2]))
    remove(target, "/n")
    imported(target, exported(*events))
    expect_equal(numbers_of(target), [(3, "3")])


main()
