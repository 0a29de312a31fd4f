#!/usr/bin/env python3
"""Consumer groups over the Redis protocol. Most tests also run against Redis."""

import json
import socket

from harness.cluster import Cluster
from harness.redis_server import RedisServer, on_both
from harness.resp_client import Error, Resp
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until


def add(client, key, count, value="v"):
    return client.pipeline([("XADD", key, "*", "f", value)] * count)


def create(client, key, group="g", start="0"):
    expect_equal(client.call("XGROUP", "CREATE", key, group, start, "MKSTREAM"), "OK")


def ids_of(entries):
    return [entry[0] for entry in entries]


def read(client, consumer, key, *options, after=">", group="g"):
    reply = client.call("XREADGROUP", "GROUP", group, consumer, *options, "STREAMS", key, after)
    expect(not isinstance(reply, Error), "XREADGROUP has failed", reply)
    return ids_of(reply[0][1]) if reply else None


def pending(client, key, *arguments):
    """Returns id, consumer and deliveries of each entry."""
    rows = client.call("XPENDING", key, "g", *(arguments or ("-", "+", 100)))
    return [(row[0], row[1], row[3]) for row in rows]


def info(client, *arguments):
    return [dict(zip(row[::2], row[1::2])) for row in client.call("XINFO", *arguments)]


def expect_error(reply, beginning):
    expect(isinstance(reply, Error) and reply.startswith(beginning), f"not {beginning}", reply)


def block(observer, consumer, *keys):
    """Returns a client that waits for new entries."""
    client = Resp(observer.socket.getpeername()[1])
    arrows = [">"] * len(keys)
    client.send("XREADGROUP", "GROUP", "g", consumer, "BLOCK", 0, "STREAMS", *keys, *arrows)

    def is_waiting():
        names = [row[b"name"].decode() for row in info(observer, "CONSUMERS", keys[-1], "g")]
        return consumer in names or b"blocked_clients:1" in observer.call("INFO", "clients")

    wait_until(is_waiting, "the reader waits")
    return client


@test
def a_blocked_reader_that_leaves_takes_no_entry(folder):
    server = Server(folder)
    with Resp(server.port) as client:
        create(client, "/s")
        with block(client, "left", "/s") as left:
            left.socket.shutdown(socket.SHUT_WR)
            expect_equal(left.socket.recv(1), b"", "the end of the connection")
        ids = add(client, "/s", 1)
        expect_equal(read(client, "w", "/s"), ids)
        expect_equal(pending(client, "/s"), [(ids[0], b"w", 1)])


@on_both
def entries_are_shared_and_pending_until_acknowledged(client):
    ids = add(client, "/s", 5)
    create(client, "/s")
    first = client.call("XREADGROUP", "GROUP", "g", "b", "COUNT", 1, "STREAMS", "/s", ">")
    expect_equal(first, [[b"/s", [[ids[0], [b"f", b"v"]]]]])
    expect_equal(read(client, "a", "/s", "COUNT", 2), ids[1:3])
    expect_equal(read(client, "b", "/s"), ids[3:])
    expect_equal(read(client, "idle", "/s"), None)
    summary = client.call("XPENDING", "/s", "g")
    expect_equal(summary, [5, ids[0], ids[4], [[b"a", b"2"], [b"b", b"3"]]])
    expect_equal(pending(client, "/s", b"(" + ids[0], "+", 1), [(ids[1], b"a", 1)])
    expect_equal(pending(client, "/s", "-", ids[3], 9, "b"), [(ids[0], b"b", 1), (ids[3], b"b", 1)])
    expect_equal(pending(client, "/s", "IDLE", 3600000, "-", "+", 9), [])
    expect_equal(pending(client, "/s", "-", "+", 0), [])
    expect_error(client.call("XACK", "/s", "g", ids[0], "bad"), "ERR Invalid stream ID")
    wrong_time = b"1-" + ids[2].split(b"-")[1]
    expect_equal(client.call("XACK", "/s", "g", ids[1], ids[0], ids[0], wrong_time), 2)
    expect_equal(client.pipeline([("XACK", "/s", "g", each) for each in ids]), [0, 0, 1, 1, 1])
    expect_equal(client.call("XPENDING", "/s", "g"), [0, None, None, None])
    expect_equal(client.call("XACK", "/s", "other", ids[0]), 0)


@on_both
def consumer_reads_its_history_and_others_claim_it(client):
    ids = add(client, "s", 4)
    create(client, "s")
    read(client, "", "s")
    expect_equal(read(client, "", "s", "COUNT", 1, after="0"), ids[:1])
    expect_equal(read(client, "", "s", after=ids[2]), ids[3:])
    expect_equal(read(client, "b", "s", "BLOCK", 0, after="0"), [])
    expect_equal(client.call("XCLAIM", "s", "g", "b", 3600000, ids[0]), [])
    expect_equal(client.call("XCLAIM", "s", "g", "b", 0, ids[0], "9-9"), [[ids[0], [b"f", b"v"]]])
    expect_equal(client.call("XCLAIM", "s", "g", "c", 0, ids[1], "JUSTID"), ids[1:2])
    expect_equal(
        pending(client, "s"),
        [(ids[0], b"b", 3), (ids[1], b"c", 1), (ids[2], b"", 1), (ids[3], b"", 2)],
    )
    cursor, entries, deleted = client.call("XAUTOCLAIM", "s", "g", "d", 0, "0", "COUNT", 3)
    expect_equal((cursor, ids_of(entries), deleted), (ids[3], ids[:3], []))
    rest = client.call("XAUTOCLAIM", "s", "g", "e", 0, cursor, "JUSTID")
    expect_equal(rest, [b"0-0", ids[3:], []])
    expect_equal(client.call("XGROUP", "DELCONSUMER", "s", "g", "d"), 3)
    expect_equal(pending(client, "s"), [(ids[3], b"e", 2)])
    expect_equal(read(client, "e", "s"), None)


@on_both
def groups_start_where_they_are_told(client):
    ids = add(client, "s", 3)
    for group, start in (("all", "0"), ("new", "$"), ("middle", ids[0]), ("early", "5")):
        create(client, "s", group, start)
    ids += add(client, "s", 1)
    busy = client.call("XGROUP", "CREATE", "s", "all", "$")
    expect_equal(busy, "BUSYGROUP Consumer Group name already exists")
    for group, first in (("all", 0), ("new", 3), ("middle", 1), ("early", 0)):
        expect_equal(read(client, "c", "s", "NOACK", group=group), ids[first:], group)
        expect_equal(client.call("XPENDING", "s", group)[0], 0)
    expect_equal(client.call("XGROUP", "SETID", "s", "new", ids[1], "ENTRIESREAD", 2), "OK")
    expect_equal(read(client, "c", "s", group="new"), ids[2:])
    expect_equal([client.call("XGROUP", "DESTROY", "s", "new") for _ in range(2)], [1, 0])
    expect_equal(client.call("XTRIM", "s", "MAXLEN", 1), 3)
    create(client, "s", "trimmed")
    expect_equal(read(client, "c", "s", group="trimmed"), ids[3:])
    expect_equal(client.call("DEL", "s"), 1)
    expect_error(client.call("XPENDING", "s", "all"), "NOGROUP")
    create(client, "s", "all")
    ids = add(client, "s", 1)
    expect_equal(read(client, "c", "s", group="all"), ids)


@on_both
def info_shows_groups_consumers_and_lag(client):
    ids = add(client, "s", 5)
    create(client, "s")
    create(client, "s", "late", ids[2])
    create(client, "s", "end", "$")
    read(client, "b", "s", "COUNT", 2)
    expect_equal([client.call("XGROUP", "CREATECONSUMER", "s", "g", "a") for _ in range(2)], [1, 0])
    fields = (b"name", b"consumers", b"pending", b"last-delivered-id")
    groups = info(client, "GROUPS", "s")
    expect_equal(
        [[group[field] for field in fields] for group in groups],
        [[b"end", 0, 0, ids[4]], [b"g", 2, 2, ids[1]], [b"late", 0, 0, ids[2]]],
    )
    expect_equal((groups[0][b"lag"], groups[1][b"lag"], groups[1][b"entries-read"]), (0, 3, 2))
    consumers = info(client, "CONSUMERS", "s", "g")
    expect_equal([(row[b"name"], row[b"pending"]) for row in consumers], [(b"a", 0), (b"b", 2)])
    client.call("XDEL", "s", ids[3])
    expect_equal(info(client, "GROUPS", "s")[1][b"lag"], None)


@test
def a_stream_without_entries_has_no_lag(folder):
    with Resp(Server(folder).port) as client:
        add(client, "s", 5)
        create(client, "s")
        read(client, "a", "s", "COUNT", 1)
        client.call("XTRIM", "s", "MAXLEN", 0)
        expect_equal(info(client, "GROUPS", "s")[0][b"lag"], 0)


@on_both
def any_bytes_name_a_group(client):
    names = [b"", b".", b"%2F", b"/", b"a", b"a@b", b"\x00\n", "é".encode(), b"\xff"]
    for name in names:
        create(client, "/a@b%", name)
    create(client, "b@c", "a")
    create(client, "c", "a@b")
    expect_equal([row[b"name"] for row in info(client, "GROUPS", "/a@b%")], sorted(names))
    expect_equal([row[b"name"] for row in info(client, "GROUPS", "c")], [b"a@b"])


@on_both
def several_keys_are_read_in_order_and_wake_a_blocked_reader(client):
    for key in "abc":
        create(client, key)
    both = ("XREADGROUP", "GROUP", "g", "w", "BLOCK", 1, "STREAMS")
    expect_equal(client.call(*both, "a", "b", ">", ">"), None)
    a, c = add(client, "a", 1), add(client, "c", 2)
    expect_error(client.call(*both, "a", "none", ">", ">"), "NOGROUP No such key 'none'")
    reply = client.call(*both, "c", "b", "a", "b", ">", ">", ">", "0")
    expect_equal([(key, ids_of(rows)) for key, rows in reply], [(b"c", c), (b"a", a), (b"b", [])])
    reader = block(client, "x", "a", "b", "c")
    b = add(client, "b", 1)
    expect_equal(reader.read(), [[b"b", [[b[0], [b"f", b"v"]]]]])
    a = add(client, "a", 1)
    client.call("HELLO", 3)
    expect_equal(client.call(*both, "a", "b", ">", ">"), {b"a": [[a[0], [b"f", b"v"]]]})
    in_multi = ("XREADGROUP", "GROUP", "g", "w", "BLOCK", 0, "STREAMS", "a", ">")
    expect_equal(client.pipeline([("MULTI",), in_multi, ("EXEC",)])[2], [None])


@on_both
def blocked_reader_learns_that_its_group_is_gone(client):
    create(client, "a")
    create(client, "b")
    reader = block(client, "x", "a", "b")
    client.call("XGROUP", "DESTROY", "b", "g")
    expect_error(reader.read(), "NOGROUP")
    expect_equal(reader.call("PING"), "PONG")


@on_both
def entries_that_wake_a_reader_at_once_are_all_delivered(client):
    keys = "abcd"
    for key in keys:
        create(client, key)
    for turn in range(10):
        with block(client, f"w{turn}", *keys) as reader:
            client.pipeline([("MULTI",), *[("XADD", key, "*", "f", 1) for key in keys], ("EXEC",)])
            woken = {key.decode(): ids_of(entries) for key, entries in reader.read()}
        for key in keys:
            ids = woken.get(key) or read(client, "other", key)
            expect_equal([(row[0], row[2]) for row in pending(client, key)], [(ids[0], 1)])
            client.call("XACK", key, "g", *ids)


@test
def blocked_reader_is_disconnected_when_its_node_stops(folder):
    server = Server(folder)
    client = Resp(server.port)
    create(client, "s")
    reader = block(client, "w", "s")
    server.stop()
    expect_equal(reader.file.read(), b"")


@test
def errors_are_those_of_redis(folder):
    commands = """
        XGROUP CREATE none g 0; XGROUP CREATE s h x; XGROUP CREATE s h; XGROUP DESTROY none g
        XGROUP CREATE s h 0 ENTRIESREAD -2; XGROUP CREATE s h 0 ENTRIESREAD x; XGROUP DESTROY s g x
        XGROUP SETID s h 0; XGROUP SETID none g 0; XGROUP CREATECONSUMER s h c
        XGROUP DELCONSUMER none g c; XGROUP DELCONSUMER s g nobody; XGROUP
        XREADGROUP GROUP h c STREAMS s >; XREADGROUP GROUP g c STREAMS s x
        XREADGROUP GROUP h c STREAMS s 0; XREADGROUP COUNT 1 BLOCK 1 STREAMS s >; XACK s g
        XPENDING s h; XPENDING none g - + 1; XPENDING s g - +; XPENDING s g - + x
        XPENDING s g IDLE 1 - +; XPENDING s g x + 1; XPENDING s g + - 1; XPENDING s g - + -1
        XCLAIM s h c 0 1-1; XCLAIM s g c x 1-1; XCLAIM s g c 0 1-1 x; XCLAIM s g c 0 JUSTID
        XAUTOCLAIM s h c 0 0; XAUTOCLAIM s g c x 0; XAUTOCLAIM s g c 0 x; XAUTOCLAIM s g c 0 0 x
        XAUTOCLAIM s g c 0 0 COUNT 0; XAUTOCLAIM s g c 0 0 COUNT; XAUTOCLAIM s g c -1 -
        XINFO GROUPS none; XINFO GROUPS; XINFO CONSUMERS s h; XINFO CONSUMERS s
        XINFO CONSUMERS none g; ZCOUNT none 0 1
    """
    with RedisServer() as redis:
        clients = [Resp(Server(folder).port), Resp(redis.port)]
        for client in clients:
            add(client, "s", 1)
            create(client, "s")
        for command in commands.strip().replace("\n", ";").split(";"):
            expect_equal(*[client.call(*command.split()) for client in clients], command)


@test
def unsupported_requests_are_refused_with_a_remedy(folder):
    server = Server(folder)
    client = Resp(server.port)
    create(client, "s")
    server.produce("/plain", "x")
    expect_error(client.call("XGROUP", "CREATE", "/plain", "g", 0, "MKSTREAM"), "WRONGTYPE")
    expect_error(client.call("XGROUP", "CREATE", "", "g", 0, "MKSTREAM"), "ERR")
    many_keys = ("GROUP", "g", "c", "BLOCK", 0, "STREAMS", *["s"] * 65, *[">"] * 65)
    for remedy, *command in (
        ("shorter names", "XGROUP", "CREATE", "s", "g" * 199, 0),
        ("use $", "XGROUP", "CREATE", "s", "h", 2**62),
        ("another key", "XGROUP", "CREATE", "/$weir/x", "g", 0, "MKSTREAM"),
        ("XGROUP has", "XGROUP", "HELP"),
        ("only JUSTID", "XCLAIM", "s", "g", "c", 0, "1-1", "FORCE"),
        ("several commands", "XCLAIM", "s", "g", "c", 0, *["1-1"] * 10001),
        ("use >", "XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", "$"),
        ("further connections", "XREADGROUP", *many_keys),
    ):
        reply = client.call(*command)
        expect(reply.startswith("ERR") and remedy in reply, remedy, reply)
    create(client, "s", "g" * 198)


@test
def group_is_a_subscription_that_skips_plain_events_and_survives_a_restart(folder):
    server = Server(folder)
    client = Resp(server.port)
    ids = add(client, "/s", 2)
    server.produce("/s", "plain")
    ids += add(client, "/s", 1)
    create(client, "/s")
    server.weir("subscriptions", "create", "native@%2Fs", "-n", "/s")
    expect_equal([row[b"name"] for row in info(client, "GROUPS", "/s")], [b"g"])
    expect_equal(client.call("XGROUP", "DESTROY", "/s", "native"), 0)
    expect_equal(read(client, "c", "/s"), ids)
    client.call("XACK", "/s", "g", ids[1])
    shown = json.loads(server.weir("subscriptions", "show", "g@%2Fs", "--output", "json").stdout)
    expect_equal(shown["in_flight"], 2)
    client = Resp(server.restart().port)
    expect_equal(read(client, "c", "/s", after="0"), [ids[0], ids[2]])


@test
def more_entries_than_a_request_holds_are_listed_and_acknowledged(folder):
    client = Resp(Server(folder).port)
    ids = add(client, "s", 10050)
    create(client, "s")
    expect_equal(read(client, "c", "s") + read(client, "c", "s"), ids)
    expect_equal(ids_of(pending(client, "s", "-", "+", 10040)), ids[:10040])
    expect_equal(client.call("XACK", "s", "g", *ids), len(ids))


@test
def large_entries_of_many_keys_come_in_several_replies(folder):
    client = Resp(Server(folder, memory=256).port)
    keys = [f"k{i}" for i in range(20)]
    for key in keys:
        create(client, key)
        add(client, key, 1, "v" * 1000000)
    command = ("XREADGROUP", "GROUP", "g", "c", "NOACK", "STREAMS", *keys, *[">"] * len(keys))
    first, second = client.call(*command), client.call(*command)
    expect_equal([key.decode() for key, _ in first + second], keys)
    expect_equal({client.call("XPENDING", key, "g")[0] for key in keys}, {0})


@test
def group_is_usable_at_every_node_at_once(folder):
    with Cluster(folder, 3) as cluster:
        cluster[1].produce("first", "x", options=("--expect", "any", "--key", "elects a leader"))
        clients = [Resp(node.port) for node in cluster.nodes.values()]
        for turn in range(6):
            a, b, c = (clients[(turn + i) % 3] for i in range(3))
            key = f"s{turn}"
            add(b, key, 1)
            create(a, key, start="$")
            expect_equal(read(c, "w", key), None)
            ids = add(a, key, 1)
            expect_equal(read(b, "w", key, "BLOCK", 0), ids)
            expect_equal(pending(c, key), [(ids[0], b"w", 1)])
            expect_equal(a.call("XACK", key, "g", *ids), 1)


@test
def groups_lose_nothing_and_keep_to_the_budget_that_others_have_used_up(folder):
    server = Server(folder)
    with Resp(server.port) as client, Resp(server.port) as deaf:
        add(client, "/large", 300, "x" * 100_000)
        ids = {key: add(client, key, 3, "x" * 300_000) for key in ("/a", "/b", "/c")}
        for key in ids:
            create(client, key)
        deaf.send("XRANGE", "/large", "-", "+")
        deaf.socket.recv(1)
        expect_error(client.call("ECHO", "x" * 300_000), "OOM ")
        for entry in ids["/a"]:
            expect_equal(read(client, "w", "/a", "NOACK"), [entry], "entries with NOACK")
        for key, entry in [(key, entry) for key in ("/b", "/c") for entry in ids[key]]:
            reply = client.call("XREADGROUP", "GROUP", "g", "w", "STREAMS", "/b", "/c", ">", ">")
            expect(not isinstance(reply, Error), "XREADGROUP has failed", reply)
            expect_equal([(k.decode(), ids_of(e)) for k, e in reply], [(key, [entry])])
        expect_error(client.call("XREADGROUP", "GROUP", "g", "w", "STREAMS", "/b", 0), "OOM ")
        expect_error(client.call("XCLAIM", "/b", "g", "w", 0, *ids["/b"]), "OOM ")
        expect_error(client.call("XAUTOCLAIM", "/b", "g", "w", 0, 0), "OOM ")
        expect_equal([row[0] for row in pending(client, "/b")], ids["/b"], "pending entries")


@test
def create_is_answered_by_a_thread_that_has_no_other_work(folder):
    """CREATE sends one request after another, and no timer wakes the further threads for them."""
    server = Server(folder, "--io-threads", "3")
    clients = [Resp(server.port) for _ in range(6)]
    for number, client in enumerate(clients):
        create(client, "s", f"g{number}")


@test
def create_and_setid_say_that_they_need_a_majority(folder):
    with Cluster(folder, 3) as cluster, Resp(cluster[1].port) as client:
        cluster[1].produce("s", "x", options=("--expect", "any", "--key", "elects a leader"))
        wait_until(lambda: len(cluster[1].cluster_status()["voters"]) == 3, "all nodes vote", 30)
        wait_until(lambda: client.call("XGROUP", "CREATE", "s", "g", 0) == "OK", "g is created")
        cluster[2].kill()
        cluster[3].kill()
        for verb, group, word in (("CREATE", "h", "created"), ("SETID", "g", "moved")):
            reply = client.call("XGROUP", verb, "s", group, "$")
            expect_error(reply, f"TRYAGAIN the group was not {word}")


if __name__ == "__main__":
    main()
