#!/usr/bin/env python3
"""The right to read without durable subscriptions, and rights to literal names."""

import json
import os
import pathlib
import sys
from urllib.parse import quote

from harness.http_requests import ask, post
from harness.resp_client import Resp
from harness.weir_test import ROOT, Process, Server, expect, expect_equal, main, test

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))

import weir

ODD_IDS = ("**", "*", "a?", "[7]", "\\7", "\\*")
SCRIPT = """
const { deriveToken } = await import(process.argv[1]);
for (const options of JSON.parse(process.argv[3])) {
  console.log(await deriveToken(process.argv[2], options));
}
"""


def add_token(node: Server, name: str, *rights: str) -> str:
    return str(node.weir("access", "add", name, *rights).stdout.strip())


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


def readable(node: Server, token: str) -> list[str]:
    lines = ask(node, "GET", "/events", None, bearer(token)).body.splitlines()
    return [event["namespace"] for event in map(json.loads, lines) if "namespace" in event]


@test
def a_reader_reads_but_uses_no_durable_subscription(folder: str) -> None:
    server = Server(folder)
    [event] = server.produce("/jobs/a", "1")
    server.produce("/own", "2")
    server.produce("/secret", "3")
    server.weir("subscriptions", "create", "mail", "-n", "/jobs/**")
    page = add_token(server, "page", "--read", "/jobs/**", "--url", "--expires", "1d")
    both = add_token(server, "both", "--read", "/jobs/**", "--consume", "/own")
    expect_equal(readable(server, page), ["/jobs/a"])
    expect_equal(readable(server, both), ["/jobs/a", "/own"])
    ask(server, "GET", f"/events/jobs/a?follow&limit=1&token={page}")
    for token in page, both:
        env, header = {"WEIR_TOKEN": token}, bearer(token)
        for words in ("get", event), ("last", "-n", "/jobs/a"), ("namespaces",):
            expect("/jobs/a" in server.weir(*words, env=env).stdout, f"{words} shows nothing")
        ask(server, "GET", "/events/jobs/a?linearizable", None, header)
        ask(server, "GET", "/events/secret", None, header, 403)
        for target in "mail/next", "mail/reset?from=end":
            said = post(server, f"/subscriptions/{target}", b"", header, 403).json()
            expect("--read is not enough" in said["detail"], "the cause", said)
        for method, target in ("GET", "mail"), ("DELETE", "mail"), ("PUT", "new?namespace=/jobs/a"):
            ask(server, method, f"/subscriptions/{target}", None, header, 403)
        said = server.weir("consume", "--subscription", "mail", env=env, status=None)
        expect(said.status != 0 and not said.stdout, "it has attached", said)
        expect_equal(server.weir("subscriptions", "list", "--output", "json", env=env).lines, [])
    ask(server, "PUT", "/subscriptions/new", None, bearer(page), 403)
    made = ask(server, "PUT", "/subscriptions/new", None, bearer(both), 201).json()
    expect_equal(made["patterns"] + made["names"], ["/own"])
    rows = server.weir("access", "list", "--output", "json").json_lines()
    expect_equal([row["read"] for row in rows], [["/jobs/**"]] * 2)


@test
def a_consumer_ends_when_its_token_may_only_read(folder: str) -> None:
    server = Server(folder)
    env = {"WEIR_TOKEN": add_token(server, "page", "--consume", "/jobs/**")}
    consumer = server.weir_start("consume", "--subscription", "mail", "-n/jobs/**", env=env)
    consumer.stderr.wait_line("created")
    server.weir("access", "change", "page", "--read", "/jobs/**")
    expect(consumer.wait(30) != 0, "the consumer's exit status")


@test
def a_redis_reader_has_no_groups(folder: str) -> None:
    server = Server(folder)
    token = add_token(server, "page", "--read", "jobs", "--trim", "jobs")
    with Resp(server.port) as owner, Resp(server.port) as reader:
        entry = owner.call("XADD", "jobs", "*", "a", "1")
        owner.call("XGROUP", "CREATE", "jobs", "g", "0")
        reader.call("AUTH", token)
        expect_equal(len(reader.call("XRANGE", "jobs", "-", "+")), 1)
        expect_equal((reader.call("XLEN", "jobs"), len(reader.call("KEYS", "*"))), (1, 1))
        for words in (
            ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", ">"),
            ("XACK", "jobs", "g", entry),
            ("XAUTOCLAIM", "jobs", "g", "c", "0", "0"),
            ("XGROUP", "CREATE", "jobs", "h", "0"),
            ("XGROUP", "SETID", "jobs", "g", "$"),
            ("XGROUP", "DESTROY", "jobs", "g"),
            ("XINFO", "GROUPS", "jobs"),
            ("DEL", "jobs"),
        ):
            said = str(reader.call(*words))
            expect(said.startswith("NOPERM"), f"{words} is not refused", said)
        left = owner.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", ">")
        expect(entry in left[0][1][0], "the job is gone", left)


@test
def every_signer_gives_a_visitor_only_its_literal_name(folder: str) -> None:
    server = Server(folder)
    maker = add_token(server, "web", "--read", "/s/**", "--delegate")
    names = [f"/s/{visitor}" for visitor in ODD_IDS]
    for name in "/s/7", *names:
        server.produce(name, "x")
    calls = [{"read": name, "literal": True} for name in names]
    calls += [{"read": name} for name in ("/s/*", "/s/a?", "/s/[7]")]
    package = pathlib.Path(ROOT, "clients/js/src/index.js").as_uri()
    node = Process(["node", "--input-type=module", "-e", SCRIPT, package, maker, json.dumps(calls)])
    expect_equal(node.wait(60), 0, f"exit of node: {node.stderr.text()}")
    for call, signed in zip(calls, node.stdout.lines(), strict=True):
        right, is_literal = str(call["read"]), "literal" in call
        options = ("--read", right, *["--literal"] * is_literal)
        derived = server.weir("access", "derive", *options, env={"WEIR_TOKEN": maker}).stdout
        in_python = weir.derive_token(maker, read=right, literal=is_literal)
        for token in signed, derived.strip(), in_python:
            expect_equal(readable(server, token), [right])
            ask(server, "GET", "/events?namespace=/s/**", None, bearer(token), 403)


@test
def a_listed_literal_name_can_be_given_again(folder: str) -> None:
    server = Server(folder)
    admin = bearer(add_token(server, "admin", "--admin"))
    for name in "/s/7", "/s/**":
        server.produce(name, "x")
    by_command = add_token(server, "a", "--literal", "--consume", "/s/**")
    by_http = post(server, "/tokens/b?literal&consume=/s/**", b"", admin).json()["token"]
    listed = server.weir("access", "list", "--output", "json").json_lines()
    listed += map(json.loads, ask(server, "GET", "/tokens", None, admin).body.splitlines())
    [right] = {row["consume"][0] for row in listed if row["consume"]}
    again = post(server, f"/tokens/c?read={quote(right)}", b"", admin).json()["token"]
    for token in by_command, by_http, again, add_token(server, "d", "--read", right):
        expect_equal(readable(server, token), ["/s/**"])
    post(server, "/tokens/e?read=/s/%5C7", b"", admin, 400)


if __name__ == "__main__":
    main()
