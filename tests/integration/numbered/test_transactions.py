#!/usr/bin/env python3
"""Transactions in the native protocol: their parts, keys and refusals, and their visibility."""

import base64
import collections
import concurrent.futures
import http.client
import json
import os
import random
import struct

from harness import http_requests
from harness import wire
from harness.cluster import Cluster
from harness.resp_client import Resp
from harness.weir_test import (
    REDUCED, SERVER, Server, expect, expect_equal, main, run_weir, test, test_seed, wait_until,
)  # fmt: skip

APPEND, CHECK, PLAIN, TRIM_KEEP, TRIM_BEFORE = range(4, 9)
ANY, EXISTS = "any", "exists"
STORED, REPEATED, CONFLICT = range(3)
PART_CONFLICT = 4
PAGE, R_NUMBERED = 23, 79
DENIED, NO_LEADER = 45, 46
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


def expect_refused(reply, code, index, *words):
    expect(reply[0] == wire.R_ERROR and reply[3] == code, f"not the error {code}", reply)
    expect_equal(reply[5:], [] if index is None else [index], f"the part of {reply[4]!r}")
    expect(all(word in reply[4] for word in words), f"the text lacks one of {words}", reply)


@test
def a_bad_part_is_named_and_does_not_stop_the_connection(folder):
    server = Server(folder)
    server.produce("/plain", "x")
    crowded = wire.event("/b", b"", [word for n in range(63) for word in (f"k{n}", "v")])
    invalid, large = wire.INVALID_ARGUMENT, wire.TOO_LARGE
    cases = [
        (wire.INVALID_NAMESPACE, check("/$weir/members", 0), "of the system"),
        (wire.INVALID_NAMESPACE, keep("", 1), "namespace"),
        (wire.INVALID_NAMESPACE, plain("/b", "/$x"), "event 2 of 2"),
        (wire.INVALID_EVENT, part(PLAIN, events=[b"\xc1"]), "malformed"),
        (invalid, append("/b", 0), "(/b): an append needs at least one event"),
        (invalid, part(CHECK, "/b"), "needs an expectation"),
        (invalid, check("/b", 1 << 53), "at most"),
        (invalid, part(TRIM_KEEP, "/b", expected=ANY), "a field"),
        (invalid, part(APPEND, "/b", [wire.event("/c")], ANY), "another namespace"),
        (invalid, part(1, "/b"), "other steps"),
        (invalid, part(9, "/b"), "a timer needs at least one event"),
        (invalid, part(99, "/b"), "malformed"),
        (invalid, Part(append("/b", 0, b"1").step, []), "lacks events"),
        (large, part(APPEND, "/b", [crowded], ANY), "63 attributes"),
        (large, plain("/b", data=bytes(2 << 20)), "event 1 of 1"),
        (large, plain(*["/b"] * 15, data=bytes(1 << 20)), "split it"),
        (large, plain(*["/b"] * EVENTS_MAX), "65536 events"),
        (wire.REFUSED, append("/plain", ANY, b"1"), "only plain events"),
        (wire.REFUSED, check("/plain", 0), "only plain events"),
        (wire.REFUSED, keep("/plain", 0), "only plain events"),
    ]
    with wire.Connection(server) as connection:

        def refusal(*parts, key=None):
            send(connection, parts, key)
            return connection.receive(30)

        for code, bad, word in cases:
            expect_refused(refusal(append("/a", 0, b"1"), bad), code, 1, "part 2 of 2", word)
        expect_refused(refusal(*[check("/a", 0)] * (PARTS_MAX + 1)), large, PARTS_MAX, "16384")
        expect_refused(refusal(check("/a", 0), key="k"), invalid, None, "without events")
        expect_refused(refusal(Part(check("/a", 0).step, [crowded])), invalid, None, "no part")
        expect_refused(refusal(part(PLAIN, events=[crowded]), key="k"), large, 0, "attributes")
        expect_equal(stored(server), [("/plain", None)])
        send(connection, [plain("/b"), part(PLAIN, events=[crowded])], "k")
        expect_equal(verdict_of(connection.receive()).outcome, STORED, "later plain events fit")


@test
def each_kind_of_part_needs_its_right(folder):
    server = Server(folder)
    rights = ("--produce", "/own/**", "--consume", "/seen", "--trim", "/own/short")
    token = server.weir("access", "add", "shop", *rights).stdout.strip()
    server.weir("access", "on")
    mortal = wire.event("/own/a", b"", ["$ttl", struct.pack(">Q", 60000)])
    allowed = [append("/own/a", 0, b"1"), check("/own/b", 0), check("/seen", 0)]
    allowed += [plain("/own/c"), keep("/own/short", 1)]
    denied = [append("/seen", 0, b"1"), check("/other", 0), plain("/own/c", "/seen")]
    denied += [keep("/own/a", 1), trim_before("/seen", 1), part(PLAIN, events=[mortal])]
    with wire.Connection(server, hello=False) as connection:
        secret = base64.urlsafe_b64decode(token[-43:] + "=")
        expect_equal(connection.ask(wire.HELLO, 1, 1, "test", 0, secret)[0], wire.R_HELLO)
        for bad in denied:
            send(connection, [*allowed, bad])
            expect_refused(connection.receive(), DENIED, 5, "part 6 of 6", "right")
        send(connection, allowed)
        expect_equal(verdict_of(connection.receive()).outcome, STORED, "outcome")


@test
def plain_and_numbered_events_of_a_transaction_expire(folder):
    server = Server(folder)
    ttl = ["$ttl", struct.pack(">Q", 1)]
    events = [[wire.event(name, b"", ttl), wire.event(name)] for name in ("/mail", "/a")]
    store(server, part(PLAIN, events=events[0]), part(APPEND, "/a", events[1], 0), key="k")

    def remaining():
        return stored(server, "--on-gone", "continue")

    wait_until(lambda: remaining() == [("/mail", None), ("/a", 2)], "two events expire", 30)


def apply_at_random(rng, name, kept, versions):
    """Returns a part and its result, and changes the numbers that the namespace has left."""
    numbers, version, kind = kept[name], versions[name], rng.random()
    if kind < 0.5:
        count = rng.choice([1, 1, 3, 70])
        numbers += range(version + 1, version + count + 1)
        versions[name] += count
        return append(name, version, *[b"x"] * count), version + 1
    if kind < 0.7:
        return rng.choice([(check(name, version), version), (plain("/mail", "/log"), 0)])
    number = max(0, rng.choice([version + 5, version, *numbers[:9], *numbers[-3:]]) - 1)
    length = max(0, len(numbers) - rng.choice([0, 1, 20, len(numbers)]))
    chosen, removed = rng.choice([
        (trim_before(name, number), sum(each < number for each in numbers)),
        (keep(name, length), len(numbers) - length),
    ])  # fmt: skip
    del numbers[:removed]
    return chosen, removed


@test
def random_parts_agree_with_a_model_also_after_deletes_and_restarts(folder):
    rng = random.Random(test_seed(1))
    server = Server(folder)
    kept, versions = {"/a": [], "/b": []}, {"/a": 0, "/b": 0}
    for _ in range(4):
        for _ in range(15):
            # Sent at once, so that parts must see the transactions in the open slot.
            pipeline = [
                [apply_at_random(rng, n, kept, versions) for n in rng.choices(list(kept), k=k)]
                for k in rng.choices([1, 2, 6], k=4)
            ]
            with wire.Connection(server) as connection:
                ids = [send(connection, [one for one, _ in parts]) for parts in pipeline]
                replies = {reply[1]: reply for reply in (connection.receive(30) for _ in ids)}
            for id, parts in zip(ids, pipeline):
                expect_equal(verdict_of(replies[id]).results, [(0, n) for _, n in parts])
            with Resp(server.port) as client:
                for name, numbers in kept.items():
                    entries = [entry[0] for entry in client.call("XRANGE", name, "-", "+")]
                    expect_equal([int(id.split(b"-")[1]) for id in entries], numbers, name)
                    if len(entries) > 2:
                        at = rng.randrange(len(entries))
                        expect_equal(client.call("XDEL", name, entries[at]), 1, "deleted")
                        del numbers[at]
        server.restart()


@test
def the_most_parts_pass_a_cache_that_is_smaller_than_their_rows(folder):
    server = Server(folder, env={"WEIR_CLUSTER_TIMEOUT": "20s"} if REDUCED else {})
    names = [f"/{'n' * 380}/{n}" for n in range(PARTS_MAX)]
    for version in range(2):
        parts = [append(name, version, b"") for name in names]
        expect_equal(store(server, *parts, key=f"k{version}"), [version + 1] * PARTS_MAX)
        expect_equal(transact(server, *parts, key=f"k{version}").outcome, REPEATED, "outcome")
    checks = [check(name, 2) for name in names[:-1]]
    expect_equal(transact(server, *checks, check(names[-1], 1)).results[-1], (PART_CONFLICT, 2))
    expect_equal(store(server, *(keep(name[:384], 9) for name in names[:9])), [0] * 9)
    expect_equal(store(server, *(keep(name, 1) for name in names[:9000])), [1] * 9000)


# --- Visibility ----------------------------------------------------------------------------------

FILLER = ["/filler"] * 700


def pair(version, *between):
    """The next events of /t/a and /t/b, many chunks apart."""
    return [append("/t/a", version, b"x"), plain(*FILLER), *between, append("/t/b", version, b"x")]


def numbers_in(answer):
    lines = map(json.loads, answer.body.splitlines())
    return [(e["namespace"], e["number"]) for e in lines if "number" in e]


def read_http(node, query):
    return numbers_in(http_requests.ask(node, "GET", "/events?namespace=/t/*&" + query))


def read_http_unless_gone(node, query):
    """None if the read reports removed events: with a 410, or by breaking off after its head."""
    try:
        answer = http_requests.ask(node, "GET", "/events?namespace=/t/*&" + query, status=None)
    except http.client.IncompleteRead:
        return None
    expect(answer.status in (200, 410), f"the status of {query!r}", answer)
    return numbers_in(answer) if answer.status == 200 else None


def read_native(node, *request):
    with wire.Connection(node) as connection:
        reply = connection.ask(*request)
        while reply[0] == wire.R_ERROR and reply[3] == wire.BUSY:
            reply = connection.ask(*request)
    expect(reply[0] == wire.R_EVENTS, "no events", reply)
    return [name for _, _, name, _ in wire.slices(reply[3])]


def listed_versions(node):
    lines = http_requests.ask(node, "GET", "/namespaces?namespace=/t/*").body.splitlines()
    return [(e["namespace"], e["version"]) for e in map(json.loads, lines) if "version" in e]


def redis_newest(node):
    with Resp(node.port) as client:
        streams = client.call("XREAD", "STREAMS", "/t/a", "/t/b", "0", "0") or []
    return [(name.decode(), int(entries[-1][0].split(b"-")[1])) for name, entries in streams]


READS = {
    "all": lambda node: read_http(node, ""),
    "stable order": lambda node: read_http(node, "order=stable"),
    "latest": lambda node: read_http(node, "latest"),
    "last": lambda node: read_http(node, "last=2"),
    "versions": listed_versions,
    "XREAD": redis_newest,
}


def expect_whole(node, reads=tuple(READS)):
    for name in reads:
        newest = dict(READS[name](node))
        expect_equal(newest.get("/t/a"), newest.get("/t/b"), f"the version of /t/a in {name!r}")


def read_while(write, read):
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        while not writing.done():
            read()
        writing.result()


def leader_first(nodes):
    def leader():
        statuses = [node.cluster_status() for node in nodes]
        if any(len(status["voters"]) != len(nodes) for status in statuses):
            return None
        actors = [status["node"]["actor"] for status in statuses]
        return dict(zip(actors, nodes)).get(statuses[0]["leader"])

    found = wait_until(leader, "all nodes vote, and one leads", 30)
    return sorted(nodes, key=lambda node: node is not found)


def store_once(node, parts, key):
    """Repeats the transaction with its key, as a client does."""

    def verdict():
        reply = ask(node, *parts, key=key)
        retried = (NO_LEADER, wire.UNKNOWN_OUTCOME, wire.NOT_MEMBER, wire.BUSY)
        return None if reply[0] == wire.R_ERROR and reply[3] in retried else verdict_of(reply)

    outcome = wait_until(verdict, "the transaction is stored", 60).outcome
    expect(outcome in (STORED, REPEATED), "it was not stored", outcome)
    return outcome


def large_part(rng):
    """Events that do not compress, and nearly fill a transaction.

    Under a sanitizer they fill only a few frames of a link. A busy node would need seconds to copy
    and check 14 MB there, and the other voters would take it for dead at every attempt.
    """
    count = 130 if REDUCED else 1040
    return part(PLAIN, events=[wire.event("/large", rng.randbytes(14000)) for _ in range(count)])


@test
def no_read_at_any_node_ends_inside_a_transaction(folder):
    rng = random.Random(test_seed(1))
    with Cluster(folder, 3) as cluster:
        store_once(cluster[1], pair(0), "0")
        leader, follower, late = leader_first(cluster.running())

        def write(versions):
            for version in versions:
                between = [large_part(rng)] if version % 30 == 15 else []
                store_once(follower, pair(version, *between), str(version))

        read_while(lambda: write(range(1, 30)), lambda: [expect_whole(n) for n in (leader, late)])
        late.kill()
        write(range(30, 60))
        late.start()  # it gets these slots from a log, not from the leader's proposals
        read_while(cluster.wait_equal, lambda: expect_whole(late, set(READS) - {"stable order"}))
        expect_equal(read_http(late, "latest"), [("/t/a", 60), ("/t/b", 60)])


@test
def a_read_that_meets_a_trim_also_gets_the_events_of_its_transaction(folder):
    server = Server(folder)
    store(server, *pair(0))

    def write():
        with wire.Connection(server) as connection:
            for version in range(1, 600):
                appends = [append(name, version, b"x") for name in ("/t/a", "/t/b")]
                send(connection, [*appends, keep("/t/a", 1), keep("/t/b", 1)])
                expect_equal(verdict_of(connection.receive(30)).outcome, STORED, "outcome")

    def read():
        expect_equal(read_native(server, wire.LAST, None, 1, [[0, "/t/a"]]), ["/t/a"], "LAST")
        expect_equal(read_native(server, PAGE, None, "/t/a", 0, 9), ["/t/a"], "PAGE")
        first = read_native(server, wire.NEIGHBOR, None, 0, None, [[0, "/t/a"]])
        expect_equal(first, ["/t/a"], "NEIGHBOR")
        expect_equal(len(redis_newest(server)), 2, "keys of XREAD")
        for query in ("", "latest", "last=2"):
            # A subscription may end with an error when its events go, but not silently.
            events = read_http_unless_gone(server, query)
            expect(events is None or len(events) == 2, f"events of {query!r}", events)

    read_while(write, read)


@test
def fast_trims_do_not_make_a_stream_look_empty(folder):
    server = Server(folder)
    add = ("XADD", "k", "MAXLEN", 1, "*", "a", "b")
    with Resp(server.port) as writer, Resp(server.port) as reader:

        def read():
            for command in ("XRANGE k - +", "XREVRANGE k 9999999999999 -", "XREAD STREAMS k 0"):
                reply = reader.call(*command.split())
                expect(isinstance(reply, list) and len(reply) == 1, command, reply)

        writer.call(*add)
        read_while(lambda: [writer.call(*add) for _ in range(1500)], read)


@test
def a_blocked_xread_gets_all_entries_of_a_large_transaction(folder):
    rng = random.Random(test_seed(1))
    server = Server(folder)
    store(server, append("/t/a", 0, b"x"))
    with Resp(server.port) as reader:
        [(first_id, _)] = reader.call("XRANGE", "/t/a", "-", "+")
        reader.send("XREAD", "BLOCK", "0", "STREAMS", "/t/a", first_id)
        wait_until(lambda: server.status()["subscriptions"] > 0, "a blocked reader")
        store(server, append("/t/a", 1, *[rng.randbytes(14000)] * 60))  # several blocks
        [(_, entries)] = reader.read()
    expect_equal(len(entries), 60, "entries of the reply")


@test
def crashes_and_new_leaders_leave_whole_transactions_and_their_keys(folder):
    rng = random.Random(test_seed(1))
    with Cluster(folder, 3) as cluster:
        store_once(cluster[1], pair(0), "0")
        for version in range(1, 5):
            leader, follower, other = leader_first(cluster.running())
            parts = pair(version, plain(*["/large"] * 2000, data=rng.randbytes(1000)))
            with wire.Connection(follower) as connection:
                send(connection, parts, str(version))
                if version % 2 == 0:
                    wait_until(lambda: ("/t/a", version + 1) in listed_versions(leader), "stored")
                victims = [leader, follower, other] if version > 2 else [leader]
                for node in victims:
                    node.kill()
            for node in victims:
                expect_whole(node.start(), ("all", "latest", "last"))
            outcome = store_once(other, parts, str(version))
            expect(version % 2 == 1 or outcome == REPEATED, "the key is forgotten")
        cluster.wait_equal()
        for node in cluster.running():
            expected = [(n, v) for v in range(1, 6) for n in ("/t/a", "/t/b")]
            expect_equal(read_http(node, ""), expected)


@test
def a_backup_that_is_made_meanwhile_has_whole_transactions_and_their_keys(folder):
    server = Server(folder)
    store(server, *pair(0, large_part(random.Random(1))), key="0")
    path = os.path.join(folder, "backup")
    versions = iter(range(1, 1 << 30))
    read_while(lambda: server.weir("backup", path), lambda: store(server, *pair(next(versions))))
    restored = Server(os.path.join(folder, "restored"), start=False)
    os.mkdir(restored.folder)
    run_weir("restore", path, "--data-dir", restored.data, env={"PATH": os.path.dirname(SERVER)})
    expect_whole(restored.start())
    expect_equal(store_once(restored, pair(0), "0"), REPEATED, "outcome")


if __name__ == "__main__":
    main()
