#!/usr/bin/env python3
"""Errors have details for programs, and texts for people."""

import json
import os
import re
import select
import sys

from harness import wire
from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.http_subscriptions import create
from harness.weir_test import ROOT, Server, expect, expect_equal, main, test, wait_until

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))
from weir._errors import error_of_answer

NEEDS_TOKEN, UNKNOWN_TOKEN, MAYBE_GONE, CONCURRENCY_CHANGED = range(1, 5)
DENIED, GONE = 45, 48


def last_error(connection):
    while (reply := connection.receive(60))[0] != wire.R_ERROR:
        pass
    return reply


def expect_error(reply, code, detail, words):
    expect_equal([reply[3], *reply[5:]], [code, None, detail] if detail else [code], str(reply))
    expect(re.search(words, reply[4]), f"the text lacks {words!r}", reply)


def expect_problem(answer, code, words):
    """Also reads the answer as the Python package does, which must not need the text."""
    problem = answer.json()
    expect_equal(problem.get("detail_code"), code, str(problem))
    expect(re.search(words, problem["detail"]), f"the text lacks {words!r}", problem)
    reworded = problem | {"detail": "other words"}
    error = error_of_answer(problem["status"], json.dumps(reworded).encode())
    expect_equal(error.detail_code, code, str(reworded))


@test
def a_missing_token_differs_from_an_unknown_one_and_from_a_missing_right(folder):
    server = Server(folder)
    create(server, "s", namespace="/a")
    reader, consumer = wire.Connection(server), wire.Connection(server)
    expect_equal(reader.ask(wire.SUBSCRIBE, None, {wire.END: [0]})[0], wire.R_SUBSCRIBED)
    expect_equal(consumer.ask(wire.ATTACH, None, "s", {})[0], wire.R_ATTACHED)
    token = server.weir("access", "add", "shop", "--produce", "/a").stdout.strip()
    server.weir("access", "on", "--socket", f"{server.data}/socket")
    produced = wire.Connection(server).produce(wire.event("/a"))
    for reply in (last_error(reader), last_error(consumer), produced):
        expect_error(reply, DENIED, NEEDS_TOKEN, "^this node needs a token: set WEIR_TOKEN")
    expect_problem(post(server, "/events/a", status=401), "needs_token", "^this node needs a token")

    stranger = wire.Connection(server, hello=False)
    stranger.ask(wire.HELLO, 1, 1, "test", 0, bytes(range(32)))
    unknown = "^this token is not valid here"
    expect_error(stranger.produce(wire.event("/a")), DENIED, UNKNOWN_TOKEN, unknown)
    bearer = {"Authorization": f"Bearer {token}"}
    expect_problem(ask(server, "POST", "/events/b", "x", bearer, 403), None, "no right")
    server.weir("access", "remove", "shop", "--socket", f"{server.data}/socket")
    expect_problem(ask(server, "POST", "/events/a", "x", bearer, 401), "unknown_token", unknown)


@test
def an_uncertain_loss_differs_from_a_certain_one(folder):
    server = Server(folder)
    cursor = json.loads(ask(server, "GET", "/events").body)["cursor"]
    create(server, "s", namespace="/a/2")
    server.produce("/a/1", "old", "new")
    server.produce("/b", "removed")
    server.weir("rm", "--yes", "--namespace", "/b")
    server.weir("retention", "set", "/a/*", "--events", "1", "--yes")
    wait_until(lambda: len(server.events("-n", "/a/1")) == 1, "the removal")
    advice = r": to read the remaining events, use on-gone=continue"
    doubt = rf"may be gone \(the node has no exact record\){advice}.*\. Likely cause: "
    for name, detail, code, words in (
        ("/a/2", MAYBE_GONE, "maybe_gone", doubt),
        ("/b", None, None, f"are gone{advice}"),
    ):
        reader = wire.Connection(server)
        reader.send(wire.SUBSCRIBE, None, {wire.FILTER: [[0, name]], wire.START: [4, {}]})
        expect_error(last_error(reader), GONE, detail, words)
        expect_problem(ask(server, "GET", f"/events{name}?from={cursor}", status=410), code, words)
    consumer = wire.Connection(server)
    consumer.send(wire.ATTACH, None, "s", {})
    expect_error(last_error(consumer), GONE, MAYBE_GONE, r"continue\. The loss is not certain")


@test
def an_unknown_parameter_is_named(folder):
    server = Server(folder)
    answer = ask(server, "PUT", "/subscriptions/s", '{"retry_never": 1}', status=400)
    expect_problem(answer, "unknown_parameter", "^unknown parameter 'retry-never'$")
    expect_equal(answer.json()["parameter"], "retry-never")
    expect_equal(ask(server, "GET", "/status?%22%FF", status=400).json()["parameter"][0], '"')
    expect_problem(ask(server, "GET", "/events?limit=1&limit=1", status=400), None, "twice")


@test
def the_refusal_of_a_part_begins_with_its_number_and_tells_the_outcome_once(folder):
    parts = [{"namespace": name, "events": [{"data": "x"}]} for name in ("/a", "/$weir/a")]
    answer = post(Server(folder), "/transactions", "\n".join(map(json.dumps, parts)), status=400)
    expect_problem(answer, None, r"^part 2 of 2[^:]*: ")
    expect_equal(answer.json()["detail"].lower().count("nothing was stored"), 1)


@test
def every_member_relays_the_detail_of_the_coordinator(folder):
    with Cluster(folder, 2) as cluster:
        nodes = cluster.running()
        create(nodes[0], "s", namespace="/a", concurrency=3)
        cluster.wait_equal()
        consumers = [wire.Connection(node) for node in (nodes[0], *nodes)]
        for consumer in consumers:
            expect_equal(consumer.ask(wire.ATTACH, None, "s", {})[0], wire.R_ATTACHED)

        def expect_refusals(detail, words):
            for node in nodes:
                reply = wire.Connection(node).ask(wire.ATTACH, None, "s", {}, seconds=60)
                expect_error(reply, wire.BUSY, detail, words)

        expect_refusals(None, "^subscription")
        ask(nodes[0], "PATCH", "/subscriptions/s", '{"concurrency": 1}', status=200)
        cluster.wait_equal()
        expect_refusals(CONCURRENCY_CHANGED, "^after a change, ")

        nodes[0].weir("subscriptions", "reset", "s", "--from", "end")
        ends = []

        def have_two_ended():
            for consumer in consumers:
                while consumer.received or select.select([consumer.socket], [], [], 0)[0]:
                    if (reply := consumer.receive())[0] == wire.R_ERROR:
                        ends.append(reply)
            return len(ends) == 2

        wait_until(have_two_ended, "the end of the surplus consumers", 90)
        for reply in ends:
            expect_error(reply, wire.BUSY, CONCURRENCY_CHANGED, "^after a change, ")


main()
