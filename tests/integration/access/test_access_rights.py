#!/usr/bin/env python3
"""A client of a real server does what its token allows, from the moment on at which it is known."""

import os

from harness.http_requests import ask
from harness.weir_test import Server, expect, expect_equal, main, test


def open_shop(folder):
    """A server with access on, and how a client with rights to /orders/** identifies."""
    path = os.path.join(folder, "secret")
    with open(path, "w", encoding="ascii") as file:
        file.write("0123456789abcdef0123456789abcdef\n")
    os.chmod(path, 0o600)
    server = Server(folder, env={"WEIR_CLUSTER_SECRET_FILE": path})
    server.produce("/secret", "hidden")
    granted = ("--produce", "/orders/**", "--consume", "/orders/**")
    token = server.weir("access", "add", "shop", *granted).stdout.strip()
    server.weir("access", "on")
    return server, {"WEIR_TOKEN": token}


def refused(server, shop, *arguments):
    return server.weir(*arguments, env=shop, status=1).stderr


@test
def a_client_stays_within_its_rights(folder):
    server, shop = open_shop(folder)
    expect("WEIR_TOKEN" in refused(server, {}, "consume"), "not told what to do")
    server.weir("produce", "-n", "/orders/7", "-d", "paid", env=shop)
    expect("no right" in refused(server, shop, "produce", "-n", "/secret", "-d", "x"), "produced")
    expect("only /orders/**" in refused(server, shop, "consume", "-n", "/**"), "read all")
    expect("administrators" in refused(server, shop, "access", "list"), "saw the tokens")
    read = server.weir("consume", "--output", "json", env=shop)
    expect_equal([event["namespace"] for event in read.json_lines()], ["/orders/7"], "events")
    expect("may read: /orders/**" in read.stderr, "not told what it gets", read.stderr)


@test
def a_name_that_another_token_uses_is_taken(folder):
    server, shop = open_shop(folder)
    other = server.weir("access", "add", "other", "--consume", "/secret").stdout.strip()
    server.weir("subscriptions", "create", "mail", "-n", "/secret", env={"WEIR_TOKEN": other})
    for command in (
        ("subscriptions", "create", "mail", "-n", "/orders/**"),
        ("consume", "--subscription", "mail", "-n", "/orders/**"),
        ("exec", "--subscription", "mail", "-n", "/orders/**", "--", "true"),
    ):
        said = refused(server, shop, *command)
        expect("that name is taken" in said, f"{command[0]} does not name the cause", said)
    bearer = {"Authorization": f"Bearer {shop['WEIR_TOKEN']}"}
    answer = ask(server, "PUT", "/subscriptions/mail?namespace=/orders/**", None, bearer, 403)
    expect("that name is taken" in answer.json()["detail"], "no cause", answer.body)
    said = refused(server, shop, "subscriptions", "create", "other", "-n", "/secret")
    expect("a right to read" in said, "a lack of rights is not named", said)


@test
def a_tail_ends_when_its_token_is_removed(folder):
    server, shop = open_shop(folder)
    tail = server.weir_start("consume", "-n", "/orders/*", "--tail", "--output", "json", env=shop)
    server.weir("produce", "-n", "/orders/7", "-d", "paid", env=shop)
    tail.stdout.wait_lines(1)
    server.weir("access", "remove", "shop")
    expect_equal(tail.wait(), 1, "exit status")
    expect("not valid" in tail.stderr.text(), "does not say why", tail.stderr.text())


if __name__ == "__main__":
    main()
