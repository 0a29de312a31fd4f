#!/usr/bin/env python3
"""A connector to a broker drains a node that is too full to store the connector's position."""

from __future__ import annotations

import contextlib
import functools
import os
import pathlib

from harness import link_tools
from harness.cluster import Cluster
from harness.connectors import WAIT_SECONDS, Connector, once
from harness.rabbitmq_server import RabbitMQ
from harness.small_disk import fill_with_file, says_so, small_disk
from harness.weir_test import Server, expect, expect_equal, main, run_weir, slow_test, wait_until

FAILED, GONE = 1, 12
MARKER = "process.mail.sent"
DONE_BY = ("retention", "set", "/mail/**", "--done-by", "process.mail", "--yes")
shared = contextlib.ExitStack()


@functools.cache
def rabbit() -> RabbitMQ:
    return shared.enter_context(RabbitMQ())


def declared(name: str, binding: str = "#") -> tuple[str, ...]:
    rabbit().declare(name, name, binding)
    return "connect", "mail", "-n", "/mail/**", "--to", rabbit().url(name)


def taken(queue: str, count: int = 0) -> list[str]:
    return [message.body.decode() for message in rabbit().take(queue, count)]


def wait_left(node: Server, left: list[str], env: dict[str, str] | None = None) -> None:
    wait_until(
        lambda: link_tools.data(node, "/mail/**", env=env) == left, "the removal", WAIT_SECONDS
    )


def has_marker(node: Server) -> bool:
    return MARKER in node.weir("subscriptions", "list").stdout


def free_disk(node: Server, disk: str) -> None:
    pathlib.Path(disk, "filler").unlink()
    wait_until(lambda: not says_so(node), "there is space", WAIT_SECONDS)


@slow_test
def it_drains_over_several_runs_and_trusts_no_moved_bookmark(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        node, arguments = Server(disk), declared("runs", "/mail/a")
        admin = functools.partial(run_weir, "--socket", os.path.join(node.data, "socket"))
        rights = ("--connector", "mail", "--consume", "/mail/**")
        env = {"WEIR_TOKEN": admin("access", "add", "mail", *rights).stdout.strip()}
        node.produce("/mail/a", "one")
        once(node, *arguments)
        for part, data in ("a", "two"), ("b", "three"), ("c", "four"):
            node.produce(f"/mail/{part}", data)
        fill_with_file(node, disk)
        admin(*DONE_BY)

        said = once(node, *arguments, env=env, status=FAILED).stderr
        expect(MARKER in said and "cannot route" in said, "another cause", said)
        wait_left(node, ["three", "four"], env)
        admin("retention", "delete", "/mail/**")
        node.weir("subscriptions", "reset", "process.mail", "--from", "end", "--yes")
        once(node, *declared("runs", "/mail/b"), env=env, status=FAILED)
        expect_equal(taken("runs"), ["one", "two", "three"])

        free_disk(node, disk)
        once(node, *declared("runs", "/mail/c"), env=env)
        expect_equal((taken("runs"), has_marker(node)), (["four"], False))
        once(node, *arguments, "--reset")
        expect_equal(taken("runs"), ["three", "four"])


@slow_test
def a_first_run_drains_and_stores_its_position_when_there_is_space(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        node, arguments = Server(disk), declared("first")
        node.produce("/mail/a", "one", "two")
        fill_with_file(node, disk)
        running = Connector(node, *arguments)
        expect_equal(taken("first", 2), ["one", "two"])
        node.weir(*DONE_BY)
        wait_left(node, [])
        expect("trying again" not in running.stderr.text(), "it failed", running.stderr.text())
        running = running.again()
        running.wait_said(MARKER)
        free_disk(node, disk)
        wait_until(lambda: not has_marker(node), "the position is stored", WAIT_SECONDS)
        running.stop()
        node.produce("/mail/a", "three")
        once(node, *arguments)
        (message,) = rabbit().take("first")
        expect_equal(message.body, b"three")
        expect("-" in message.properties.message_id, "it has fallen back to plain ids")


@slow_test
def a_first_run_at_a_full_node_keeps_its_position_and_patterns(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        node, arguments = Server(disk), (*declared("changed"), "--start", "end")
        fill_with_file(node, disk)
        once(node, *arguments)
        free_disk(node, disk)
        node.produce("/mail/a", "one")
        fill_with_file(node, disk)
        once(node, *arguments)
        expect_equal(taken("changed"), ["one"])
        free_disk(node, disk)
        node.produce("/mail/a", "two")
        said = once(node, *arguments, "-n", "/more", status=FAILED).stderr
        expect("--accept-changes" in said, "the remedy", said)
        once(node, *arguments, "-n", "/more", "--accept-changes")
        expect_equal((taken("changed"), has_marker(node)), (["two"], False))


@slow_test
def the_removal_of_an_unsent_event_still_stops_it(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        node, arguments = Server(disk), declared("lost", "/mail/a")
        once(node, *arguments)
        node.produce("/mail/a", "one")
        node.produce("/mail/b", "two")
        fill_with_file(node, disk)
        once(node, *arguments, status=FAILED)
        node.weir("rm", "-n", "/mail/b", "--yes")
        node.kill()
        node.start()
        once(node, *arguments, status=GONE)
        for options in ("--on-gone", "continue"), ():
            once(node, *arguments, *options)
        expect_equal(taken("lost"), ["one"])


@slow_test
def a_consumers_subscription_with_the_markers_name_stays(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        node, arguments = Server(disk), declared("named")
        node.weir("subscriptions", "create", MARKER, "-n", "/other")
        once(node, *arguments)
        node.produce("/mail/a", "one")
        fill_with_file(node, disk)
        running = Connector(node, *arguments)
        running.wait_said("a consumer has that name")
        running.stop()
        [row] = node.weir("subscriptions", "show", MARKER, "-o", "json").json_lines()
        expect_equal(row["patterns"], ["/other"])


@slow_test
def a_cluster_drains_although_every_disk_is_full(folder: str) -> None:
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_disk(folder, 64 + i)) for i in range(3)]
        cluster = stack.enter_context(Cluster(folder, 3, start=False))
        for node, disk in zip(cluster.nodes.values(), disks, strict=True):
            node.data = os.path.join(disk, "data")
        cluster.start()
        arguments = declared("cluster")
        once(cluster[1], *arguments)
        cluster[2].produce("/mail/a", "one", "two")
        cluster[2].weir(*DONE_BY)
        cluster.wait_equal()
        # A full leader hands over. It then lacks the new term, and rightly refuses the position.
        leader = cluster[cluster[1].cluster_status()["leader"]]
        for node in sorted(cluster.nodes.values(), key=lambda node: node is leader):
            fill_with_file(node, os.path.dirname(node.data))
        for node in cluster.nodes.values():
            once(node, *arguments)
            wait_left(node, [])
        expect_equal(list(dict.fromkeys(taken("cluster"))), ["one", "two"])


if __name__ == "__main__":
    with shared:
        main()
