#!/usr/bin/env python3
"""XADD, XTRIM, XDEL, DEL and transactions. Tests of what Redis does too also run against Redis."""

import os
import re

from harness.cluster import Cluster, secret_env
from harness.redis_server import RedisServer, on_both
from harness.resp_client import Error, Resp, encode
from harness.weir_test import Server, deadline_in, expect, expect_equal, main, test, wait_until


def expect_error(reply, pattern):
    expect(isinstance(reply, Error) and re.match(pattern, reply), f"not {pattern}", reply)


def xadd(key, value, *options):
    return ("XADD", key, *options, "*", "n", value)


def add(client, key, count):
    return client.pipeline([xadd(key, n) for n in range(count)])


def ids_in(client, key):
    return [entry[0] for entry in client.call("XRANGE", key, "-", "+")]


def values_in(client, key):
    return [int(entry[1][1]) for entry in client.call("XRANGE", key, "-", "+")]


def transact(client, *commands):
    replies = client.pipeline([("MULTI",), *commands, ("EXEC",)])
    expect_equal(replies[:-1], ["OK"] + ["QUEUED"] * len(commands), "replies before EXEC")
    return replies[-1]


@on_both
def entries_come_back_as_they_were_added(client):
    samples = [
        [b"sku", b"42", b"qty", b"1"],
        [b"data", b"\xff\x00{"],
        [b"data", b""],
        [b"data", b"1", b"data", b"2"],
        [b"", b"", b"\xc3\xa4\n", bytes(range(256))],
        [b"v", b'{"base64":"AA=="}'],
        [b"f%d" % n for n in range(200)],
        [b"large", os.urandom(100_000)],
        [b"after", b"it"],
    ]
    ids = client.pipeline([("XADD", "/s", "*", *fields) for fields in samples])
    expect_equal(client.call("XRANGE", "/s", "-", "+"), [list(e) for e in zip(ids, samples)])


@test
def native_consumers_see_the_fields_as_json(folder):
    server = Server(folder)
    with Resp(server.port) as client:
        first = client.call("XADD", "/orders", "*", "sku", 42, "qty", 1)
        client.call("XADD", "/orders", "*", "data", "as it is")
    expect(re.fullmatch(rb"\d{13}-1", first), "not an id", first)
    events = server.events("-n", "/orders")
    found = [(event["number"], event["data"]) for event in events]
    expect_equal(found, [(1, '{"sku":"42","qty":"1"}'), (2, "as it is")], "events")
    expect("application/vnd.weir.fields+json" in str(events[0]), "no content type", events[0])


@test
def wrong_commands_get_the_errors_of_redis(folder):
    commands = [
        line.split()
        for line in """XADD s * a
            XADD s * a 1 b
            XADD s MAXLEN 5 *
            XADD s MAXLEN ~ 5
            XADD s NOMKSTREAM NOMKSTREAM NOMKSTREAM
            XADD s foo a 1
            XADD s 1-2-* a 1
            XADD s MAXLEN x * a 1
            XADD s MAXLEN -1 * a 1
            XADD s MAXLEN ~ * a 1
            XADD s MINID - * a 1
            XADD s MAXLEN 1 MINID 1 * a 1
            XADD s MAXLEN 1 LIMIT 1 * a 1
            XADD s MAXLEN ~ 1 LIMIT -1 * a 1
            XADD s LIMIT 1 * a 1
            XADD s LIMIT 0 * a 1
            XTRIM s MAXLEN
            XTRIM s MAXLEN ~
            XTRIM s MAXLEN 1 *
            XTRIM s MAXLEN 1 NOMKSTREAM
            XTRIM s MAXLEN = 1 LIMIT 1
            XTRIM s MAXLEN ~ 1 LIMIT
            XTRIM s LIMIT 1
            XTRIM s LIMIT 0
            XTRIM s MINID 1-x
            XDEL s
            XDEL s 1-1 +
            DEL
            EXEC
            DISCARD""".splitlines()
    ]
    with RedisServer() as redis, Resp(redis.port) as oracle, Resp(Server(folder).port) as client:
        add(oracle, "s", 1)
        ids = add(client, "s", 1)
        for command, reply in zip(commands, client.pipeline(commands)):
            expect_error(reply, "ERR ")
            expect_equal(reply, oracle.call(*command), " ".join(command))
        expect_equal(ids_in(client, "s"), ids, "entries")


@test
def writes_that_weir_cannot_do_are_refused(folder):
    server = Server(folder)
    server.produce("/plain", "kept")
    with Resp(server.port) as client:
        ids = add(client, "/s", 1)
        for explicit in ("5", "5-1", "5-*"):
            expect_error(client.call("XADD", "/s", explicit, "a", 1), "ERR .*explicit ids")
        expect_error(client.call("XADD", "/s", "*", b"\xff", 1), "ERR .*UTF-8")
        expect_error(client.call("XDEL", "/s", *ids * 20_000), "ERR .*split")
        for key, error in (("", "ERR "), ("k" * 2000, "ERR "), ("/$weir/x", "ERR |NOPERM "),
                           ("/plain", "WRONGTYPE ")):  # fmt: skip
            commands = [xadd(key, 1), xadd(key, 2), xadd(key, 3, "MAXLEN", 0)]
            commands += [("XTRIM", key, "MAXLEN", 0), ("XDEL", key, "1-1"), ("DEL", "/s", key)]
            for reply in client.pipeline(commands):
                expect_error(reply, error)
        expect_error(client.call(*xadd("/plain", 1)), "WRONGTYPE .*use a new key")
        expect_equal(ids_in(client, "/s"), ids, "entries")
    expect_equal([event["data"] for event in server.events("-n", "/plain")], ["kept"], "events")


@on_both
def a_long_pipeline_keeps_its_order(client):
    keys = ["/a" if n % 1500 < 1400 else f"/b{n % 2}" for n in range(9000)]
    ids = client.pipeline([xadd(key, n) for n, key in enumerate(keys)])
    for key in set(keys):
        expected = [[ids[n], [b"n", b"%d" % n]] for n, other in enumerate(keys) if other == key]
        expect_equal(client.call("XRANGE", key, "-", "+"), expected, key)


@test
def a_pipeline_that_outruns_the_session_loses_nothing(folder):
    count = 6000
    with Resp(Server(folder).port) as client:
        ids = client.pipeline([("XADD", "/s", "*", "n", n, "v", "x" * 8000) for n in range(count)])
        expect_equal([int(id.split(b"-")[1]) for id in ids], list(range(1, count + 1)), "numbers")
        for n in range(0, count, 25):
            expect_equal(client.call("XRANGE", "/s", ids[n], ids[n])[0][1][1], b"%d" % n, "entry")


@test
def a_bad_entry_does_not_fail_its_neighbours(folder):
    server = Server(folder, env={"WEIR_MAX_EVENT_BYTES": "1024"})
    large = xadd("/s", "x" * 1024)
    bad = [large, ("XADD", "/s", "*", b"\xff", 1), ("XADD", "/s", "*", "a", 1, "b"), large]
    commands = [command for n, wrong in enumerate(bad) for command in (wrong, xadd("/s", n))]
    with Resp(server.port) as client:
        replies = client.pipeline(commands)
        for reply in replies[0::2]:
            expect_error(reply, "ERR ")
        expect_equal(ids_in(client, "/s"), replies[1::2], "entries")


@on_both
def trims_are_exact(client):
    ids = add(client, "/s", 10)
    expect_equal(client.call("XTRIM", "/s", "MAXLEN", 10), 0)
    expect_equal(client.call("XTRIM", "/s", "maxlen", "=", 8), 2)
    expect_equal(client.call("XTRIM", "/s", "MINID", ids[5]), 3)
    expect_equal(client.call("XTRIM", "/none", "MAXLEN", 0), 0)
    expect_equal(values_in(client, "/s"), [5, 6, 7, 8, 9])
    client.call(*xadd("/s", 10, "MINID", ids[9]))
    expect_equal(values_in(client, "/s"), [9, 10])
    client.pipeline([xadd("/s", n, "MAXLEN", 3 if n < 50 else 5) for n in range(11, 51)])
    expect_equal(values_in(client, "/s"), [47, 48, 49, 50])
    expect(isinstance(client.call(*xadd("/s", 51, "MAXLEN", 0)), bytes), "no id")
    expect_equal(values_in(client, "/s"), [])


@on_both
def approximate_trims_keep_at_least_the_length(client):
    client.pipeline([xadd("/s", n, "MAXLEN", "~", 500) for n in range(1000)])
    length = client.call("XLEN", "/s")
    expect(500 <= length <= 600, "length", length)
    removed = client.call("XTRIM", "/s", "MAXLEN", "~", 0, "LIMIT", 200)
    expect(0 < removed <= 200, "removed", removed)
    expect_equal(values_in(client, "/s"), list(range(1000 - length + removed, 1000)))


@on_both
def xdel_counts_each_entry_once(client):
    ids = add(client, "/s", 6)
    wrong_time = b"1-" + ids[0].split(b"-")[1]
    commands = [
        ("XDEL", "/s", ids[4], ids[1], ids[4], wrong_time, "99999999999999-1"),
        ("XDEL", "/s", ids[1]),
        ("XDEL", "/none", ids[0]),
        ("XTRIM", "/s", "MAXLEN", 2),
    ]
    expect_equal(client.pipeline(commands), [2, 0, 0, 2])
    expect_equal(values_in(client, "/s"), [3, 5])


@on_both
def xdel_takes_its_ids_in_any_order(client):
    ids = add(client, "/s", 10_000)
    expect_equal(client.call("XDEL", "/s", *ids[1::2], *ids[:0:-2], *ids[2::2]), 9999, "deleted")
    expect_equal(values_in(client, "/s"), [0])


@on_both
def many_keys_are_trimmed_and_deleted_at_once(client):
    keys = [f"/k{n}" for n in range(1000)]
    client.pipeline([xadd(key, n) for n in (1, 2) for key in keys])
    trims = [("XTRIM", key, "MAXLEN", 1) for key in keys]
    expect_equal(transact(client, *trims[:300] * 2), [1] * 300 + [0] * 300, "in a transaction")
    expect_equal(client.pipeline(trims[299:600]), [0] + [1] * 300, "in a pipeline")
    expect_equal([values_in(client, key) for key in keys[:600:50]], [[2]] * 12, "entries")
    expect_equal(client.pipeline([("DEL", *keys), ("DBSIZE",)]), [1000, 0], "after DEL")


@on_both
def del_removes_entries_and_groups(client):
    add(client, "/entries", 3)
    add(client, "/both", 3)
    add(client, "/other", 1)
    for key in ("/both", "/group", "/other"):
        expect_equal(client.call("XGROUP", "CREATE", key, "g", "0", "MKSTREAM"), "OK")
    expect_equal(client.call("DEL", "/entries", "/none", "/both", "/group", "/both"), 3)
    expect_equal(client.call("EXISTS", "/entries", "/both", "/group"), 0)
    expect_equal(client.call("UNLINK", "/both"), 0)
    expect_equal(add(client, "/both", 1), ids_in(client, "/both"))
    expect_equal(client.call("XINFO", "GROUPS", "/both"), [])
    expect_equal(len(client.call("XINFO", "GROUPS", "/other")), 1)


@on_both
def nomkstream_adds_to_keys_with_an_entry_or_a_group(client):
    commands = [xadd("/s", 1, "NOMKSTREAM"), xadd("/s", 2), xadd("/s", 3, "NOMKSTREAM")]
    expect_equal(client.pipeline(commands), [None, *ids_in(client, "/s")])
    client.call("DEL", "/s")
    expect_equal(client.call(*xadd("/s", 4, "MAXLEN", 5, "nomkstream")), None)
    client.call("XGROUP", "CREATE", "/s", "g", "$", "MKSTREAM")
    client.pipeline([xadd("/s", 5, "NOMKSTREAM"), xadd("/s", 6)])
    expect_equal(values_in(client, "/s"), [5, 6])


@on_both
def a_transaction_adds_and_trims_several_keys(client):
    replies = transact(
        client,
        xadd("/a", 1), xadd("/a", 2), xadd("/b", 3), ("XTRIM", "/a", "MAXLEN", 1),
        xadd("/a", 4, "MAXLEN", "x"), xadd("/b", 5, "MAXLEN", 2), xadd("/b", 6, "MAXLEN", 2),
    )  # fmt: skip
    expect_equal(ids_in(client, "/a"), [replies[1]])
    expect_equal(replies[3], 1)
    expect_error(replies[4], "ERR value is not an integer")
    expect_equal(ids_in(client, "/b"), replies[5:])
    expect_equal(transact(client, xadd("/a", 7, "MAXLEN", "x")), [replies[4]])
    expect_equal(transact(client), [])
    ids = transact(client, *(xadd("/many", n, "MAXLEN", 19_000) for n in range(20_000)))
    expect_equal(ids_in(client, "/many"), ids[1000:])


@on_both
def other_transactions_run_in_order_and_never_block(client):
    ids = add(client, "/s", 2)
    commands = [("XDEL", "/s", ids[0]), ("XLEN", "/s"), ("XREAD", "BLOCK", 0, "STREAMS", "/s", "$")]
    expect_equal(transact(client, *commands, ("DEL", "/s"), ("PING",)), [1, 1, None, 1, "PONG"])


@on_both
def a_discarded_transaction_does_nothing(client):
    replies = client.pipeline([("MULTI",), xadd("/s", 1), ("MULTI",), ("DISCARD",)])
    expect_equal(replies, ["OK", "QUEUED", "ERR MULTI calls can not be nested", "OK"])
    for wrong in (("NONSENSE",), ("XADD", "/s")):
        replies = client.pipeline([("MULTI",), xadd("/s", 2), wrong, xadd("/s", 3), ("EXEC",)])
        expect_error(replies[-1], "EXECABORT ")
    expect_equal(transact(client, xadd("/s", 4)), ids_in(client, "/s"))


@test
def a_transaction_that_cannot_be_atomic_does_nothing(folder):
    with Resp(Server(folder).port) as client:
        ids = add(client, "/s", 1)
        for first, second, error in (
            (xadd("/s", 1), ("XDEL", "/s", ids[0]), "ERR .* mix "),
            (("DEL", "/s"), xadd("/s", 1), "ERR .* mix "),
            (xadd("/s", 1), xadd("/s", 2, "NOMKSTREAM"), "ERR .*NOMKSTREAM"),
        ):
            replies = client.pipeline([("MULTI",), first, second, ("EXEC",)])
            expect_error(replies[2], error)
            expect_error(replies[3], "EXECABORT ")
        expect_error(transact(client, xadd("/s", 1), xadd("/t", "x" * 2_000_000)), "ERR ")
        changes = [xadd("/s" if n % 2 else "/t", n) for n in range(16_385)]
        expect_error(transact(client, *changes), "EXECABORT .*split")
        expect_equal((ids_in(client, "/s"), ids_in(client, "/t")), (ids, []), "entries")


@test
def removing_entries_needs_the_right_to_trim(folder):
    server = Server(folder, env=secret_env(folder))

    def token(name, *rights):
        granted = [word for right in rights for word in (f"--{right}", "/s")]
        return server.weir("access", "add", name, *granted).stdout.strip()

    writer, trimmer = token("writer", "produce", "consume"), token("trimmer", "trim")
    server.weir("access", "on")
    with Resp(server.port) as client:
        expect_equal(client.call("AUTH", writer), "OK")
        ids = add(client, "/s", 2)
        commands = [xadd("/s", 1, "MAXLEN", 0), xadd("/s", 2, "MAXLEN", 0), ("DEL", "/s")]
        commands += [("XTRIM", "/s", "MAXLEN", 0), ("XDEL", "/s", ids[0]), xadd("/t", 1)]
        for reply in client.pipeline(commands):
            expect_error(reply, "NOPERM ")
        expect_error(transact(client, xadd("/s", 1), xadd("/t", 1)), "NOPERM ")
        expect_equal(client.call("AUTH", trimmer), "OK")
        expect_error(client.call("DEL", "/s"), "NOPERM ")  # it could not see the groups
        expect_equal(client.call("XDEL", "/s", ids[0]), 1)
        expect_equal(client.call("AUTH", writer), "OK")
        expect_equal(ids_in(client, "/s"), ids[1:], "entries")


def leader_and_followers(cluster):
    def leader():
        status = cluster[1].cluster_status()
        return len(status["voters"]) == 3 and cluster.nodes.get(status["leader"])

    with Resp(cluster[1].port) as client:
        add(client, "/first", 1)
    found = wait_until(leader, "three voters with a leader", 30)
    return [found] + [node for node in cluster.nodes.values() if node is not found]


@test
def a_write_after_another_command_does_not_wait_for_a_timer(folder):
    """These deletes sync nothing. If each waited for the next timer, they would take a minute."""
    with Resp(Server(folder).port) as client:
        add(client, "/a", 1)
        client.socket.sendall((encode("XDEL", "/a", "1-1") + encode("PING")) * 2000)
        deadline = deadline_in(20)
        for _ in range(2000):
            expect_equal([client.read(), client.read()], [0, "PONG"])
            expect(deadline_in(0) < deadline, "the pipeline is stalled")


@test
def failed_writes_leave_the_connection_open(folder):
    with Cluster(folder, 3) as cluster:
        leader, follower, third = leader_and_followers(cluster)
        with Resp(follower.port) as client:
            ids = transact(client, xadd("/a", 1), xadd("/b", 2), xadd("/a", 3, "MAXLEN", 1))
            expect_equal(ids_in(client, "/a") + ids_in(client, "/b"), [ids[2], ids[1]])
        third.kill()
        leader.kill()
        wait_until(lambda: not follower.cluster_status()["leader"], "the leader is gone", 30)
        with Resp(follower.port) as client:
            replies = client.pipeline([xadd("/c", 1), xadd("/c", 2), xadd("/d", 3), ("PING",)])
            expect_equal(replies.pop(), "PONG")
            for reply in replies:
                expect_error(reply, "TRYAGAIN nothing was stored")
            third.start()
            wait_until(lambda: isinstance(client.call(*xadd("/e", 4)), bytes), "a write", 60)
            expect_equal(client.call("EXISTS", "/c", "/d"), 0, "keys of the failed writes")


if __name__ == "__main__":
    main()
