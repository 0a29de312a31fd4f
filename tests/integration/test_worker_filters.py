#!/usr/bin/env python3
"""A consumer that names the subscription of other workers must not finish their jobs."""

import signal

from http_subscriptions import show
from weir_test import Server, expect, expect_equal, main, test, wait_until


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
