#!/usr/bin/env python3
"""A consumer that names the subscription of other workers must not finish their jobs."""

import signal

from harness.http_subscriptions import show
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until


def take_one(server: Server, name: str, *options: str) -> list[str]:
    words = ("consume", "--subscription", name, "--limit", "1", "--output", "raw")
    return server.weir(*words, *options).lines


@test
def a_consumer_gets_no_events_outside_its_own_filter(folder: str) -> None:
    server = Server(folder)
    server.weir("subscriptions", "create", "mail", "-n", "/mail/*", "--attr", "to=ann")
    server.weir("subscriptions", "create", "all")
    server.produce("/mail/1", *"abc", options=("--attr", "to=ann"))
    for name, options in (
        ("mail", ("-n", "/images/**")),
        ("mail", ("-n", "/mail/1")),
        ("mail", ("--attr", "to=bob")),
        ("all", ("-n", "/mail/**")),
    ):
        for command in ("consume",), ("exec", "cat"):
            said = server.weir(command[0], "--subscription", name, *options, *command[1:], status=1)
            expect("events outside this --" in said.stderr and not said.stdout, "the refusal", said)
    expect_equal(show(server, "mail")["lag_events"], 3)
    wider = (("-n", "/mail/**"), ("-n", "**"), ("--attr", "to=ann"))
    expect_equal([take_one(server, "mail", *each) for each in wider], [["a"], ["b"], ["c"]])


@test
def a_wider_filter_only_gets_a_warning(folder: str) -> None:
    server = Server(folder)
    server.produce("/mail/ann", "mail")
    server.produce("/a/b/1", "one")
    for name, pattern, options, jobs in (
        ("mail", "/mail/a*", ("-n", "/mail/*"), ["mail"]),
        ("ones", "/a/*/1", ("-n", "/a/*/*"), ["one"]),
        ("class", "/[ab]/?/1", ("-n", "/a/**", "-n", "/b/**"), ["one"]),
        ("braces", "/a/{x,y}", ("-n", "/a/x", "-n", "/a/y"), []),
    ):
        server.weir("subscriptions", "create", name, "-n", pattern)
        words = ("consume", "--subscription", name, "--stop-when-empty", "--output", "raw")
        said = server.weir(*words, *options)
        expect_equal(said.lines, jobs, name)
        expect("different --namespace" in said.stderr, "the warning", said)


@test
def a_consumer_stops_at_the_first_event_outside_its_filter(folder: str) -> None:
    server = Server(folder)
    for name in "a", "b", "a":
        server.produce(f"/mail/{name}", name)
    for name, *command in ("consume", "--output", "raw"), ("exec", "--", "xargs", "echo"):
        server.weir("subscriptions", "create", name, "-n", "/mail/[ab]", "--attempts", "1")
        said = server.weir(name, "--subscription", name, "-n", "/mail/a", *command, status=1)
        expect("has events outside this --namespace" in said.stderr, "the refusal", said)
        words = ("consume", "--subscription", name, "--stop-when-empty", "--output", "raw")
        rest = server.weir(*words)
        expect_equal((said.lines, rest.lines), (["a"], ["b", "a"]), name)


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
