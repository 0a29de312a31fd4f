#!/usr/bin/env python3
"""Readers that began under the last release skip leading dots for good. New readers match them."""

import json
import os
from http.client import HTTPConnection

from harness.cluster import Cluster, Member
from harness.http_requests import ask
from harness.http_subscriptions import create, data_of
from harness.package_client import PACKAGES, Client, texts
from harness.released import Programs
from harness.weir_test import SERVER, Server, expect_equal, main, slow_test, wait_until

USERS = "/users/**"
JSON = {"Accept": "application/json"}


def produce_pair(node: Server, label: str) -> None:
    """The name with the dot comes first, so a reader that has the other one has passed it."""
    node.produce("/users/.bob", f".{label}")
    node.produce("/users/al", label)


def page(node: Server, start: str) -> dict:
    return ask(node, "GET", f"/events?namespace={USERS}&from={start}", headers=JSON).json()


def follow(node: Server, last_id: str, until: str) -> tuple[list[str], str]:
    """Reads server-sent events up to this text. Returns the texts, and the last id."""
    connection = HTTPConnection("127.0.0.1", node.port, timeout=30)
    headers = {"Accept": "text/event-stream"} | ({"Last-Event-ID": last_id} if last_id else {})
    found: list[str] = []
    try:
        connection.request("GET", f"/events?namespace={USERS}&follow", headers=headers)
        for line in connection.getresponse():
            key, _, value = line.decode().strip().partition(": ")
            if key == "data" and "namespace" in (event := json.loads(value)):
                found.append(event["data"])
            elif key == "id" and until in found:
                return found, value
    finally:
        connection.close()
    raise AssertionError(f"the stream ended after {found}")


def process(node: Server, package: str, name: str, **options: object) -> list[str]:
    """Runs a processor until it is idle, and returns all of its results."""
    places = {"position": f"/positions/{name}-{package}", "into": f"/out/{name}-{package}"}
    Client(package, node).ask("process", patterns=[USERS], idle=0, **places, **options)
    return texts(node, places["into"])


def upgrade(*nodes: Member) -> None:
    for node in nodes:
        node.stop()
        node.program = SERVER
        wait_until(node.start().may_produce, "the node is back", 30)
    wait_until(
        lambda: nodes[0].weir("cluster", "upgrade", "--yes", status=None).status == 0,
        "format 5",
        30,
    )


@slow_test
def tails_keep_their_rule_across_the_upgrade_and_a_change_of_node(folder: str) -> None:
    old = Programs()
    with Cluster(folder, 2, start=False) as cluster:
        nodes = list(cluster.nodes.values())
        for node in nodes:
            node.program = old.server
        cluster.start()
        hosts = ",".join(f"127.0.0.1:{node.proxy_port}" for node in nodes)
        command = ("consume", "--host", hosts, "-n", USERS, "--tail", "-o", "raw")
        old_tail = nodes[0].weir_start(*command)
        produce_pair(nodes[0], "a")
        old_tail.stdout.wait_line("^a$")
        _, old_id = follow(nodes[0], "", "a")
        upgrade(*nodes)

        new_tail = nodes[0].weir_start(*command)
        found, new_id = follow(nodes[0], "", "a")
        expect_equal(found, [".a", "a"], "new server-sent events")
        for label, (gone, left) in {"b": nodes, "c": nodes[::-1]}.items():
            gone.stop()
            produce_pair(left, label)
            for tail in old_tail, new_tail:
                tail.stdout.wait_line(f"^{label}$", 30)
            found, old_id = follow(left, old_id, label)
            expect_equal(found, [label], "old server-sent events")
            found, new_id = follow(left, new_id, label)
            expect_equal(found, [f".{label}", label], "new server-sent events")
            wait_until(gone.start().may_produce, "the node is back", 30)
            cluster.wait_equal()
        expect_equal(old_tail.stdout.lines(), ["a", "b", "c"], "the old tail")
        expect_equal(new_tail.stdout.lines(), [".a", "a", ".b", "b", ".c", "c"], "the new tail")


@slow_test
def readers_that_were_stopped_for_the_upgrade_keep_their_rule(folder: str) -> None:
    old = Programs()
    node = Member(folder)
    node.program = old.server
    wait_until(node.start().may_produce, "a cluster is founded")
    produce_pair(node, "a")
    files = [os.path.join(folder, name) for name in ("by_old_command", "by_new_command")]
    consume = ("consume", "-n", USERS, "-o", "raw", "--cursor-file")
    node.weir(*consume, files[0], program=old.weir)
    node.weir(*consume, files[1])
    cursor = page(node, "beginning")["cursor"]
    expect_equal(page(node, node.status()["cursor"])["events"], [], "a new cursor at an old node")
    for package in PACKAGES:
        expect_equal(process(node, package, "old"), ["a"], package)
    upgrade(node)

    for results in ["a", "b"], ["a", "b", "c"]:
        produce_pair(node, label := results[-1])
        for file in files:
            expect_equal(node.weir(*consume, file).lines, [label], file)
        expect_equal(data_of(node.events("-n", USERS, "--from", cursor)), [label], "--from")
        create(node, label, namespace=USERS, **{"from": cursor})
        work = ("consume", "--subscription", label, "--stop-when-empty", "-o", "raw")
        expect_equal(node.weir(*work).lines, [label], "a subscription at the reader's cursor")
        answer = page(node, cursor)
        expect_equal(data_of(answer["events"]), [label], "the next page")
        cursor = answer["cursor"]
        for package in PACKAGES:
            expect_equal(process(node, package, "old"), results, package)
    everything = [".a", "a", ".b", "b", ".c", "c"]
    for package in PACKAGES:
        expect_equal(process(node, package, "new"), everything, f"a new processor of {package}")
    expect_equal(node.weir(*consume[:-1], program=old.weir).lines, results, "the old command")
    start = ("--from", page(node, "end")["cursor"])
    expect_equal(node.weir(*consume[:-1], *start).lines, [], "a read from the end")


if __name__ == "__main__":
    main()
