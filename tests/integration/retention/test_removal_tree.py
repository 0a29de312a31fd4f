#!/usr/bin/env python3
"""`weir rm --tree` takes a namespace and all below it, with their timers and copies."""

import base64
import json
import os
import random
import shutil
from typing import Any

from harness.cluster import Cluster
from harness.data_files import contents
from harness.http_requests import ask, post
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

FAILED, USAGE, NOT_REACHED = 1, 2, 9
SECONDS = 60
ROOT = "/customers/42"
INSIDE = (ROOT, f"{ROOT}/", f"{ROOT}/a", f"{ROOT}/.b", f"{ROOT}/a/.c/d", f"{ROOT}//*", f"{ROOT}/é")
OUTSIDE = ("/customers", "/customers/4", f"{ROOT}.old", f"{ROOT}0", f"{ROOT}0/a", f"/old{ROOT}")
COPIES = ("-n", "/$weir/parked/*", "-n", "/$weir/retry/*")


def remove(node: Server, root: str, *options: str, status: int = 0) -> Any:
    words = ("rm", "--tree", root, "--yes", "--output", "json", *options)
    return json.loads(node.weir(*words, status=status, seconds=SECONDS).stdout)


def secret(seed: str) -> str:
    return base64.urlsafe_b64encode(random.Random(seed).randbytes(48)).decode()


def in_files(node: Server, *seeds: str) -> list[str]:
    """Compression leaves the first copy of random text in a block as it is."""
    files = b"".join(contents(node.data))
    return [seed for seed in seeds if secret(seed)[16:32].encode() in files]


def names(node: Server) -> list[str]:
    return sorted({event["namespace"] for event in node.events()})


def timers(node: Server) -> list[str]:
    return [timer["namespace"] for timer in ask(node, "GET", "/timers").json()["timers"]]


def set_timer(node: Server, name: str) -> str:
    return str(node.produce(name, secret(name), options=("--delay", "1h"))[0])


def park(node: Server, subscription: str, name: str) -> None:
    node.weir("subscriptions", "create", subscription, "-n", name, "--attempts", "1")
    node.produce(name, secret(name))
    [job] = post(node, f"/subscriptions/{subscription}/next?wait=20s", status=200).json()["events"]
    leases = json.dumps({"leases": [job["lease"]]})
    post(node, f"/subscriptions/{subscription}/nack", leases, status=None)
    wait_until(lambda: node.events("-n", f"/$weir/parked/{subscription}"), "the parked copy")


@test
def a_tree_goes_with_all_its_names_and_spares_its_neighbours(folder: str) -> None:
    server = Server(folder)
    for name in (*INSIDE, *OUTSIDE):
        server.produce(name, secret(name))
    server.produce(f"{ROOT}/numbered", "x", options=("--expect", "none"))
    counted = remove(server, ROOT, "--dry-run")
    expect_equal((counted["events"], counted["removal"]), (len(INSIDE) + 1, None), "the dry run")
    expect_equal(len(names(server)), len(INSIDE) + len(OUTSIDE) + 1, "names after the dry run")
    before = ask(server, "GET", "/status").json()["cursor"]
    server.produce(OUTSIDE[0], "unread")
    server.produce(INSIDE[3], "unread")
    removed = remove(server, ROOT, "--now")
    for name, status in ((OUTSIDE[0], 200), (ROOT, 200), (INSIDE[3], 410)):
        ask(server, "GET", f"/events?namespace={name}&from={before}", status=status)
    expect_equal((removed["events"], removed["tree"]), (len(INSIDE) + 2, True), "the answer")
    expect_equal(names(server), sorted(OUTSIDE), "names")
    expect_equal(in_files(server, *INSIDE, *OUTSIDE), list(OUTSIDE), "texts in the files")
    expect_equal(remove(server, ROOT, "--now")["events"], 0, "events of a repeat")
    server.produce(f"{ROOT}/a", "later")
    server.restart()
    expect_equal(names(server), sorted((*OUTSIDE, f"{ROOT}/a")), "names after a restart")


@test
def timers_and_copies_go_even_where_no_event_is_left(folder: str) -> None:
    server = Server(folder)
    gone = [f"{ROOT}/.{kind}" for kind in ("waiting", "cancelled", "parked", "retried", "expired")]
    kept = [f"{ROOT}0/waiting", f"{ROOT}0/parked"]
    set_timer(server, gone[0])
    set_timer(server, kept[0])
    server.weir("timers", "cancel", set_timer(server, gone[1]))
    for subscription, name in (("a", gone[2]), ("b", gone[3]), ("c", kept[1])):
        park(server, subscription, name)
    server.weir("subscriptions", "retry", "b")
    for name in gone[2:]:
        server.weir("retention", "set", name, "--age", "1s", "--yes", seconds=SECONDS)
    wait_until(lambda: names(server) == kept[1:], "the policies' removals", SECONDS)
    remove(server, "/nothing", "--now")  # waits for the sweep
    server.stop()
    shutil.rmtree(os.path.join(server.data, "index"))  # a new index lacks the swept names
    server.start().produce(gone[4], secret(gone[4]))
    wait_until(lambda: names(server) == kept[1:], "the last policy's removal", SECONDS)
    expect_equal(len(server.events(*COPIES)), 3, "copies before the removal")
    removed = remove(server, ROOT, "--now")
    expect_equal((removed["events"], removed["timers"]), (0, 1), "the answer")
    expect_equal((timers(server), len(server.events(*COPIES))), (kept[:1], 1), "what is left")
    expect_equal(in_files(server, *gone, *kept), kept, "texts in the files")


@test
def a_large_tree_leaves_the_files_of_every_member(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        many = [f"{ROOT}/{number}" for number in range(1500)]
        lines = "".join(json.dumps({"namespace": n, "data": secret(n)}) + "\n" for n in many)
        cluster[2].weir("produce", "--json", "-", "--quiet", stdin=lines, seconds=SECONDS)
        set_timer(cluster[3], f"{ROOT}/timer")
        cluster.wait_equal()
        removed = remove(cluster[1], ROOT, "--now")
        expect_equal((removed["events"], removed["timers"]), (len(many), 1), "the answer")
        for node in cluster.running():
            expect_equal((names(node), timers(node)), ([], []), f"node {node.number}")
            node.weir("rm", "--wait", removed["removal"], seconds=SECONDS)
            expect_equal(in_files(node, *many[::100], f"{ROOT}/timer"), [], "texts in the files")
        cluster.wait_equal()


@test
def a_member_that_is_cut_off_is_named_and_a_repeat_takes_its_names(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        cluster[1].produce(f"{ROOT}/known", "x")
        cancelled = set_timer(cluster[1], f"{ROOT}/cancelled")
        cluster.wait_equal()
        cluster.proxy.part([1, 2], [3])
        cluster[3].produce(f"{ROOT}/unknown", "x", options=("--replicas", "1"))
        cluster[1].weir("timers", "cancel", cancelled, seconds=SECONDS)
        expect_equal(remove(cluster[1], ROOT, "--now", status=NOT_REACHED)["unreached"], [3])
        expect_equal(in_files(cluster[1], f"{ROOT}/cancelled"), [], "texts in the files")
        cluster.proxy.heal()
        cluster.wait_ready()
        cluster.wait_equal()
        expect_equal(names(cluster[3]), [f"{ROOT}/unknown"], "names after the partition")
        expect_equal(remove(cluster[1], ROOT)["events"], 1, "events of the repeat")
        expect_equal(names(cluster[3]), [], "names after the repeat")


@test
def a_node_that_stops_meanwhile_leaves_the_rest_to_a_repeat(folder: str) -> None:
    server = Server(folder)
    lines = "".join(f'{{"namespace":"{ROOT}/{number}","data":"x"}}\n' for number in range(5000))
    server.weir("produce", "--json", "-", "--quiet", stdin=lines, seconds=SECONDS)
    command = server.weir_start("rm", "--tree", ROOT, "--yes")
    wait_until(lambda: not server.events("-n", f"{ROOT}/0"), "the first removal", SECONDS)
    server.stop()
    status = command.wait(SECONDS)
    expect(status != 0 or not names(server.start()), "it has claimed success")
    remove(server if status == 0 else server.start(), ROOT)
    expect_equal(names(server), [], "names")


@test
def mistakes_remove_nothing(folder: str) -> None:
    server = Server(folder)
    [first] = server.produce(f"{ROOT}/a", "x")
    for root, words in (
        ("/customers/", "without a slash"),
        ("/", "without a slash"),
        ("/customers/*", "not a pattern"),
        (f"{ROOT}/**", "not a pattern"),
        ("**", "not a pattern"),
        ("/$weir/parked/a", "of the system"),
    ):
        said = server.weir("rm", "--tree", root, "--yes", status=FAILED).stderr
        expect(words in said and "..." not in said, "the cause is not named in full", root, said)
    for options in (("--yes", first), ("--yes", "--before", "1h"), ("--yes", "-n", "/a"), ()):
        server.weir("rm", "--tree", ROOT, *options, status=USAGE)
    expect_equal(names(server), [f"{ROOT}/a"], "names")
    server.produce("/customers/*/a", "x")
    server.produce("/customers/[4]2/a", "x")
    for root in ("/customers/*", "/customers/[4]2"):
        expect_equal(remove(server, root)["events"], 1, f"events of the literal name {root}")
    expect_equal(names(server), [f"{ROOT}/a"], "names")


@test
def over_http_it_needs_an_administrator(folder: str) -> None:
    server = Server(folder)
    [first] = server.produce(f"{ROOT}/.a", "x")
    rights = ("--produce", "**", "--consume", "**", "--trim", "**")
    [shop] = server.weir("access", "add", "shop", *rights).lines
    [token] = server.weir("access", "add", "root", "--admin").lines
    root = {"Authorization": f"Bearer {token}"}
    target = f"/events{ROOT}?tree"
    ask(server, "DELETE", target, headers={"Authorization": f"Bearer {shop}"}, status=403)
    server.weir("rm", "--tree", ROOT, "--yes", env={"WEIR_TOKEN": shop}, status=FAILED)
    for wrong in (f"{target}=", f"{target}&before=1h", f"/event/{first}?tree", "/events?tree"):
        ask(server, "DELETE", wrong, headers=root, status=400)
    expect_equal(ask(server, "DELETE", f"{target}=false", headers=root).json()["events"], 0)
    removed = ask(server, "DELETE", f"{target}&now", headers=root, seconds=SECONDS).json()
    expect_equal((removed["events"], removed["tree"], names(server)), (1, True, []))


if __name__ == "__main__":
    main()
