#!/usr/bin/env python3
"""Patterns omit nothing in silence: system namespaces beside '**', and names with leading dots."""

from harness.http_requests import ask
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

PARKED = "/$weir/parked/s"
RAW = ("--output", "raw")


@test
def everything_and_a_system_namespace_are_both_read(folder):
    server = Server(folder)
    both = ("-n", "**", "-n", PARKED)
    tail = server.weir_start("consume", *both, "--tail", *RAW)
    server.produce("/a", "first")
    tail.stdout.wait_lines(1)
    worker = server.weir_start(*"exec --subscription s -n /a --attempts 1 -- false".split())
    wait_until(lambda: server.events("-n", PARKED), "the parked event")
    worker.kill()
    server.produce("/b", "second")
    wanted = ["first", "first", "second"]
    tail.stdout.wait_lines(3)
    expect_equal(tail.stdout.lines(), wanted, "the tail")
    for reader in (
        ("consume",),
        ("consume", "--latest"),
        ("consume", "--order", "stable"),
        ("consume", "--limit", "3"),
        ("consume", "--subscription", "both", "--stop-when-empty"),
        ("last", "3"),
    ):
        expect_equal(server.weir(*reader, *both, *RAW).lines, wanted, " ".join(reader))
    body = ask(server, "GET", f"/events?namespace=**&namespace={PARKED}").body
    expect_equal(body.count(b'"first"'), 2, "events over HTTP")
    expect_equal(server.weir("consume", "-n", "**", *RAW).lines, ["first", "second"])


def open_files(folder):
    server = Server(folder)
    server.produce("/filesystem", "hidden")
    server.produce("/.files/a", "hidden")
    rights = ("--produce", "/files/**", "--consume", "/files/**")
    token = server.weir("access", "add", "files", *rights).stdout.strip()
    return server, token


@test
def a_read_without_a_pattern_gets_all_that_the_token_may_read(folder):
    server, token = open_files(folder)
    env = {"WEIR_TOKEN": token}
    names = ["/files/.a/.b/c", "/files/.env", "/files/plain"]
    tail = server.weir_start("consume", "--tail", *RAW, env=env)
    server.weir("subscriptions", "create", "all", env=env)
    for name in names:
        server.produce(name, name)
    tail.stdout.wait_lines(3)
    expect_equal(tail.stdout.lines(), names, "the tail")
    server.restart()
    for reader in (
        ("consume",),
        ("consume", "--latest"),
        ("consume", "--subscription", "all", "--stop-when-empty"),
        ("last",),
    ):
        expect_equal(server.weir(*reader, *RAW, env=env).lines, names, " ".join(reader))
    rows = server.weir("namespaces", "--output", "json", env=env).json_lines()
    expect_equal([row["namespace"] for row in rows], names, "namespaces")
    for target in ("/events", "/events?last=9", "/namespaces"):
        headers = {"Authorization": f"Bearer {token}"}
        body = ask(server, "GET", target, headers=headers).body.decode()
        expect(all(name in body for name in names) and "hidden" not in body, target, body)
    shown = server.weir("subscriptions", "show", "all", "--output", "json", env=env).stdout
    expect_equal(shown.count("/files/**"), 1, "entries of the subscription")
    expect_equal(server.weir("consume", "-n", "/files/**", *RAW, env=env).lines, names)


@test
def a_read_without_a_pattern_is_told_of_a_removed_dot_name(folder):
    server, token = open_files(folder)
    cursor = server.status()["cursor"]
    server.produce("/files/.env", "secret")
    server.weir("rm", "-n", "/files/.env", "--yes")
    env = {"WEIR_TOKEN": token}
    server.weir("consume", "--from", cursor, "--on-gone", "fail", env=env, status=12)


if __name__ == "__main__":
    main()
