#!/usr/bin/env python3
"""Refused produces are counted once, by protocol and reason, and logged at a bounded rate."""

import re

from harness import wire
from harness.http_requests import ask, post
from harness.metrics import scrape
from harness.raw_http import answers_in, request
from harness.resp_client import Error, Resp, encode
from harness.weir_test import Server, expect, expect_equal, main, test

LARGE = b"x" * (2 << 20)


def refusals(server, headers=None):
    pattern = r'weir_produces_refused_total\{protocol="(\w+)",reason="(\w+)"\}'
    found = {re.fullmatch(pattern, key): n for key, n in scrape(server, headers).items() if n}
    return {f"{match[1]} {match[2]}": n for match, n in found.items() if match}


def answer_to(server, data):
    with server.connect() as connection:
        connection.sendall(data)
        return connection.recv(1 << 16)


@test
def http_counts_refusals_before_and_in_the_session(folder):
    server = Server(folder)
    post(server, "/events/a", LARGE, status=413)
    post(server, "/events/a?split=lines", LARGE, status=413)
    for header in ("Content-Length: 3000000", "Content-Length: 900000000"):
        answer = answer_to(server, request("POST /events/a", header))
        expect_equal(answers_in(answer)[0][0], 413, f"the status for {header}")
    post(server, "/events/a?nonsense=1", status=400)
    post(server, "/events/a?replicas=5", status=400)
    post(server, "/events/a", b"x", {"Origin": "https://shop.example"}, 403)

    post(server, "/events/n?expect=0", b"x")
    post(server, "/events/n?expect=0", b"x", status=412)
    ask(server, "GET", "/events/a?nonsense=1", status=400)
    post(server, "/subscriptions/s/ack", status=400)
    expect_equal(refusals(server), {"http too_large": 4, "http invalid": 2, "http denied": 1})


@test
def the_native_protocol_counts_only_produces(folder):
    server = Server(folder)
    with wire.Connection(server) as connection:
        connection.produce(wire.event("/a", LARGE))
        connection.produce(wire.event("", b"x"))
        connection.produce(wire.event("/a", b"x"), after=[{7: 999}, 1])
        connection.produce(wire.event("/a", b"x"))
        connection.ask(63)
        connection.send_bytes((1 << 30).to_bytes(4, "big"))
        connection.receive()
    expected = {"native too_large": 2, "native invalid": 1, "native unavailable": 1}
    expect_equal(refusals(server), expected)


@test
def redis_counts_each_refused_command(folder):
    server = Server(folder)
    server.produce("plain", "x")
    with Resp(server.port) as client:
        client.call("XADD", "s", "*", "data", LARGE)
        client.call("XADD", "s", "0-1", "a", "b")
        client.call("XADD", "s")
        client.pipeline([["MULTI"], ["XADD", "s", "0-1", "a", "b"], ["EXEC"]])
        for options in ((), ("MAXLEN", 5)):
            replies = client.pipeline([["XADD", "plain", *options, "*", "a", "b"]] * 5)
            expect(all(isinstance(reply, Error) for reply in replies), "not refused", replies)
        client.pipeline([["XADD", "s", "*", "a", "b"], ["XLEN"], ["HSET", "h"]])
    answer_to(server, encode("XADD", "s", "*", "a", "b")[:-7] + b"$900000000\r\n")
    expect_equal(refusals(server), {"redis too_large": 2, "redis invalid": 13})


@test
def missing_tokens_and_rights_are_counted(folder):
    server = Server(folder)
    token = server.weir("access", "add", "shop", "--produce", "/b", "--monitor").lines[0]
    bearer = {"Authorization": f"Bearer {token}"}
    server.weir("access", "add", "boss", "--admin")
    server.weir("access", "on")
    post(server, "/events/a", b"x", status=401)
    post(server, "/events/a", b"x", bearer, 403)
    add = ["XADD", "/a", "*", "a", "b"]
    with Resp(server.port) as client, wire.Connection(server) as connection:
        client.pipeline([add, ["AUTH", token], add])
        connection.produce(wire.event("/a", b"x"))
    expected = {"http denied": 2, "redis denied": 2, "native denied": 1}
    expect_equal(refusals(server, bearer), expected)


@test
def each_reason_is_logged_once_a_minute(folder):
    server = Server(folder)
    for _ in range(20):
        post(server, "/events/a?non%0Asense=1", status=400)
    post(server, "/events/a", LARGE, status=413)
    server.process.stderr.wait_line(r"127\.0\.0\.1:\d+: produce refused \(too_large\): .*2097152")
    lines = [line for line in server.process.stderr.lines() if "(invalid" in line]
    expect(len(lines) == 1 and "sense" in lines[0], "not one whole line", lines)


if __name__ == "__main__":
    main()
