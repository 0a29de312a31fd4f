#!/usr/bin/env python3
"""Transactions in the native protocol: their parts, keys and refusals, and their visibility."""

import collections
import struct

import wire
from weir_test import Server, expect, expect_equal, main, test

APPEND, CHECK, PLAIN, TRIM_KEEP, TRIM_BEFORE = range(4, 9)
ANY, EXISTS = "any", "exists"
STORED, REPEATED, CONFLICT = range(3)
PART_CONFLICT = 4
R_NUMBERED = 79
DENIED, NO_LEADER, NEEDS_UPGRADE = 45, 46, 47
PARTS_MAX, EVENTS_MAX = 16384, 65536

Part = collections.namedtuple("Part", "step events")
Verdict = collections.namedtuple("Verdict", "outcome first count number version results")


def part(kind, name="", events=(), expected=None, number=0):
    expectation = {None: 0, ANY: 1, EXISTS: 2}.get(expected, 3)
    number = expected if expectation == 3 else number
    head = struct.pack(">BBHQQQ", kind, expectation << 2, len(name), len(events), number, 0)
    return Part(head + name.encode(), list(events))


def append(name, expected, *data):
    return part(APPEND, name, [wire.event(name, one) for one in data], expected)


def check(name, expected):
    return part(CHECK, name, expected=expected)


def plain(*names, data=b"p"):
    return part(PLAIN, events=[wire.event(name, data) for name in names])


def keep(name, count):
    return part(TRIM_KEEP, name, number=count)


def trim_before(name, number):
    return part(TRIM_BEFORE, name, number=number)


def send(connection, parts, key=None):
    events = [event for one in parts for event in one.events]
    steps = b"".join(one.step for one in parts)
    producer = key and [1, key.encode()]
    return connection.send(wire.NUMBERED, None, [1], producer, len(events), b"".join(events), steps)


def ask(node, *parts, key=None):
    with wire.Connection(node) as connection:
        send(connection, parts, key)
        return connection.receive(60)


def verdict_of(reply):
    expect(reply[0] == R_NUMBERED, "not a verdict", reply)
    results = [result[:2] for result in struct.iter_unpack(">BQQ", reply[11])]
    return Verdict(*reply[3:7], reply[8], results)


def transact(node, *parts, key=None):
    return verdict_of(ask(node, *parts, key=key))


def store(node, *parts, key=None):
    """Returns the number in each part's result."""
    verdict = transact(node, *parts, key=key)
    expect_equal(verdict.outcome, STORED, "outcome")
    return [number for _, number in verdict.results]


def stored(node, *options):
    return [(event["namespace"], event.get("number")) for event in node.events(*options)]


@test
def all_parts_are_stored_in_their_order_and_see_the_parts_before(folder):
    server = Server(folder)
    verdict = transact(
        server,
        check("/a", 0),
        append("/a", 0, b"1", b"2"),
        plain("/mail", "/log"),
        check("/a", EXISTS),
        append("/b", ANY, b"1"),
        append("/a", 2, b"3"),
    )
    expect_equal((verdict.outcome, verdict.count, verdict.number), (STORED, 6, 1))
    expect_equal(verdict.results, [(0, 0), (0, 1), (0, 0), (0, 2), (0, 1), (0, 3)])
    expected = [("/a", 1), ("/a", 2), ("/mail", None), ("/log", None), ("/b", 1), ("/a", 3)]
    expect_equal(stored(server), expected)
    expect_equal(verdict.first, wire.id_key(server.events()[0]["id"]), "first id")
    expect_equal(transact(server, check("/a", 3)), (STORED, None, 0, 0, 0, [(0, 3)]))


@test
def the_first_failed_part_is_named_and_nothing_is_stored(folder):
    server = Server(folder)
    store(server, append("/a", 0, b"1", b"2"))
    before = [plain("/mail"), keep("/a", 0), append("/a", 2, b"3")]
    for failing, version in [(check("/a", 2), 3), (append("/b", EXISTS, b"x"), 0)]:
        verdict = transact(server, *before, failing, check("/a", 9), key="k")
        expect_equal((verdict.outcome, verdict.version), (CONFLICT, version))
        expect_equal(verdict.results, [(0, 0)] * 3 + [(PART_CONFLICT, version), (0, 0)])
    expect_equal(stored(server), [("/a", 1), ("/a", 2)])
    expect_equal(store(server, *before, key="k"), [0, 2, 3], "the key is still free")


@test
def a_key_is_checked_first_and_counts_in_the_namespace_of_the_first_event(folder):
    server = Server(folder)
    numbered = [check("/c", 0), append("/a", 0, b"1", b"2"), append("/b", 0, b"1")]
    unnumbered = [plain("/mail", "/log"), append("/c", 0, b"1")]
    firsts = [transact(server, *parts, key="k") for parts in (numbered, unnumbered)]
    expect_equal([(v.outcome, v.number) for v in firsts], [(STORED, 1), (STORED, 0)])
    for _ in ("from the leader's cache", "from the index"):
        for parts, first in zip((numbered, unnumbered), firsts):
            again = transact(server, *parts, key="k")
            expect_equal(again[:4], (REPEATED, first.first, 1, first.number))
        server.restart()
    expect_equal(store(server, append("/b", 1, b"2"), key="k"), [2])
    expect_equal(len(server.events()), 7, "events")


if __name__ == "__main__":
    main()
