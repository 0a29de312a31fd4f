#!/usr/bin/env python3
"""Who uses a node up: counts by token, limits of tokens, and the places of a full node."""

import base64
import json
import select
import socket
import ssl
from typing import Any

from harness import wire
from harness.certificates import Authority
from harness.cluster import Cluster, secret_env
from harness.http_requests import ask
from harness.metrics import scrape
from harness.raw_http import answers_in, open_tails, read_to_end, request
from harness.resp_client import Resp, encode
from harness.weir_test import (
    Server,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    wait_until,
)

ALL = ("--produce", "**", "--consume", "**")
NONE = "(none)"
EXCESS = b"more than its maximum of connections"
ACCESS_CLIENTS = 7
FEATURE_ADMINISTERS = 2048


def add_token(node: Server, name: str, *options: str) -> str:
    return str(node.weir("access", "add", name, *options).stdout.strip())


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


def header(token: str) -> str:
    return f"Authorization: Bearer {token}"


def at_socket(node: Server, *words: str) -> str:
    return str(run_weir("--socket", f"{node.data}/socket", *words).stdout)


def clients(node: Server) -> dict[str, dict[str, Any]]:
    listing = json.loads(at_socket(node, "clients", "--output", "json"))
    return {row["token"]: row for row in listing["clients"]}


def wait_connections(node: Server, expected: dict[str, int]) -> None:
    """The command that asks is one of the clients without a token."""

    def has_them() -> bool:
        return {name: row["connections"] for name, row in clients(node).items()} == expected

    wait_until(has_them, f"the connections {expected}")


def say_hello(node: Server, token: str, features: int = 0) -> tuple[wire.Connection, list[Any]]:
    connection = wire.Connection(node, hello=False)
    secret = base64.urlsafe_b64decode(token.removeprefix("weir_") + "=")
    return connection, connection.ask(wire.HELLO, 1, 1, "test", features, secret)


def native(node: Server, token: str, features: int = 0) -> wire.Connection:
    connection, reply = say_hello(node, token, features)
    expect_equal(reply[0], wire.R_HELLO, f"the kind of {reply}")
    return connection


def redis(node: Server, token: str) -> Resp:
    client = Resp(node.port)
    expect_equal(client.call("AUTH", token), "OK")
    return client


def ask_kept(connection: socket.socket, token: str) -> int:
    connection.sendall(request("POST /events/a", header(token), body=b"x"))
    received = b""
    while not received.endswith(b"}\n"):
        piece = connection.recv(1 << 16)
        expect(piece, "the connection was closed", received)
        received += piece
    return int(received.split()[1])


def refusal(node: Server, line: str, token: str) -> bytes:
    with node.connect() as connection:
        connection.sendall(request(line, header(token)))
        [(status, body)] = answers_in(read_to_end(connection))
    expect_equal(status, 503, f"the status of {line}")
    return bytes(body)


# --- Counting --------------------------------------------------------------------------------


@test
def connections_and_bytes_are_counted_by_token_over_all_protocols(folder: str) -> None:
    server = Server(folder, "--io-threads", "3")
    shop, mail = add_token(server, "shop", *ALL), add_token(server, "mail", *ALL)
    watch = add_token(server, "watch", "--monitor")
    server.weir("access", "on")
    own, [tail], resp = (
        native(server, shop),
        open_tails(server, 1, header(shop)),
        redis(server, shop),
    )
    other = native(server, mail)
    wait_connections(server, {"shop": 3, "mail": 1, NONE: 1})
    before = clients(server)["shop"]
    expect_equal(other.produce(wire.event("/a", b"x" * 50000))[0], wire.R_PRODUCED)
    wait_until(lambda: clients(server)["shop"]["sent_bytes"] > 50000, "the tail's bytes")
    rows = clients(server)
    expect_equal([name for name in rows if name != NONE], ["shop", "mail"], "the order")
    expect_equal(rows["shop"]["received_bytes"], before["received_bytes"])
    expect(50000 < rows["mail"]["received_bytes"] < 51000, "the producer's bytes", rows)

    server.weir("access", "change", "shop", *ALL, "--monitor")
    listing = ask(server, "GET", "/clients", None, bearer(watch)).json()
    by_name = {row["token"]: row for row in listing["clients"]}
    expect_equal(by_name["shop"]["connections"], 3, "connections after a change")
    expect_equal((by_name["mail"], listing["omitted"]), (rows["mail"], 0))
    samples = scrape(server, bearer(watch))
    expect_equal(samples['weir_token_connections{token="shop"}'], 3)
    expect_equal(samples['weir_token_sent_bytes_total{token="mail"}'], rows["mail"]["sent_bytes"])
    expect('weir_token_connections_max{token="shop"}' not in samples, "a limit")
    table = server.weir("clients", env={"WEIR_TOKEN": watch}).lines
    expect(["shop", "3", "-", "0"] in [line.split()[:4] for line in table], "the table", table)
    ask(server, "GET", "/clients", None, bearer(mail), 403)
    expect("--monitor" in server.weir("clients", env={"WEIR_TOKEN": mail}, status=1).stderr, "why")

    for connection in own.socket, tail, resp, other.socket:
        connection.close()
    wait_connections(server, {"shop": 0, "mail": 0, "watch": 0, NONE: 1})


@test
def a_connection_counts_for_its_current_token(folder: str) -> None:
    server = Server(folder)
    shop, mail = add_token(server, "shop", *ALL), add_token(server, "mail", *ALL)
    resp, kept = redis(server, shop), server.connect()
    expect_equal((resp.call("AUTH", shop), ask_kept(kept, shop)), ("OK", 201))
    wait_connections(server, {"shop": 2, NONE: 1})
    expect_equal((resp.call("AUTH", mail), ask_kept(kept, mail)), ("OK", 201))
    wait_connections(server, {"shop": 0, "mail": 2, NONE: 1})
    resp.close()
    expect_equal(ask_kept(kept, shop), 201)
    server.weir("access", "remove", "mail")
    wait_connections(server, {"shop": 1, NONE: 1})
    expect_equal(ask_kept(kept, mail), 401)
    expect_equal(read_to_end(kept), b"")
    wait_connections(server, {"shop": 0, NONE: 1})


@test
def idle_http_connections_end_with_their_token(folder: str) -> None:
    server = Server(folder, "--io-threads", "3")
    tokens = {name: add_token(server, name, *ALL) for name in ("shop", "mail", "old", "stays")}
    kept = {name: server.connect(timeout=40) for name in tokens}
    for name, connection in kept.items():
        expect_equal(ask_kept(connection, tokens[name]), 201)
    server.weir("access", "remove", "old")
    expect_equal(ask_kept(kept["old"], tokens["stays"]), 201, "a request with the next token")
    server.weir("access", "remove", "shop")
    server.weir("access", "change", "mail", "--expires", "2s")
    for name in "shop", "mail":
        [(status, body)] = answers_in(read_to_end(kept[name]))
        expect(status == 503 and b"no longer valid" in body, f"the end of {name}", body)
    wait_connections(server, {"stays": 2, NONE: 1})
    expect_equal(ask_kept(kept["stays"], tokens["stays"]), 201)


@test
def metrics_keep_the_busiest_tokens(folder: str) -> None:
    server = Server(folder)
    admin = bearer(add_token(server, "admin", "--admin"))
    held = []
    for number in range(230):
        token = ask(server, "POST", f"/tokens/t{number}?read=/a", None, admin, 201).json()["token"]
        held.append(native(server, token))
        if number % 10:
            held.pop().socket.close()
    wait_until(lambda: sum(row["connections"] for row in clients(server).values()) == 24, "closes")
    samples = scrape(server)
    shown = [series for series in samples if series.startswith("weir_token_connections{")]
    expect_equal((len(shown), samples["weir_tokens_omitted"]), (100, 132))
    for number in range(0, 230, 10):
        expect_equal(samples[f'weir_token_connections{{token="t{number}"}}'], 1)


# --- A token's limit -------------------------------------------------------------------------


@test
def a_limit_refuses_further_connections_of_its_token_only(folder: str) -> None:
    server = Server(folder, "--io-threads", "3")
    shop = add_token(server, "shop", *ALL, "--delegate", "--connections", "3")
    mail = add_token(server, "mail", *ALL)
    env = {"WEIR_TOKEN": shop}
    visitor = server.weir("access", "derive", "--read-subtree", "**", env=env).stdout.strip()
    own, resp = native(server, shop), redis(server, shop)
    [tail] = open_tails(server, 1, header(visitor))
    expect_equal(resp.call("AUTH", shop), "OK", "a repeated AUTH")
    text = 'token "shop" has its maximum of 3 connections'

    expect(text in server.weir("last", env=env, status=3).stderr, "the command's error")
    for token in shop, visitor:
        expect(text in json.loads(refusal(server, "GET /status", token))["detail"], "HTTP")
    for words in ("AUTH", shop), ("HELLO", "3", "AUTH", "default", shop):
        with server.connect() as connection:
            connection.sendall(encode(*words) + encode("XADD", "k", "*", "a", "b"))
            [line] = read_to_end(connection).decode().splitlines()
        expect(line.startswith(f"-ERR max number of clients reached: {text}"), "Redis", line)
    server.process.stderr.wait_line(f"127.0.0.1.*{text}")
    row = clients(server)["shop"]
    expect_equal((row["connections"], row["connections_max"], row["refused"]), (3, 3, 5))
    expect_equal(scrape(server)['weir_token_connections_refused_total{token="shop"}'], 5)
    ask(server, "GET", "/readyz", None, bearer(shop))
    ask(server, "GET", "/status", None, bearer(mail))
    run_weir("--socket", f"{server.data}/socket", "ping", env=env)

    tail.close()
    wait_connections(server, {"shop": 2, "mail": 0, NONE: 1})
    again = native(server, shop)
    server.weir("access", "change", "shop", "--connections", "unlimited")
    ask(server, "GET", "/status", None, bearer(visitor))
    for connection in own, again:
        connection.expect_alive()


def idle_connections(node: Server, token: str, count: int) -> list[socket.socket]:
    kept = [node.connect() for _ in range(count)]
    expect_equal([ask_kept(connection, token) for connection in kept], [201] * count)
    return kept


@test
def idle_http_connections_keep_no_request_out_and_do_not_pile_up(folder: str) -> None:
    server = Server(folder, "--io-threads", "3")
    shop = add_token(server, "shop", *ALL)
    kept = idle_connections(server, shop, 2)
    server.weir("access", "change", "shop", "--connections", "2")
    for line, status in [("POST /events/a", 201), ("GET /events/a?linearizable", 200)] * 5:
        with server.connect() as connection:
            connection.sendall(request(line, header(shop), body=b"y" if status == 201 else b""))
            answer = read_to_end(connection)
        expect_equal(int(answer.split()[1]), status, line)
        expect(b"connection: close" in answer.lower(), "the end is not announced", answer)
        wait_connections(server, {"shop": 2, NONE: 1})
    expect_equal([ask_kept(connection, shop) for connection in kept], [201, 201])
    expect_equal(server.weir("consume", "--output", "raw").lines, list("xxyyyyyxx"))
    expect_equal(clients(server)["shop"]["refused"], 0)


@test
def borrowed_places_count_against_the_limit(folder: str) -> None:
    server = Server(folder, "--io-threads", "3")
    shop = add_token(server, "shop", *ALL, "--connections", "2")
    kept = idle_connections(server, shop, 2)
    tails = open_tails(server, 1, header(shop))
    expect_equal([ask_kept(connection, shop) for connection in kept], [201, 201])
    tails += open_tails(server, 1, header(shop))
    expect(b"maximum of 2" in refusal(server, "GET /status", shop), "a third request")
    for connection in kept:
        connection.sendall(request("GET /status", header(shop)))
        expect_equal([status for status, _ in answers_in(read_to_end(connection))], [503])
    wait_connections(server, {"shop": 2, NONE: 1})
    expect(b"maximum of 2" in refusal(server, "GET /status", shop), "the lenders' places")
    server.weir("access", "change", "shop", "--connections", "1")
    wait_connections(server, {"shop": 1, NONE: 1})


@test
def a_lowered_limit_ends_only_the_excess(folder: str) -> None:
    server = Server(folder, "--io-threads", "3")
    shop = add_token(server, "shop", *ALL)
    kept = idle_connections(server, shop, 30)
    server.weir("access", "change", "shop", "--connections", "10")
    wait_connections(server, {"shop": 10, NONE: 1})
    ended = select.select(kept, [], [], 0)[0]
    expect_equal(len(ended), 20, "ended connections")
    for connection in kept:
        if connection in ended:
            [(status, body)] = answers_in(read_to_end(connection))
            expect(status == 503 and EXCESS in body, "the last answer", body)
        else:
            expect_equal(ask_kept(connection, shop), 201)


@test
def a_lowered_limit_ends_tails_of_all_protocols_but_no_request(folder: str) -> None:
    server = Server(folder, "--io-threads", "3")
    shop = add_token(server, "shop", *ALL)
    uploads = [server.connect() for _ in range(2)]
    for upload in uploads:
        upload.sendall(request("POST /events/a", header(shop), body=b"xy")[:-1])
    [tail] = open_tails(server, 1, header(shop))
    headed = server.connect()  # its answer ends before its subscription does
    headed.sendall(request("HEAD /events?follow&limit=1", header(shop)))
    expect_equal(headed.recv(1 << 16).split()[1], b"200")
    idle, follower = native(server, shop), native(server, shop)
    follower.send(wire.SUBSCRIBE, None, {wire.CREDIT_BYTES: 1 << 20})
    follower.receive()
    idle_redis, blocked = server.connect(), server.connect()
    idle_redis.sendall(encode("AUTH", shop))
    blocked.sendall(encode("AUTH", shop) + encode("XREAD", "BLOCK", "0", "STREAMS", "k", "$"))
    wait_connections(server, {"shop": 8, NONE: 1})

    server.weir("access", "change", "shop", "--connections", "1")
    for connection in tail, headed, idle_redis, blocked:
        last = read_to_end(connection)
        expect(EXCESS in last, "no cause", last)
    idle.expect_error(idle.produce(wire.event("/a", b"late")), wire.BUSY)
    for client in idle, follower:
        error = client.expect_error(client.expect_closed(30)[-1], wire.BUSY)
        expect(EXCESS.decode() in str(error[4]), "no cause", error)
    wait_connections(server, {"shop": 2, NONE: 1})
    uploads[0].sendall(b"y")
    expect_equal([status for status, _ in answers_in(read_to_end(uploads[0]))], [201, 503])
    uploads[1].sendall(b"z")
    expect_equal(uploads[1].recv(1 << 16).split()[1], b"201")
    wait_connections(server, {"shop": 1, NONE: 1})
    expect_equal(server.weir("consume", "--output", "raw").lines, ["xy", "xz"])


def limits(node: Server) -> dict[str, int | None]:
    tokens = node.weir("access", "list", "--output", "json").json_lines()
    return {token["name"]: token.get("connections_max") for token in tokens}


@test
def a_limit_is_kept_and_holds_at_each_member(folder: str) -> None:
    with Cluster(folder, 2, env=secret_env(folder)) as cluster:
        shop = add_token(cluster[1], "shop", "--read", "/a", "--connections", "1")
        cluster[1].weir("access", "change", "shop", *ALL)
        cluster[1].weir("access", "change", "shop", "--expires", "9d")
        cluster.wait_equal()
        cluster[2].restart()
        wait_until(lambda: cluster[2].weir("last", status=None).status != 1, "the restart", 30)
        held = [native(node, shop) for node in cluster.running()]
        for node in cluster.running():
            expect_equal(limits(node), {"shop": 1})
            expect(b"maximum of 1" in refusal(node, "GET /status", shop), "no limit")
        expect("connections 1" in cluster[1].weir("access", "list").stdout, "the list")
        for connection in held:
            connection.expect_alive()


@test
def limits_are_set_over_http_and_never_for_administrators(folder: str) -> None:
    server = Server(folder)
    admin = bearer(add_token(server, "admin", "--admin"))
    ask(server, "POST", "/tokens/shop?read=/a&connections=4", None, admin, 201)
    expect_equal(limits(server), {"admin": None, "shop": 4})
    ask(server, "PUT", "/tokens/shop/connections", b'{"connections":4294967295}', admin)
    listed = ask(server, "GET", "/tokens?after=admin", None, admin).json()
    expect_equal((listed["connections_max"], listed["read"]), (4294967295, ["/a"]))
    for query in "", "?connections=0", "?connections=4294967296", "?connections=many":
        ask(server, "PUT", f"/tokens/shop/connections{query}", None, admin, 400)
    for words in (
        ("add", "root", "--admin", "--connections", "1"),
        ("change", "admin", "--connections", "1"),
        ("change", "shop", "--admin"),
    ):
        expect("cannot have a limit" in server.weir("access", *words, status=1).stderr, f"{words}")
    server.weir("access", "change", "shop", "--connections", "0", status=2)
    ask(server, "PUT", "/tokens/shop/connections?connections=unlimited", None, admin)
    expect_equal(limits(server), {"admin": None, "shop": None})


# --- A full node -----------------------------------------------------------------------------


def full_node(server: Server, *options: str) -> dict[str, Any]:
    """Fills the five places of the node with the tails of the token "shop"."""
    tokens = {
        name: at_socket(server, "access", "add", name, *rights).strip()
        for name, rights in (("shop", ALL), ("watch", ["--monitor"]), ("admin", ["--admin"]))
    }
    at_socket(server, "access", "on")
    tails: list[socket.socket] = []

    def fill() -> bool:
        tail = server.connect()
        tail.sendall(request("GET /events?follow&from=end", header(tokens["shop"])))
        if tail.recv(1 << 16).split()[1] == b"200":
            tails.append(tail)
        else:
            tail.close()  # an earlier command still has its place
        return len(tails) == 5

    wait_until(fill, "five tails")
    server.weir(*options, "ping", env={"WEIR_TOKEN": tokens["shop"]}, status=3)
    return {**tokens, "tails": tails}


def check_full_node(server: Server, *options: str) -> None:
    full = full_node(server, *options)
    watch, admin = {"WEIR_TOKEN": full["watch"]}, {"WEIR_TOKEN": full["admin"]}
    with server.connect() as connection:
        connection.sendall(request("GET /metrics", header(full["watch"])))
        text = read_to_end(connection).decode()
    for sample in 'weir_alarms{code="connections"} 1', 'weir_token_connections{token="shop"} 5':
        expect(f"\n{sample}\n" in text, f"no {sample}", text)
    for line, name in ("GET /metrics", "shop"), ("GET /status", "admin"):
        expect(b"connections_max" in refusal(server, line, full[name]), line)
    expect("weir clients" in server.weir(*options, "status", env=watch).stdout, "no alarm")
    expect_equal(server.weir(*options, "clients", env=watch).lines[1].split()[:2], ["shop", "5"])
    server.weir(*options, "subscriptions", "list", env=admin)
    server.weir(*options, "access", "remove", "shop", env=admin)
    for tail in full["tails"]:
        read_to_end(tail)
        tail.close()

    def status() -> Any:
        return json.loads(at_socket(server, "status", "--output", "json"))

    wait_until(lambda: status()["alarms"] == [], "the end of the alarm")
    expect_equal(server.weir(*options, "consume", env=admin).stdout, "", "events")


@test
def a_full_node_names_the_token_and_lets_an_administrator_remove_it(folder: str) -> None:
    check_full_node(Server(folder, env={"WEIR_CONNECTIONS_MAX": "5"}))


@test
def a_full_node_does_so_with_tls(folder: str) -> None:
    authority = Authority(f"{folder}/authority")
    certificate, key = authority.sign("node", "IP:127.0.0.1")
    options = ("--tls-certificate", certificate, "--tls-key", key, "--io-threads", "3")
    server = Server(folder, *options, env={"WEIR_CONNECTIONS_MAX": "5"})
    trusted, plain = ssl.create_default_context(cafile=authority.file), server.connect
    server.connect = lambda: trusted.wrap_socket(plain(), server_hostname="127.0.0.1")
    check_full_node(server, "--ca", authority.file)


@test
def a_full_node_refuses_an_administrators_other_commands_at_once(folder: str) -> None:
    server = Server(folder, env={"WEIR_CONNECTIONS_MAX": "5"})
    full = full_node(server)
    for words in (
        ("produce", "-n", "/a", "-d", "x"),
        ("produce", "-n", "/a", "-d", "x", "--key", "k"),
        ("consume", "--tail", "--no-reconnect"),
        ("backup", f"{folder}/backup"),
        ("ping",),
    ):
        result = server.weir(*words, env={"WEIR_TOKEN": full["admin"]}, status=3)
        expect("connections_max" in result.stderr, "no cause", result)
    connection, reply = say_hello(server, full["admin"])
    connection.expect_error(reply, wire.BUSY)
    reserved = native(server, full["admin"], FEATURE_ADMINISTERS)
    reserved.expect_error(reserved.produce(wire.event("/a", b"x")), wire.BUSY)


@test
def idle_monitors_neither_keep_administrators_out_nor_stay(folder: str) -> None:
    server = Server(folder, env={"WEIR_CONNECTIONS_MAX": "5"})
    full = full_node(server)
    busy = native(server, full["watch"], FEATURE_ADMINISTERS)
    idle = [native(server, full["watch"], FEATURE_ADMINISTERS) for _ in range(7)]
    connection, reply = say_hello(server, full["watch"], FEATURE_ADMINISTERS)
    connection.expect_error(reply, wire.BUSY)
    admin = native(server, full["admin"], FEATURE_ADMINISTERS)

    def is_closed_despite_pings() -> bool:
        expect(busy.ask(wire.ACCESS, ACCESS_CLIENTS, "", b"", 0)[0] != wire.R_ERROR, "no list")
        try:
            admin.send(wire.PING)
            return bool(admin.receive()[0] == wire.R_ERROR)
        except wire.Closed:
            return True

    wait_until(is_closed_despite_pings, "the end of an idle connection", 30)
    for connection in idle:
        [last] = connection.expect_closed()
        connection.expect_error(last, wire.BUSY)
    busy.expect_alive()


@test
def an_administrators_events_pass_from_a_full_node_to_another(folder: str) -> None:
    with Cluster(folder, 2, env={**secret_env(folder), "WEIR_CONNECTIONS_MAX": "5"}) as cluster:
        full = full_node(cluster[1])
        env = {"WEIR_TOKEN": full["admin"]}
        nodes = ("-H", ",".join(f"127.0.0.1:{node.port}" for node in cluster.running()))
        tail = cluster[1].weir_start(*nodes, "consume", "--tail", "--output", "raw", env=env)
        result = run_weir(*nodes, "produce", "-n", "/a", "--lines", "-", stdin="1\n2\n", env=env)
        expect("twice" not in result.stderr, "doubts", result)
        expect_equal(tail.stdout.wait_lines(2, 30), ["1", "2"])
        expect_equal(run_weir(*nodes, "consume", "--output", "raw", env=env).lines, ["1", "2"])


if __name__ == "__main__":
    main()
