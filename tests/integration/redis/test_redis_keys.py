#!/usr/bin/env python3
"""SCAN, DBSIZE and DEL among many keys and groups."""

import random
import uuid

from harness.resp_client import Error, Resp
from harness.weir_test import Server
from harness.weir_test import expect, expect_equal, main, slow_test, test, test_seed, wait_until


def add(client, keys):
    client.pipeline([("XADD", key, "*", "a", 1) for key in keys])


def create_groups(client, keys, group="g"):
    replies = client.pipeline([("XGROUP", "CREATE", key, group, "$", "MKSTREAM") for key in keys])
    expect_equal(set(replies), {"OK"}, "replies to XGROUP CREATE")


def scan_steps(client, *options, cursor=0):
    for _ in range(1000):
        cursor, keys = client.call("SCAN", cursor, *options)
        yield keys
        if cursor == b"0":
            return
    expect(False, "the scan does not end")


def scan(client, *options, cursor=0):
    return [key for keys in scan_steps(client, *options, cursor=cursor) for key in keys]


@test
def scan_goes_in_steps_and_returns_each_key_once(folder):
    server = Server(folder)
    keys = [b"k/%04d" % i for i in range(3500)]
    only_groups = [b"a", b"k/3099%", b"k/3200@x", b"z"]
    with Resp(server.port) as client, Resp(server.port) as other:
        add(client, keys)
        create_groups(client, [*only_groups, b"k/2999", b"k/3000"])
        create_groups(client, only_groups, "second")
        cursor, listed = client.call("SCAN", 0)
        expect_equal(listed, [b"a", *keys[:3000]], "the first step")
        expect(0 < int(cursor) < 2**53, "JavaScript cannot hold the cursor", cursor)
        client.call("DEL", b"k/2999")
        steps = list(scan_steps(other, "COUNT", 150, cursor=cursor))
        expect_equal([len(step) for step in steps], [151, 151, 150, 51], "keys of later steps")
        expect_equal(listed + sum(steps, []), sorted(keys + only_groups))
        expect_equal(len(scan(client, cursor=cursor)), 503, "keys after a cursor that was used")

        expect_equal(list(scan_steps(client, "MATCH", "k/34?0")), [keys[3400::10]], "a prefix")
        expect_equal(client.call("KEYS", "k/3099*"), [b"k/3099", b"k/3099%"])
        expect_equal(client.call("KEYS", "k/3499"), [b"k/3499"])
        expect_equal(scan(client, "MATCH", "*/3?11"), keys[3011::100])


@test
def count_limits_the_keys_that_have_only_a_group(folder):
    server = Server(folder)
    first = [b"a%04d" % i for i in range(3000)]
    keys = [b"k%03d" % i for i in range(250)]
    with Resp(server.port) as client:
        add(client, [*first, b"k099", b"k100", b"k150+", b"z"])
        create_groups(client, keys)
        create_groups(client, keys[98:102], "second")
        steps = list(scan_steps(client, "COUNT", 100))
        expect_equal([len(step) for step in steps], [3000, 100, 101, 51], "keys of the steps")
        expect_equal(sum(steps, []), sorted([*first, *keys, b"k150+", b"z"]))
        expect_equal(client.call("KEYS", "k???"), keys)


@slow_test
def a_node_that_does_not_know_the_cursor_returns_the_rest(folder):
    server = Server(folder)
    keys = [b"%04d" % i for i in range(3500)]
    with Resp(server.port) as client:
        add(client, keys)
        cursor, _ = client.call("SCAN", 0)
    server.restart()
    with Resp(server.port) as client:
        expect_equal(client.call("SCAN", cursor), [b"0", keys[3000:]])
        client.call("DEL", keys.pop(2999))
        expect_equal(client.call("SCAN", cursor), [b"0", keys], "after its key was deleted")


@slow_test
def a_key_has_more_groups_than_a_page(folder):
    server = Server(folder)
    with Resp(server.port) as client:
        create_groups(client, ["a", "c"])
        client.pipeline([("XGROUP", "CREATE", "b", i, "$", "MKSTREAM") for i in range(1100)])
        expect_equal(client.call("KEYS", "*"), [b"a", b"b", b"c"])
        expect_equal(client.pipeline([("DEL", "b"), ("KEYS", "*")]), [1, [b"a", b"c"]])


@test
def pipelined_dels_share_requests_and_fail_alone(folder):
    server = Server(folder)
    server.produce("/plain", "x")
    keys = [f"/open/{i}" for i in range(600)]
    with Resp(server.port) as client:
        add(client, [*keys, "/a", "/b", "/c", "/closed", "/open/x", "/open/y"])
        create_groups(client, ["/group", "/b"])
        expect_equal(client.pipeline([("DEL", key) for key in keys]), [1] * 600)
        removals = server.events("-n", "/$weir/removals")
        times = {event["timestamp"] for event in removals}
        expect(0 < len(times) < 100, "each DEL had its own commit", len(times))

        def outcomes(*commands):
            replies = client.pipeline([command.split(" ") for command in commands])
            return [reply.split()[0] if isinstance(reply, Error) else reply for reply in replies]

        expect_equal(
            outcomes("DEL /a /a", "UNLINK /a /b /group", "DEL /c /plain", "DEL /b", "DEL", "DEL "),
            [1, 2, "WRONGTYPE", 0, "ERR", "ERR"],
        )
        expect_equal(outcomes("DEL /none", "DEL /$x", "DEL /c"), [0, "ERR", 1])
        rights = ("--consume", "**", "--trim", "/open/**")
        token = server.weir("access", "add", "shop", *rights).stdout.strip()
        server.weir("access", "on")
        client.call("AUTH", token)
        expect_equal(outcomes("DEL /open/x", "DEL /closed", "DEL /open/y"), [1, "NOPERM", 1])
        expect_equal(client.call("KEYS", "*"), [b"/closed"])


@slow_test
def dbsize_follows_every_kind_of_change(folder):
    server = Server(folder)
    choose = random.Random(test_seed(1)).choice
    keys = [f"/k{i % 3}/{i}" for i in range(12)]
    server.produce("/plain", "x")
    with Resp(server.port) as client:
        add(client, [f"old{i}" for i in range(600)])

        def delete_newest(key):
            for entry in client.call("XREVRANGE", key, "+", "-", "COUNT", 1):
                client.call("XDEL", key, entry[0])

        changes = [
            lambda key: add(client, [key]),
            lambda key: add(client, [key, key, choose(keys)]),
            lambda key: client.call("XADD", key, "MAXLEN", 1, "*", "a", 1),
            lambda key: client.call("XTRIM", key, "MAXLEN", 0),
            lambda key: client.call("DEL", key),
            lambda key: client.call("XGROUP", "CREATE", key, choose("gh"), "$", "MKSTREAM"),
            lambda key: client.call("XGROUP", "DESTROY", key, choose("gh")),
            lambda key: server.weir("rm", "--namespace", key, "--yes", status=None),
            delete_newest,
        ]
        for step in range(200):
            for _ in range(choose((1, 1, 3))):
                choose(changes)(choose(keys))
            existing = 600 + client.call("EXISTS", *keys)
            expect_equal(client.call("DBSIZE"), existing, f"DBSIZE after step {step}")
        expect_equal(len(client.call("KEYS", "*")), existing, "KEYS")
        server.produce("/brief/1", "x", options=("--expect", "any", "--ttl", "2s"))
        server.produce("/aged/1", "x", options=("--expect", "any"))
        expect(client.call("DBSIZE") > existing, "new keys do not count")
        wait_until(lambda: client.call("DBSIZE") == existing + 1, "the time to live", 60)
        server.weir("retention", "set", "/aged/**", "--age", "1s", "--yes")
        wait_until(lambda: client.call("DBSIZE") == existing, "the policy", 60)
    server.restart()
    with Resp(server.port) as client:
        expect_equal(client.call("DBSIZE"), existing, "DBSIZE after a restart")


@test
def eventflow_counts_follow_appends_and_trims(folder):
    server = Server(folder)
    streams = [f"/eventflow/{uuid.UUID(int=0xABC + i)}" for i in range(3)]
    with Resp(server.port) as client:

        def counts():
            return client.pipeline([("DBSIZE",), ("STREAMCOUNT",), ("EVENTCOUNT",)])

        add(client, [*streams, streams[0], "/eventflow/other"])
        expect_equal(counts(), [4, 3, 4])
        add(client, [streams[1]] * 5)
        client.call("DEL", streams[2])
        expect_equal(counts(), [3, 2, 8])
        client.call("XTRIM", streams[1], "MAXLEN", 2)
        expect_equal(counts(), [3, 2, 4])


if __name__ == "__main__":
    main()
