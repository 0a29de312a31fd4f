#!/usr/bin/env python3
"""Tokens as people and programs use them: what they allow, and what happens when that changes."""

import json
import os
import subprocess

from harness.certificates import Authority
from harness.cluster import Cluster, secret_env
from harness.http_requests import post
from harness.machines import Network
from harness.pages import examples
from harness.weir_test import CLI, ENVIRONMENT, SLOWNESS, Server
from harness.weir_test import expect, expect_equal, main, run_weir, test, wait_until

FAILED, NOT_FOUND = 1, 5
ORDERS = ("--produce", "/orders/**", "--consume", "/orders/**")


def add(server, name, *rights):
    """Its token, for the environment of a client."""
    return {"WEIR_TOKEN": server.weir("access", "add", name, *rights).stdout.strip()}


def refused(server, token, word, *arguments, status=FAILED):
    result = server.weir(*arguments, env=token, status=status)
    expect(word in result.stderr, f"no word of {word!r}", result)


def data(server, token, *arguments):
    return server.weir("consume", "--output", "raw", *arguments, env=token).lines


# --- The page --------------------------------------------------------------------------------


@test
def the_examples_of_the_page_do_what_it_says(folder):
    server = Server(folder)
    found = examples("access.md")
    script = "set -euo pipefail\n" + "".join(f"{text}\nprintf '\\0'\n" for text, _ in found)
    programs = os.path.dirname(CLI) + ":" + os.environ["PATH"]
    ended = subprocess.run(
        ["bash", "-c", script],
        cwd=folder,
        env={**ENVIRONMENT, **server.client_env(), "PATH": programs},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=60 * SLOWNESS,
        check=False,
    )
    expect_equal(ended.returncode, 0, f"exit of the examples: {ended.stderr}")
    for (command, expected), printed in zip(found, ended.stdout.split("\0")):
        if expected != ["..."]:
            expect_equal(printed.splitlines(), expected, f"what {command!r} prints")
    expect(len(found) >= 7, "too few examples", found)


# --- Rights ----------------------------------------------------------------------------------


@test
def a_token_allows_what_it_names_and_nothing_else(folder):
    server = Server(folder)
    server.produce("/secret", "hidden")
    shop = add(server, "shop", *ORDERS)
    for access in ("off", "on"):  # a team tries its tokens before they are required
        server.weir("access", access)
        server.weir("produce", "-n", "/orders/7", "-d", access, env=shop)
        refused(server, shop, "/secret", "produce", "-n", "/secret", "-d", "x")
        refused(server, shop, "only /orders/**", "consume", "-n", "/**")
        refused(server, shop, "only /orders/**", "last", "-n", "/secret")
        refused(server, shop, "administrators", "cluster", "status")
        server.weir("cluster", "status")  # by the socket
        refused(server, shop, "administrators", "access", "list")
    expect_equal(data(server, shop), ["off", "on"], "events")
    whole = server.weir("consume", env=shop)
    expect("may read: /orders/**" in whole.stderr, "it does not say what it reads", whole)
    expect_equal(server.weir("last", "1", "--output", "raw", env=shop).lines, ["on"], "the last")
    names = server.weir("namespaces", "--output", "json", env=shop).json_lines()
    expect_equal([row["namespace"] for row in names], ["/orders/7"], "namespaces")
    status = json.loads(server.weir("status", "--output", "json", env=shop).stdout)
    expect_equal((status["events"], status["alarms"]), (0, []), "what others do")


@test
def events_that_are_hidden_are_not_found(folder):
    server = Server(folder)
    hidden = server.produce("/secret", "hidden")[0]
    shown = server.produce("/orders/7", "paid")[0]
    shop = add(server, "shop", *ORDERS)
    expect_equal(server.weir("get", shown, "--output", "raw", env=shop).lines, ["paid"], "event")
    hiding = server.weir("get", hidden, env=shop, status=NOT_FOUND).stderr
    server.weir("get", hidden)
    short = f"{int(hidden[:20])}.{int(hidden[20:])}"
    nowhere = server.weir("get", "7.7", env=shop, status=NOT_FOUND).stderr
    expect_equal(hiding.replace(short, "7.7"), nowhere, "error")


@test
def durable_subscriptions_belong_to_those_who_may_read_all_of_them(folder):
    server = Server(folder)
    server.produce("/orders/7", "paid")
    server.weir("subscriptions", "create", "mail", "-n", "/orders/**")
    server.weir("subscriptions", "create", "all")
    shop = add(server, "shop", *ORDERS)
    rows = server.weir("subscriptions", "list", "--output", "json", env=shop).json_lines()
    expect_equal([row["name"] for row in rows], ["mail"], "subscriptions")
    take = ("consume", "--stop-when-empty", "--output", "raw", "--subscription")
    expect_equal(server.weir(*take, "mail", env=shop).lines, ["paid"], "events")
    refused(server, shop, "right", *take, "all", status=None)
    refused(server, shop, "right", "subscriptions", "delete", "all", "--yes", status=None)
    refused(server, shop, "right", "subscriptions", "create", "x", "-n", "/a", status=None)


# --- Changes ---------------------------------------------------------------------------------


@test
def a_tail_ends_when_its_token_is_removed(folder):
    server = Server(folder)
    server.produce("/orders/7", "paid")
    tokens = [add(server, name, *ORDERS) for name in "abc"]
    tail = ("consume", "--tail", "--output", "raw")
    tails = [server.weir_start(*tail, env=token) for token in tokens]
    tails.append(server.weir_start(*tail, "--subscription=mail", "-n/orders/**", env=tokens[1]))
    for process in tails[:3]:
        process.stdout.wait_line("paid")
    server.weir("access", "remove", "a")
    server.weir("access", "change", "b", "--consume", "/elsewhere")
    for process, word in ((tails[0], "not valid"), (tails[1], "right"), (tails[3], "right")):
        expect_equal(process.wait(20), FAILED, "exit")
        process.stderr.wait_line(word)
    server.weir("access", "change", "c", "--expires", "1h")
    server.weir("produce", "-n", "/orders/7", "-d", "sent", env=tokens[2])
    tails[2].stdout.wait_line("sent")


@test
def a_ping_needs_no_token(folder):
    server = Server(folder)
    server.weir("access", "on")
    refused(server, {}, "token", "last")
    for token in ({}, {"WEIR_TOKEN": "weir_" + 43 * "A"}):
        expect(server.weir("ping", env=token).stdout.startswith("pong"), "no answer")


@test
def a_token_expires(folder):
    server = Server(folder)
    token = add(server, "shop", *ORDERS, "--expires", "2s")
    tail = server.weir_start("consume", "--tail", env=token)
    expect_equal(tail.wait(20), FAILED, "exit")
    refused(server, token, "has expired", "status")
    listed = server.weir("access", "list")
    expect("shop" not in listed.stdout and "1 expired token is" in listed.stderr, "listed", listed)
    expect("Z  expired  produce /orders/**" in server.weir("access", "list", "--all").stdout, "all")
    rows = server.weir("access", "list", "--output", "json").json_lines()
    expect_equal([row["name"] for row in rows], ["shop"], "for scripts")
    refused(server, {}, "which has expired", "access", "add", "shop", *ORDERS)


@test
def a_token_works_on_every_node_until_it_is_removed(folder):
    with Cluster(folder, 3, env=secret_env(folder)) as cluster:
        shop = add(cluster[1], "shop", *ORDERS)
        cluster[1].weir("access", "on")
        for node in cluster.nodes.values():
            node.weir("produce", "-n", "/orders/7", "-d", "paid", env=shop)
            wait_until(
                lambda n=node: n.weir("last", status=None).status == FAILED, "a token is needed"
            )
        removed = cluster[3].weir("access", "remove", "shop")
        expect("3" in removed.stdout, "it does not say who knows it", removed)
        for node in cluster.nodes.values():
            refused(node, shop, "not valid", "status")
        cluster[2].weir("access", "off")  # so that the cluster can be looked at


@test
def no_other_node_is_taken_for_the_one_that_was_named(folder):
    """Through a tunnel or from a container, the path of its socket may lead to a neighbor."""
    with Cluster(folder, 2, env=secret_env(folder)) as cluster:
        first, second = (os.path.join(cluster[number].data, "socket") for number in (1, 2))
        cluster[1].weir("access", "on")
        wait_until(lambda: cluster[2].weir("last", status=None).status == FAILED, "access is on")
        os.rename(first, first + "-away")
        os.symlink(second, first)
        for command in ("cluster leave --yes", "status", "access off"):
            refused(cluster[1], {}, "token", *command.split())
        os.rename(first + "-away", first)
        cluster[1].weir("cluster", "status")
        cluster[1].weir("access", "off")


# --- Clients ---------------------------------------------------------------------------------


@test
def a_token_comes_from_a_file_or_the_environment(folder):
    server = Server(folder)
    shop = add(server, "shop", *ORDERS)
    path = os.path.join(folder, "token")
    with open(path, "w", encoding="ascii") as file:
        file.write(shop["WEIR_TOKEN"] + "\n")
    wrong = {"WEIR_TOKEN": "weir_" + "A" * 43}
    for arguments in (("--token-file", path, "consume"), ("consume", "--token-file", path)):
        server.weir(*arguments, env=wrong)
    refused(server, wrong, "not valid here", "consume")
    refused(server, {"WEIR_TOKEN": "hunter2"}, "must begin with weir_", "consume")
    refused(server, {}, "no/token", "--token-file", folder + "/no/token", "consume")
    refused(server, {}, "set WEIR_TOKEN", "--token-file", shop["WEIR_TOKEN"], "consume")


@test
def a_token_may_have_what_editors_and_shells_add(folder):
    server = Server(folder)
    token = add(server, "shop", *ORDERS)["WEIR_TOKEN"]
    path = os.path.join(folder, "token")
    for text in (f"\ufeff{token}\r\n", f"  {token}\t\n", f"\n{token}", f"{token}\n\n"):
        with open(path, "w", encoding="utf-8", newline="") as file:
            file.write(text)
        server.weir("--token-file", path, "consume")
        server.weir("consume", env={"WEIR_TOKEN": text})
    refused(server, {"WEIR_TOKEN": " \n"}, "no token in WEIR_TOKEN", "consume")


@test
def a_token_is_taken_from_a_pipe_that_stays_open(folder):
    server = Server(folder)
    path = os.path.join(folder, "token")
    os.mkfifo(path)
    pipe = os.open(path, os.O_RDWR)
    os.write(pipe, add(server, "shop", *ORDERS)["WEIR_TOKEN"].encode() + b"\n")
    server.weir("--token-file", path, "consume")
    os.close(pipe)


@test
def people_and_scripts_see_whether_access_is_on(folder):
    server = Server(folder)
    shop = add(server, "shop", *ORDERS)
    for access in ("off", "on"):
        server.weir("access", access)
        for env in ({}, shop):
            expect_equal(
                json.loads(server.weir("status", "--output", "json", env=env).stdout)["access"],
                access,
                "access in JSON",
            )
            expect(f"\nAccess:        {access}: " in server.weir("status", env=env).stdout, access)


@test
def a_token_travels_with_tls(folder):
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("node", "DNS:localhost", "IP:127.0.0.1")[:2]
    server = Server(folder, "--tls-certificate", certificate, "--tls-key", key)
    shop = add(server, "shop", *ORDERS)
    server.weir("access", "on")
    secure = ("--tls", "--ca", authority.file, "-H", f"127.0.0.1:{server.port}")
    run_weir(*secure, "produce", "-n", "/orders/7", "-d", "paid", env=shop)
    got = run_weir(*secure, "consume", "-n", "/orders/**", "--output", "raw", env=shop)
    expect_equal(got.lines, ["paid"], "events")


@test
def other_machines_need_tokens_or_an_open_node(folder: str) -> None:
    with Network(folder, "ab") as machines:
        here, other = machines["a"], machines["b"]
        serve = "weir-server --data-dir /var/lib/weir --listen '*'"

        def expect_refused(command: str) -> None:
            said = other.run(command, FAILED).stderr
            expect("weir access on" in said and "native: open" in said, "no remedies", said)

        node = here.start(f"env WEIR_HTTP=open WEIR_REDIS=open {serve}")
        node.stderr.wait_line("^ready: ")
        here.run("weir -H a produce -n /a -d kept --expect any")
        other.run("""echo '{"namespace":"/a","trim":{"keep":0}}' > trim.json; weir -H a ping""")
        for words in ("consume", "produce -n /a -d x", "transact trim.json", "status"):
            expect_refused(f"weir -H a {words}")
        token = here.run("weir access add shop --consume '/**' -q").stdout.strip()
        read = f"env WEIR_TOKEN={token} weir -H a --insecure consume -n /a --output raw"
        expect_refused(read)
        here.run("weir access on")
        tail = other.start(read + " --follow")
        tail.stdout.wait_line("^kept")
        here.run("weir access off")
        expect_equal(tail.wait(), FAILED, "the status of a tail when access is off again")
        expect("native: open" in tail.stderr.text(), "no remedy", tail.stderr.text())
        node.kill()
        here.start(f"env WEIR_NATIVE=open {serve}").stderr.wait_line("^ready: ")
        expect_equal(other.run("weir -H a consume -n /a --output raw").stdout, "kept\n")


@test
def a_token_is_not_shown_to_other_machines_without_tls(folder):
    with Network(folder, "ab") as machines:
        serve = "env WEIR_NATIVE=open weir-server --data-dir /var/lib/weir --listen '*'"
        machines["a"].start(serve).stderr.wait_line("^ready: ")
        token = machines["a"].run("weir access add shop --consume '/**' -q").stdout.strip()
        for name, option, status in (("a", "", 0), ("b", "", FAILED), ("b", "--insecure", 0)):
            ended = machines[name].run(f"WEIR_TOKEN={token} weir -H a {option} consume", status)
            expect(status == 0 or "--tls" in ended.stderr, "no remedy", ended)
        ended = machines["b"].run("weir -H a access list", FAILED)
        expect("on the node's own machine" in ended.stderr, "no remedy", ended)


@test
def a_handler_needs_its_own_token_and_a_replay_an_administrator(folder):
    server = Server(folder)
    shop = add(server, "shop", *ORDERS)
    with open(os.path.join(folder, "shop.token"), "w", encoding="utf-8") as file:
        file.write(shop["WEIR_TOKEN"])
    server.produce("/orders/7", "paid")
    server.weir("access", "on")
    expect("`weir --token-file FILE produce'" in " ".join(run_weir("help", "exec").stdout.split()),
           "the help does not say how")  # fmt: skip
    own = ("--token-file", file.name)
    for name, options in (("without", ()), ("with", own)):
        server.weir(*own, "exec", "--subscription", name, "-n", "/orders/7", "--attempts", "1",
                    "--stop-when-empty", "--", CLI, *options, "produce", "-n", "/orders/done",
                    "-d", name)  # fmt: skip
    expect_equal(data(server, shop, "-n", "/orders/done"), ["with"], "events of the handlers")
    replay, words = ("subscriptions", "replay", "without"), "only administrators may replay"
    refused(server, shop, words, *replay)
    tokenless = server.weir(*replay, status=None)
    expect("needs a token" in tokenless.stderr, "no token is needed", tokenless)
    expect("0.1.0" not in tokenless.stderr and not tokenless.stdout, "it misleads", tokenless)
    ended = server.weir(*replay, env=add(server, "anna", "--admin"))
    expect_equal(ended.lines, ["replayed 1 event"], "the administrator's replay")
    refused(server, shop, words, *replay, "--dry-run")


@test
def a_token_subscribes_to_the_parked_events_that_it_may_read(folder):
    server = Server(folder)
    shop = add(server, "shop", *ORDERS)
    server.produce("/orders/7", "paid")
    server.produce("/secret", "hidden")

    def park(name, namespace):
        server.weir("exec", "--subscription", name, "-n", namespace, "--attempts", "1",
                    "--stop-when-empty", "--", "false")  # fmt: skip

    def watch(name):
        return ("consume", "--subscription", f"{name}-parked", "-n", f"/$weir/parked/{name}",
                "--output", "raw", "-l", "1")  # fmt: skip

    park("own", "/orders/7")
    park("other", "/secret")
    expect_equal(server.weir(*watch("own"), env=shop).lines, ["paid"])
    refused(server, shop, "only if it may use the subscription", *watch("other"))
    server.weir("subscriptions", "delete", "other", "--yes")
    server.weir("subscriptions", "create", "other", "-n", "/orders/7", env=shop)
    refused(server, shop, "a namespace that this token may not read", *watch("other"))
    token = {"Authorization": f"Bearer {shop['WEIR_TOKEN']}"}
    post(server, "/subscriptions/other-parked/next?wait=10s", b"", token, 403)
    post(server, "/subscriptions/own-parked/next", b"", token, 200)


if __name__ == "__main__":
    main()
