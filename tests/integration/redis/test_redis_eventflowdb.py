#!/usr/bin/env python3
"""The commands of EventflowDB."""

import base64
import datetime
import json
import re
import uuid

from harness.cluster import Cluster
from harness.resp_client import Error, Resp
from harness.weir_test import Server, expect, expect_equal, main, test

A, B, C = (str(uuid.UUID(int=0xABCDEF << 100 | n)) for n in (1, 2, 3))
ZERO = "0" * 26
DIGITS = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"


def event(data="e30=", **more):
    return {"type": "Opened", "data": data, **more}


def ask(client, command, **argument):
    """Returns the objects of the answer, or its error."""
    reply = client.call(command, json.dumps(argument))
    return reply if isinstance(reply, Error) else [json.loads(text) for text in reply]


def add(client, stream, version, *events):
    return ask(client, "ADD", stream=stream, version=version, events=events)


def bits(ulid):
    return sum(DIGITS.index(digit) << 5 * i for i, digit in enumerate(reversed(ulid)))


def ulid_of(number):
    return "".join(DIGITS[number >> 5 * i & 31] for i in reversed(range(26)))


def expect_error(reply, text):
    expect(isinstance(reply, Error) and text in reply, f"not an error with {text}", repr(reply))


@test
def add_needs_the_current_version(folder):
    server = Server(folder)
    client = Resp(server.port)
    stored = add(client, A.upper(), 0, event(), event())
    expect_equal([(e["stream"], e["version"]) for e in stored], [(A, 0), (A, 1)], "events")
    expect_equal(add(client, A, 1, event()), "Concurrent stream modification")
    expect_equal(add(client, A, 5, event()), "Given version leaves gap in stream")
    expect_equal(add(client, B, 1, event()), "Given version leaves gap in stream")
    stored += add(client, A, 2, event())
    expect_equal(ask(client, "GET", stream=A), stored, "events")
    for added, native in zip(stored, server.events("-n", f"/eventflow/{A}"), strict=True):
        number = bits(added["id"])
        expect_equal(f"{number >> 16 & 2**64 - 1:020}{number & 65535:05}", native["id"], "id")
        time = datetime.datetime.fromisoformat(added["added_at"])
        expect_equal(round(time.timestamp() * 1000), number >> 80, "time")
        expect_equal((native["data"], native["attributes"]), ("{}", {"type": "Opened"}))


@test
def strings_come_back_as_they_were_sent(folder):
    server = Server(folder)
    client = Resp(server.port)
    binary = base64.b64encode(bytes(range(256))).decode()
    texts = ['{"id": 1, "name": "Zoë"}', binary, "test", "abc=", "ab==", "YQ==", "a\r\n\0", "===="]
    stored = add(client, A, 0, *[event(text, metadata=text) for text in texts], event())
    expected = [(text, text) for text in texts] + [("e30=", None)]
    expect_equal([(e["data"], e["metadata"]) for e in stored], expected, "strings")
    expect_equal(ask(client, "GET", stream=A), stored, "events")
    natives = server.events("-n", f"/eventflow/{A}")
    expect_equal((natives[0]["data"], natives[1]["data_base64"]), (texts[0], binary), "data")


@test
def causation_and_correlation_have_defaults(folder):
    client = Resp(Server(folder).port)
    cause, origin = "0000000000XS4M8WSZ1DW0Z2HT", "7" + "Z" * 25
    stored = add(
        client,
        A,
        0,
        event(),
        event(metadata=None, causation_id=ZERO, correlation_id=ZERO),
        event(causation_id=cause.lower()),
        event(Correlation_ID=origin),
    )
    ids = [e["id"] for e in stored]
    expected = [(ids[0], ids[0]), (ids[1], ids[1]), (cause, cause), (ids[3], origin)]
    expect_equal([(e["causation_id"], e["correlation_id"]) for e in stored], expected, "ids")
    expect_equal(ask(client, "GET", stream=A), stored, "events")


@test
def a_bad_argument_stores_nothing(folder):
    client = Resp(Server(folder).port)
    for bad, text in [
        (event(type=""), "Event type cannot be empty"),
        (event(""), "Event data cannot be empty"),
        (event({"id": 1}), '"data" must be a string'),
        (event(causation_id="8" + "0" * 25), '"causation_id" must be a ULID'),
        (event(correlation_id="U" * 26), '"correlation_id" must be a ULID'),
        (event("!" * (2**20 + 1)), "maximum"),
        (event(metadata="!" * 2**16), "attributes"),
        (7, "must be an object"),
    ]:
        expect_error(add(client, A, 0, event(), bad), text)
    expect_error(add(client, A, 0), "List of events is empty")
    expect_error(add(client, str(uuid.UUID(int=0)), 0, event()), "Stream cannot be all zeroes")
    expect_error(add(client, "orders", 0, event()), "must be a UUID")
    for version in (-1, 0.5, "0", 2**53):
        expect_error(add(client, A, version, event()), '"version" must be a whole number')
    expect_error(add(client, A, 0, *[{}] * 40000), "add fewer events")
    for text in ("", "[]", "{", b"\xff"):
        expect_error(client.call("ADD", text), "not a JSON object")
    expect_error(client.call("GET", "key"), "XRANGE")
    expect_error(ask(client, "GETALL", offset="x"), "must be a ULID")
    expect_error(ask(client, "LISTSTREAMS", limit=65537), "at most 65536")
    expect_equal(client.call("EVENTCOUNT"), 0, "events")


@test
def get_reads_windows(folder):
    client = Resp(Server(folder).port)
    expect_equal(ask(client, "GET", stream=A), [], "an unknown stream")
    add(client, B, 0, event())  # elects the leader, for which the large request could not wait
    stored = add(client, A, 0, *[event(f"{i}!" * 200) for i in range(10000)])  # beyond one credit
    expect(not isinstance(stored, Error), "the events were not stored", stored)
    expect_equal(ask(client, "G", stream=A, version=0, limit=0), stored, "all")
    for version, limit in ((0, 1), (63, 3), (9998, 5), (10000, 1), (2**40, 1)):
        window = ask(client, "GET", stream=A, version=version, limit=limit)
        expect_equal(window, stored[version : version + limit], f"from {version}")


@test
def an_answer_that_is_too_large_is_refused(folder):
    server = Server(folder)
    client = Resp(server.port)
    for version in range(0, 50, 10):
        arguments = ("-n", f"/eventflow/{A}", "--lines", "-", "--expect", str(version))
        server.weir("produce", *arguments, stdin=("x" * 2**20 + "\n") * 10)
    expect_error(ask(client, "GET", stream=A), '"limit"')
    expect_equal([e["type"] for e in ask(client, "GET", stream=A, limit=1)], ["event"], "types")


@test
def getall_pages_give_each_event_once(folder):
    server = Server(folder)
    client = Resp(server.port)
    expect_equal(ask(client, "GETALL"), [], "an empty log")
    stored = []
    for version in range(0, 40, 10):
        for stream in (B, A, C):
            stored += add(client, stream, version, *[event()] * 10)
        server.produce(f"/eventflow/{A}", "plain")
        for other in ("/eventflow/x", f"/eventflow/{A.upper()}", "/orders"):
            server.produce(other, "x", options=("--expect", "any"))
    ids = [e["id"] for e in stored]
    expect_equal(sorted(set(ids)), ids, "ids")
    expect_equal(ask(client, "GETALL", limit=0), stored[:100], "the default limit")
    for start in range(0, 127, 7):
        page = ask(client, "GA", offset=ids[min(start, 120) - 1] if start else ZERO, limit=7)
        expect_equal(page, stored[start : start + 7], f"the page at {start}")
    expect_equal(ask(client, "GETALL", stream=ids[29], limit=2), stored[29:31], "an old client")
    by_time = ulid_of(bits(ids[60]) >> 80 << 80)
    expect_equal(ask(client, "GETALL", offset=by_time), stored[60:], "from a time")
    expect_equal(server.status()["subscriptions"], 0, "subscriptions left open")
    for command in ("EVENTCOUNT", "EVENTCOUNTEST", "EC", "ECE"):
        expect_equal(client.call(command), 120, command)
    for command in ("STREAMCOUNT", "STREAMCOUNTEST", "SC", "SCE"):
        expect_equal(client.call(command), 3, command)


@test
def streams_are_listed(folder):
    client = Resp(Server(folder).port)
    expect_equal(client.call("LISTSTREAMS"), [], "an empty log")
    streams = [str(uuid.UUID(int=n)) for n in range(1, 1011)]  # more than a page of the index
    adds = [("A", json.dumps({"stream": name, "events": [event()] * 2})) for name in streams]
    rows = []
    for reply in client.pipeline(adds):
        first, second = map(json.loads, reply)
        ids = [first["id"], second["id"]]
        rows.append({"id": first["stream"], "events": ids, "added_at": first["added_at"]})
    expect_equal([json.loads(row) for row in client.call("LSTREAMS")], rows[:25], "the default")
    expect_equal(ask(client, "LISTSTREAMS", skip=998, limit=4), rows[998:1002], "a page")
    expect_equal(ask(client, "LISTSTREAMS", skip=1008), rows[1008:], "the last page")
    expect_equal((client.call("SC"), client.call("EC")), (1010, 2020), "counts")


@test
def nodes_with_the_same_events_have_the_same_checksum(folder):
    with Cluster(folder, 2) as cluster:
        clients = [Resp(node.port) for node in cluster.running()]
        expect_equal(clients[0].call("CHECKSUM")[0], ZERO.encode(), "the id of an empty log")
        sums = set()
        for version, client in enumerate(clients):
            (stored,) = add(client, A, version, event())
            cluster.wait_equal()
            last, checksum = clients[0].call("CHECKSUM")
            cluster[1].produce("/other", "x", options=("--expect", "any"))
            expect_equal(clients[1].call("CH"), [last, checksum], "the other node's answer")
            expect_equal(last.decode(), stored["id"], "the last id")
            sums.add(base64.b32decode(checksum))
        expect_equal(len(sums), 2, "different checksums")


@test
def a_token_is_the_password(folder):
    server = Server(folder)
    granted = ("--produce", "/eventflow/**", "--consume", "/eventflow/**")
    token = server.weir("access", "add", "app", *granted).stdout.strip()
    monitor = server.weir("access", "add", "monitor", "--monitor").stdout.strip()
    version = server.status()["version"]
    server.weir("access", "on")
    client = Resp(server.port)
    expect_error(client.call("PING"), "NOAUTH")
    expect_equal(client.call("AUTH", token), "OK")
    expect_equal(client.call("P"), "PONG")
    stored = add(client, A, 0, event())
    expect_equal((ask(client, "GETALL"), client.call("EC")), (stored, 1), "events")
    expect_equal([client.call("VERSION"), client.call("V")], [version] * 2, "versions")
    for command in ("UPTIME", "UP"):
        expect(re.fullmatch(rb"0h\d+m\d+\.\d{3}s", client.call(command)), "not a duration")
    expect_error(client.call("SIZE"), "NOPERM")
    expect_equal(client.call("AUTH", monitor), "OK")
    size, text = client.call("S")
    expect(text.decode() in (f"{size / 1e3:.1f} kB", f"{size / 1e6:.1f} MB"), "size", size, text)
    expect_error(add(client, A, 1, event()), "NOPERM")
    for reply in (ask(client, "GET", stream=A), *map(client.call, ("CH", "EC", "LSTREAMS"))):
        expect_error(reply, "NOPERM")


if __name__ == "__main__":
    main()
