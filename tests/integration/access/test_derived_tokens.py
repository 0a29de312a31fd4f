#!/usr/bin/env python3
"""Derived tokens: the three signers agree, and real nodes accept their tokens over HTTP."""

import base64
import json
import os
import pathlib
import sys
from datetime import timedelta
from http.client import HTTPConnection
from unittest import mock

from harness.http_requests import ask, post
from harness.pages import Section
from harness.weir_test import ROOT, SLOWNESS, Failure, Process, Server
from harness.weir_test import expect, expect_equal, main, run_weir, test, wait_until

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))

import weir
from weir._ed25519 import SigningKey

VECTORS = json.loads(pathlib.Path(ROOT, "tests/data/derived_tokens.json").read_bytes())
MAKER = VECTORS["made"][0]["maker"]
SESSIONS = ("--produce", "/sessions/**", "--consume", "/sessions/**")
FAILED, USAGE = 1, 2

# Maker, rights, and lifetime in milliseconds.
WRONG = [(MAKER, {"read_subtree": right}, 1000) for right in VECTORS["wrong_rights"]] + [
    *((MAKER, {"read": name}, 1000) for name in ("", "/$weir/access", "/a\n", "/a\x85")),
    *((MAKER, {right: "/a/**"}, 1000) for right in ("produce", "read", "consume", "trim")),
    (MAKER, {"read": "**"}, 1000),
    (MAKER, {"read": "/a/\\*"}, 1000),
    (MAKER, {"read_subtree": "/a"}, 1000),
    (MAKER, {"read_subtree": "/a/**/**"}, 1000),
    (MAKER, {}, 1000),
    (MAKER, {"consume": "/a"}, 0),
    (MAKER, {"consume": "/a"}, 7 * 24 * 3600 * 1000 + 1),
    (MAKER, {"consume": ["/a"] * 33}, 1000),
    (MAKER, {"consume": "n" * 1025}, 1000),
    (MAKER, {"consume": "/\ud800"}, 1000),
    (MAKER, {"consume": ["n" * 1024, "n" * 1024, "n" * 910]}, 1000),
    (MAKER[:-1], {"consume": "/a"}, 1000),
    (VECTORS["made"][0]["token"], {"consume": "/a"}, 1000),
]

# Prints the token or the error of each call in the file.
SCRIPT = """
const { deriveToken } = await import(process.argv[1]);
const { readFileSync } = await import("node:fs");
for (const [maker, rights, lifetime, now] of JSON.parse(readFileSync(process.argv[2]))) {
  Date.now = () => now;
  const options = JSON.parse(JSON.stringify(rights).replaceAll("_subtree", "Subtree"));
  console.log(await deriveToken(maker, { ...options, lifetime }).catch((error) => error.name));
}
"""


def call_of(vector):
    rights = {}
    for option, key in ("produce", "produce"), ("read", "consume"), ("trim", "trim"):
        rights[option] = [right for right in vector[key] if not right.endswith("**")]
        rights[f"{option}_subtree"] = [right for right in vector[key] if right.endswith("**")]
    return vector["maker"], rights, vector["lifetime_ms"], vector["made_ms"]


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def derive(maker, *options, status=0):
    return run_weir("access", "derive", *options, env={"WEIR_TOKEN": maker}, status=status)


@test
def python_signs_the_vectors(_folder):
    for vector in VECTORS["made"]:
        maker, rights, lifetime_ms, now_ms = call_of(vector)
        with mock.patch("time.time_ns", return_value=now_ms * 10**6):
            lifetime = timedelta(milliseconds=lifetime_ms)
            token = weir.derive_token(maker + "\n", **rights, lifetime=lifetime)
        expect_equal(token, vector["token"], "the token")
    for maker, rights, lifetime_ms in WRONG:
        try:
            weir.derive_token(maker, **rights, lifetime=lifetime_ms / 1000)
        except ValueError as error:
            expect(maker not in str(error), "the error shows the maker", error)
        else:
            raise Failure(f"made a token of {rights!r} for {lifetime_ms} ms")


@test
def python_signs_the_first_example_of_rfc_8032(_folder):
    seed = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60"
    signature = (
        "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e06522490155"
        "5fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b"
    )
    expect_equal(SigningKey(bytes.fromhex(seed)).sign(b"").hex(), signature, "the signature")


@test
def javascript_signs_the_vectors(folder):
    calls = pathlib.Path(folder, "calls.json")
    made = [call_of(vector) for vector in VECTORS["made"]]
    calls.write_text(json.dumps(made + [(*call, 1) for call in WRONG]), encoding="ascii")
    package = pathlib.Path(ROOT, "clients/js/src/index.js").as_uri()
    process = Process(["node", "--input-type=module", "-e", SCRIPT, package, str(calls)])
    expect_equal(process.wait(60), 0, f"exit of node: {process.stderr.text()}")
    lines = process.stdout.lines()
    expect_equal(lines[: len(made)], [vector["token"] for vector in VECTORS["made"]], "tokens")
    refusals = [line in ("TypeError", "RangeError") for line in lines[len(made) :]]
    expect_equal(refusals, [True] * len(WRONG), "refusals")


@test
def the_packages_say_that_a_jwt_makes_no_tokens(_folder):
    jwt, reason = "eyJhbGciOiJFUzI1NiJ9.e30.c2VjcmV0", "a JWT cannot make tokens"
    try:
        weir.derive_token(jwt, read="/a")
    except ValueError as error:
        expect(reason in str(error), "Python gives another reason", error)
    else:
        raise Failure("made a token of a JWT")
    script = "await (await import(process.argv[1])).deriveToken(process.argv[2], { read: '/a' })"
    package = pathlib.Path(ROOT, "clients/js/src/index.js").as_uri()
    process = Process(["node", "--input-type=module", "-e", script, package, jwt])
    process.stderr.wait_line(f"^TypeError: {reason}", 60)


@test
def the_command_needs_no_node_and_refuses_what_cannot_work(_folder):
    [made] = derive(MAKER, "--consume", "/a", "--output", "json").json_lines()
    expect_equal(sorted(made), ["expires", "token"], "keys")
    body = base64.urlsafe_b64decode(made["token"].removeprefix("weir_d.") + "==")
    lifetime_ms = int.from_bytes(body[25:33]) - int.from_bytes(body[17:25])
    expect_equal(lifetime_ms, 600_000, "the default lifetime")
    for maker, options, word in (
        (MAKER, ("--admin",), "cannot be used with derive, only with add or change"),
        (MAKER, ("--delegate",), "cannot be used with derive, only with add or change"),
        (MAKER, ("--expires", "never"), "within 7 days"),
        (MAKER, ("--expires", "8d"), "within 7 days"),
        (MAKER, ("--produce-subtree", "/a/*"), "whole subtree"),
        (MAKER, ("--trim-subtree", "/a/**/**"), "whole subtree"),
        (MAKER, ("--produce", "/a/**"), "--produce-subtree"),
        (MAKER, ("--read", "**"), "--read-subtree"),
        (MAKER, ("--trim", "/a/\\*"), "--literal"),
        (made["token"], (), "further tokens"),
        ("", (), "WEIR_TOKEN"),
    ):
        status = USAGE if options else FAILED
        said = derive(maker, "--consume", "/a", *options, status=status).stderr
        expect(word in said, f"{options} is not explained", said)


@test
def a_visitor_is_served_until_its_maker_is_removed(folder):
    server = Server(folder)
    maker = server.weir("access", "add", "web", *SESSIONS, "--delegate").stdout.strip()
    plain = server.weir("access", "add", "plain", *SESSIONS).stdout.strip()
    rows = server.weir("access", "list", "--output", "json").json_lines()
    expect_equal([row["name"] for row in rows if row.get("delegate")], ["web"], "makers")
    server.weir("access", "on")
    writer = weir.derive_token(maker, produce="/sessions/7", lifetime=3600)
    reader = derive(maker, "--consume", "/sessions/7", "--expires", "1h").stdout.strip()
    server.restart()
    post(server, "/events/sessions/7", b"hello", bearer(writer))
    post(server, "/events/sessions/8", b"hello", bearer(writer), 403)
    both = weir.derive_token(maker, produce="/sessions/7", consume="/sessions/7", lifetime=3600)
    for token, status in ((maker, 201), (both, 403)):
        post(server, "/events?namespace=/$weir/imports", b"1", bearer(token), status)
    post(server, "/events/a", b"", bearer(weir.derive_token(plain, produce="/sessions/7")), 401)
    said = server.weir("consume", env={"WEIR_TOKEN": reader}, status=FAILED).stderr
    expect("only over HTTP" in said, "the native protocol", said)
    connection = HTTPConnection("127.0.0.1", server.port, timeout=20 * SLOWNESS)
    connection.request("GET", f"/events/sessions/7?follow&token={reader}")
    tail = connection.getresponse()
    while b'"mark":"heartbeat"' in (line := tail.readline()):
        pass
    expect(b"hello" in line, "the tail has no event", line)
    server.weir("access", "remove", "web")
    while b'"mark":"error"' not in (line := tail.readline()):
        expect(line, "the tail ends without an error")
    expect(b"maker" in line, "the tail does not say why it ends", line)
    connection.close()
    ask(server, "GET", "/events", None, bearer(reader), 401)
    server.process.stderr.wait_line("token refused")
    expect(reader[7:] not in server.process.stderr.text(), "the log has the token")


@test
def the_example_of_the_manual_works(folder):
    server = Server(folder)
    server.weir("access", "on")
    with Section("access.md", "Tokens for one visitor", folder, {3000: server.port}) as section:
        printed = [section.run(line) for line in section.block("sh").splitlines()][-1]
    expect('"hello"' in printed, "the event was not read", printed)


@test
def a_visitor_sees_neither_parked_events_nor_tokens(folder):
    server = Server(folder)
    maker = server.weir("access", "add", "web", "--admin", "--delegate").stdout.strip()
    visitor = bearer(weir.derive_token(maker, read_subtree="**", lifetime=3600))
    [job] = server.produce("/jobs", "one")
    server.weir("subscriptions", "create", "jobs", "-n", "/jobs", "--attempts", "1")
    server.weir_start("exec", "--subscription", "jobs", "--", "false")
    [parked] = wait_until(lambda: server.events("-n", "/$weir/parked/jobs"), "the parked event")
    ask(server, "GET", f"/event/{job}", None, visitor)
    ask(server, "GET", f"/event/{parked['id']}", None, bearer(maker))
    ask(server, "GET", f"/event/{parked['id']}", None, visitor, 404)
    ask(server, "GET", "/tokens", None, visitor, 403)


if __name__ == "__main__":
    main()
