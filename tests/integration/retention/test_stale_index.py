#!/usr/bin/env python3
"""Requests are judged alike, whether the index still has the rows of removed events or not."""

import os
import shutil

from harness.http_requests import ask
from harness.resp_client import Error, Resp
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

CONFLICT = 10


def before_and_after_a_rebuild(check):
    """Runs `check(server, rebuild)` twice. In the second run, `rebuild` deletes the index."""

    def run(folder):
        for name in ("stale", "rebuilt"):
            os.mkdir(os.path.join(folder, name))
            server = Server(os.path.join(folder, name))
            server.produce_lines("/ballast", ["x"] * 5000)  # or the node would rebuild by itself

            def rebuild():
                server.weir("rm", "-n", "/swept", "--now", "--yes")
                if name == "rebuilt":
                    server.stop()
                    shutil.rmtree(os.path.join(server.data, "index"))
                    server.start()

            server.produce("/swept", "x")
            print(f"# {name}")
            check(server, rebuild)
            server.stop()

    run.__name__ = check.__name__
    return test(run)


def remove(server, *arguments):
    server.weir("rm", *arguments, "--yes")


def append(server, name, query=""):
    """Stores a numbered event without a key, whose stub would stay for ten minutes."""
    return ask(server, "POST", f"/events{name}?expect=any{query}", "x", status=201).json()["id"]


def wait_until_gone(server, pattern):
    wait_until(lambda: not server.events("-n", pattern), "the events expire", 20)


@before_and_after_a_rebuild
def a_namespace_without_its_plain_events_is_like_a_new_one(server, rebuild):
    ways = ("rm", "id", "ttl", "policy", "keyed")
    names = [f"/{way}/{use}" for way in ways for use in ("produce", "redis")]
    for name in names:
        options = {"ttl": ("--ttl", "1ms"), "keyed": ("--key", "k")}.get(name.split("/")[1], ())
        server.produce(name, "x", options=options)
    for use in ("produce", "redis"):
        remove(server, "-n", f"/rm/{use}")
        remove(server, "-n", f"/keyed/{use}")
        remove(server, server.events("-n", f"/id/{use}")[0]["id"])
    remove(server, server.produce("/kept", "gone", "stays")[0])
    server.weir("retention", "set", "/policy/*", "--age", "1s", "--yes")
    wait_until_gone(server, "/ttl/*")
    wait_until_gone(server, "/policy/*")
    server.weir("retention", "delete", "/policy/*")
    rebuild()
    with Resp(server.port) as redis:
        for way in ways:
            server.produce(f"/{way}/produce", "1", options=("--expect", "none"))
            key = f"/{way}/redis"
            asked = [("XLEN", key), ("XRANGE", key, "-", "+"), ("DEL", key), ("TYPE", key)]
            asked += [("XTRIM", key, "MAXLEN", 0), ("XADD", key, "NOMKSTREAM", "*", "data", "x")]
            expect_equal(redis.pipeline(asked), [0, [], 0, "none", 0, None], key)
            expect(redis.call("XADD", key, "*", "data", "x").endswith(b"-1"), "not added", key)
        expect(redis.call("XLEN", "/kept").startswith("WRONGTYPE"), "a plain event is overlooked")
    server.weir("produce", "-n", "/kept", "-d", "x", "--expect", "any", status=1)


@before_and_after_a_rebuild
def a_key_of_redis_exists_while_an_entry_remains(server, rebuild):
    append(server, "/some")
    for name in ("/ttl", "/ttl", "/some"):
        append(server, name, "&ttl=1ms")
    append(server, "/mixed")
    remove(server, "-n", "/mixed")
    second = append(server, "/mixed")
    with Resp(server.port) as redis:
        expect_equal(redis.call("XDEL", "/mixed", redis.call("XADD", "/mixed", "*", "a", "b")), 1)
    remove(server, second)
    wait_until_gone(server, "/ttl")
    wait_until(lambda: len(server.events("-n", "/some")) == 1, "the event expires")
    rebuild()
    with Resp(server.port) as redis:
        expect_equal(redis.call("KEYS", "*"), [b"/some"])
        expect_equal(redis.call("EXISTS", "/some"), 1)
        for key in ("/ttl", "/mixed"):
            asked = [("EXISTS", key), ("TYPE", key), ("XLEN", key)]
            expect_equal(redis.pipeline(asked), [0, "none", 0], key)
            for words in (("XINFO", "STREAM", key), ("XGROUP", "CREATE", key, "g", "0")):
                expect(isinstance(redis.call(*words), Error), "accepted", words)


@before_and_after_a_rebuild
def versions_keys_and_parents_outlive_their_events(server, rebuild):
    keyed = ("produce", "-n", "/n", "-d", "1", "--expect", "none", "--key", "k")
    first = server.weir(*keyed).lines
    parent = server.produce("/n", "2", options=("--expect", "1"))[0].split()[0]
    blob = server.weir("blob", "put", "-", stdin="content").lines[0]
    for name in ("/n", f"/blobs/{blob}"):
        remove(server, "-n", name)
    rebuild()
    expect_equal(server.weir(*keyed).lines, first, "the answer to a repeated key")
    server.weir("produce", "-n", "/n", "-d", "x", "--expect", "none", status=CONFLICT)
    server.produce("/n", "3", options=("--expect", "2", "-P", parent))
    for number, status in ((1, 410), (2, 410), (3, 200)):
        ask(server, "GET", f"/events/n?from-number={number}&backwards&limit=1", status=status)
    read = server.weir("consume", "-n", "/n", "--from-number", "1", "--output", "raw")
    expect_equal(read.lines, ["3"])
    server.weir("blob", "get", blob, status=5)
    server.weir("blob", "put", "-", stdin="content")
    expect_equal(server.weir("blob", "get", blob).stdout, "content")


main()
