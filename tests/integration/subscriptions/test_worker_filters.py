#!/usr/bin/env python3
"""A consumer that names the subscription of other workers must not finish their jobs."""

import signal

from harness.cluster import Cluster
from harness.http_subscriptions import show
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

NOT_FOUND = 5


def take_one(server: Server, name: str, *options: str) -> list[str]:
    words = ("consume", "--subscription", name, "--limit", "1", "--output", "raw")
    return server.weir(*words, *options).lines


@test
def a_consumer_with_another_filter_is_refused(folder: str) -> None:
    server = Server(folder)
    server.weir("subscriptions", "create", "mail", "-n", "/mail/*", "--attr", "to=ann")
    server.weir("subscriptions", "create", "all")
    server.produce("/mail/1", *"abc", options=("--attr", "to=ann"))
    for name, options in (
        ("mail", ("-n", "/images/**")),
        ("mail", ("-n", "/mail/1")),
        ("mail", ("-n", "/mail/**")),
        ("mail", ("-n", "/mail/*", "-n", "/images")),
        ("mail", ("--attr", "to=bob")),
        ("mail", ("--attr", "to=ann", "--attr", "cc=bob")),
        ("all", ("-n", "/mail/**")),
    ):
        for command in ("consume",), ("exec", "cat"):
            said = server.weir(command[0], "--subscription", name, *options, *command[1:], status=1)
            expect("exists with other" in said.stderr and not said.stdout, "the refusal", said)
    expect_equal(show(server, "mail")["lag_events"], 3)
    same = (("-n", "/mail/*"), (), ("--attr", "to=ann"))
    expect_equal([take_one(server, "mail", *each) for each in same], [["a"], ["b"], ["c"]])
    expect_equal(take_one(server, "all", "-n", "**"), ["a"])


@test
def a_consumer_creates_its_subscription_only_with_a_filter(folder: str) -> None:
    server = Server(folder)
    server.produce("/mail/1", "mail", options=("--attr", "to=ann"))
    for command in ("consume",), ("exec", "cat"), ("exec", "--attempts=2", "--from=end", "cat"):
        words = (command[0], "--subscription", "mial", "--stop-when-empty", *command[1:])
        said = server.weir(*words, status=NOT_FOUND)
        expect("-n '**'" in said.stderr and not said.stdout, "the refusal", said)
    expect_equal(server.weir("subscriptions", "list", "-ojson").json_lines(), [])
    expect_equal(take_one(server, "all", "-n", "**"), ["mail"])
    expect_equal(take_one(server, "ann", "--attr", "to=ann"), ["mail"])


@test
def every_member_compares_the_filter(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        cluster[1].weir("subscriptions", "create", "mail", "-n", "/mail")
        for node in cluster.nodes.values():
            words = ("consume", "--subscription", "mail", "--stop-when-empty")
            node.weir(*words, "-n", "/mail", "--after", cluster[1].status()["cursor"])
            expect("other patterns" in node.weir(*words, "-n**", status=1).stderr, "no refusal")


@test
def a_worker_stops_if_its_subscription_was_replaced_by_a_wider_one(folder: str) -> None:
    server = Server(folder)
    worker = server.weir_start("exec", "--subscription", "s", "-n", "/images/**", "cat")
    worker.stderr.wait_line("created subscription")
    worker.signal(signal.SIGSTOP)
    wait_until(worker.is_stopped, "the worker is stopped")
    server.kill()
    server.start()
    server.weir("subscriptions", "delete", "s", "--yes")
    server.weir("subscriptions", "create", "s", "-n", "/mail/**")
    server.produce("/mail/1", "mail")
    worker.signal(signal.SIGCONT)
    expect_equal((worker.wait(30), worker.stdout.text()), (1, ""))
    expect("events outside this --" in worker.stderr.text(), "the refusal", worker.stderr.text())
    expect_equal(take_one(server, "s"), ["mail"])


if __name__ == "__main__":
    main()
