#!/usr/bin/env python3
"""SCAN, DBSIZE and DEL among many keys and groups."""

from resp_client import Error, Resp
from weir_test import Server
from weir_test import expect, expect_equal, main, slow_test, test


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


if __name__ == "__main__":
    main()
