#!/usr/bin/env python3
"""The commands of MeiliES."""

import os
import subprocess

from harness.resp_client import Error, Resp, Simple
from harness.weir_test import Process, Server, expect, expect_equal, main, test, wait_until

INVALID = "invalid request message; "


def publish(client, stream, *data):
    replies = client.pipeline([("publish", stream, "named", item) for item in data])
    expect_equal(replies, ["OK"] * len(data), "replies")


def subscribe(server, *ranges):
    client = Resp(server.port)
    client.send("subscribe", *ranges)
    names = sorted(text.split(":")[0] for text in ranges)
    replies = sorted(client.read() for _ in ranges)
    expect_equal(replies, [["subscribed", name] for name in names], "replies")
    return client


def numbers(client, count):
    return [client.read()[2] for _ in range(count)]


def expect_no_more(client):
    """A second subscription replays its event later than the first would deliver a due one."""
    publish(client, "fence", "x")
    expect_equal(client.call("subscribe", "fence:0:1"), ["subscribed", "fence"], "next message")
    expect_equal(client.read()[1], "fence", "next event's stream")


def expect_error(reply, text):
    expect(isinstance(reply, Error) and text in reply, f"not an error with {text}", repr(reply))


@test
def redis_cli_publishes_and_subscribes(folder):
    server = Server(folder)
    cli = ["redis-cli", "-h", "127.0.0.1", "-p", str(server.port)]
    for command in ("publish", "PUBLISH"):
        words = [*cli, command, "my-stream", "greeted", "Hello World!"]
        expect_equal(subprocess.check_output(words, timeout=30), b"OK\n", "output")
    tail = Process([*cli, "subscribe", "my-stream:1"])
    tail.stdout.wait_line("Hello World!")
    expected = ["subscribed", "my-stream", "event", "my-stream", "1", "greeted", "Hello World!"]
    expect_equal(tail.stdout.lines()[-7:], expected, "output")
    first = server.events("-n", "my-stream")[0]
    expect_equal((first["number"], first["attributes"]), (1, {"type": "greeted"}), "weir's event")


@test
def subscribers_without_a_start_see_only_later_events(folder):
    server = Server(folder)
    writer = Resp(server.port)
    publish(writer, "s", "old")
    readers = [subscribe(server, "s"), subscribe(server, "s", "t")]
    publish(writer, "s", b"a\r\n\0\xff", b"")
    for reader in readers:
        message = reader.read()
        expect_equal(message, ["event", "s", 1, "named", b"a\r\n\0\xff"], "message")
        expect_equal([type(part) for part in message], [Simple, Simple, int, Simple, bytes])
        expect_equal(reader.read(), ["event", "s", 2, "named", b""], "message")
    publish(writer, "t", "other")
    expect_equal(readers[1].read(), ["event", "t", 0, "named", b"other"], "message")


@test
def ranges_include_their_start_and_exclude_their_end(folder):
    server = Server(folder)
    writer = Resp(server.port)
    publish(writer, "s", *range(4))
    wanted = {
        "s:0": range(7),
        "s:2": range(2, 7),
        "s:5": range(5, 7),
        "s:0:2": range(2),
        "s:3:5": range(3, 5),
        "s:18446744073709551614": [],
    }
    readers = {text: subscribe(server, text) for text in wanted}
    publish(writer, "s", *range(4, 7))
    for text, reader in readers.items():
        expect_equal(numbers(reader, len(wanted[text])), list(wanted[text]), text)
        expect_no_more(reader)


@test
def a_long_replay_meets_new_events_without_a_gap(folder):
    server = Server(folder)
    writer = Resp(server.port)
    publish(writer, "s", *["x" * 4000] * 3000)  # three times a subscription's first credit
    reader = subscribe(server, "s:0")
    seen = []
    for _ in range(35):
        publish(writer, "s", *["y"] * 10)
        seen += numbers(reader, 90)
    expect_equal(seen + numbers(reader, 200), list(range(3350)), "numbers")
    expect_no_more(reader)


@test
def numbers_and_names_are_listed(folder):
    server = Server(folder)
    client = Resp(server.port)
    expect_equal(client.call("stream-names"), ["stream-names"])
    expect_equal(client.call("last-event-number", "s"), ["last-event-number", "s", None])
    publish(client, "s", 1, 2, 3)
    expect_equal(client.call("last-event-number", "s"), ["last-event-number", "s", 2])
    names = [f"n{i:04}" for i in range(1100)]  # more than a page of the index
    client.pipeline([("publish", name, "named", "") for name in names])
    server.produce("plain", "x")
    server.produce("a:b", "x", options=("--expect", "any"))
    expect_equal(client.call("stream-names"), ["stream-names", *names, "s"])


@test
def all_includes_later_streams(folder):
    server = Server(folder)
    writer = Resp(server.port)
    publish(writer, "a", 0, 1, 2)
    everything, fresh = subscribe(server, "$all:0"), subscribe(server, "$all")
    second = Resp(server.port)
    expect_equal(second.call("subscribe", "a:0", "$all:1:2"), ["subscribed", "$all"])
    server.produce("plain", "x")
    for name in ("a:b", "b"):
        server.produce(name, "untyped", options=("--expect", "any"))
    publish(writer, "b", 1)
    old = [["event", "a", i, "named", b"%d" % i] for i in range(3)]
    new = [["event", "b", 0, "event", b"untyped"], ["event", "b", 1, "named", b"1"]]
    expect_equal([everything.read() for _ in range(5)], old + new, "$all:0")
    expect_equal([fresh.read() for _ in range(2)], new, "$all")
    expect_equal([second.read() for _ in range(2)], [old[1], new[1]], "$all:1:2")


@test
def a_range_ends_in_time_after_a_removal(folder):
    server = Server(folder)
    publish(Resp(server.port), "s", *range(5))
    server.weir("rm", server.events("-n", "s")[1]["id"], "--yes")
    reader = subscribe(server, "s:0:3")
    expect_equal(numbers(reader, 2), [0, 2], "numbers")
    expect_no_more(reader)


@test
def a_subscriber_resumes_after_a_restart(folder):
    server = Server(folder)
    publish(Resp(server.port), "s", 0, 1)
    reader = subscribe(server, "s:0")
    expect_equal(numbers(reader, 2), [0, 1], "numbers")
    server.restart()
    expect_equal(reader.file.read(), b"", "the rest of the old connection")
    publish(Resp(server.port), "s", 2)
    expect_equal(subscribe(server, "s:2").read(), ["event", "s", 2, "named", b"2"])


@test
def subscriptions_need_no_threads_and_end_with_their_client(folder):
    server = Server(folder)
    writer = Resp(server.port)
    publish(writer, "s", 0)
    before, threads = server.status()["subscriptions"], f"/proc/{server.process.pid}/task"
    threads_before = len(os.listdir(threads))
    reader = subscribe(server, *[f"s{i}" for i in range(1023)])
    expect(len(os.listdir(threads)) < threads_before + 10, "more threads")
    expect_error(reader.call("subscribe", "a", "b"), "at most 1024 subscriptions")
    expect_equal(reader.call("subscribe", "s:0:1"), ["subscribed", "s"])
    expect_equal(numbers(reader, 1), [0], "numbers")
    wait_until(lambda: server.status()["subscriptions"] == before + 1023, "the range has ended")
    expect_equal(reader.call("subscribe", "last"), ["subscribed", "last"])
    reader.close()
    wait_until(lambda: server.status()["subscriptions"] == before, "the subscriptions are freed")


@test
def bad_requests_get_a_sentence_and_keep_the_connection(folder):
    server = Server(folder)
    server.produce("plain", "x")
    client = Resp(server.port)
    malformed = ("s:", "s:-1", "s::0", "s:0:", "s:0:1:2", "s:x", "s:18446744073709551616")
    for words, text in [
        (("publish", "", "n", "d"), INVALID + "stream name is empty"),
        (("publish", "a:b", "n", "d"), INVALID + "stream name contains a colon (:)"),
        (("publish", "s", "", "d"), INVALID + "Event name is empty"),
        (("publish", "s", "a\r\nb", "d"), "one line of UTF-8"),
        (("publish", "s", b"\xff", "d"), "one line of UTF-8"),
        (("publish", "s", "n", "x" * (2**20 + 1)), "maximum"),
        (("publish", "/$weir/x", "n", "d"), "system"),
        (("publish", "plain", "n", "d"), "plain"),
        (("publish", "channel", "message"), "no pub/sub"),
        (("last-event-number", "a:b"), "colon"),
        (("subscribe", "s", ":0"), "stream name is empty"),
        (("subscribe", "s", "a\nb"), "control character"),
        (("subscribe", "s:2:2"), "The end bound must be greater than the start bound"),
        *[(("subscribe", text), "stream is not properly formatted") for text in malformed],
    ]:
        expect_error(client.call(*words), text)
    publish(client, "s", "x")
    expect_no_more(client)


@test
def redis_libraries_cannot_subscribe(folder):
    server = Server(folder)
    client = Resp(server.port)
    client.call("HELLO", 2)
    expect_error(client.call("SUBSCRIBE", "channel"), "no pub/sub")
    client = Resp(server.port)
    expect_error(client.pipeline([("MULTI",), ("SUBSCRIBE", "s"), ("EXEC",)])[2][0], "transaction")


@test
def a_token_limits_the_streams(folder):
    server = Server(folder)
    publish(Resp(server.port), "/secret", "x")
    granted = ("--produce", "/shop/**", "--consume", "/shop/**")
    token = server.weir("access", "add", "shop", *granted).stdout.strip()
    server.weir("access", "on")
    client = Resp(server.port)
    expect_equal(client.call("AUTH", token), "OK")
    publish(client, "/shop/a", "y")
    for words in (("publish", "/x", "n", "d"), ("subscribe", "/x"), ("last-event-number", "/x")):
        expect_error(client.call(*words), "NOPERM")
    expect_equal(client.call("stream-names"), ["stream-names", "/shop/a"])
    expect_equal(client.call("subscribe", "$all:0"), ["subscribed", "$all"])
    expect_equal(client.read(), ["event", "/shop/a", 0, "named", b"y"])
    server.weir("access", "remove", "shop")
    expect_error(client.read(), "NOPERM")


if __name__ == "__main__":
    main()
