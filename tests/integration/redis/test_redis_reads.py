#!/usr/bin/env python3
"""Redis clients read streams and list keys. Redis gets weir's ids, so replies compare exactly."""

import random

from harness.cluster import Cluster
from harness.redis_server import RedisServer
from harness.resp_client import Error, Resp, encode
from harness.weir_test import Server
from harness.weir_test import expect, expect_equal, main, test, test_seed, wait_until

HIGHEST = 2**64 - 1
MIB = 1024 * 1024


class Pair:
    """A weir and a Redis with the same entries."""

    def __init__(self, folder):
        self.server = Server(folder)
        self.weir = Resp(self.server.port)
        self.redis = Resp(RedisServer().port)

    def add(self, key, count=1):
        fields = [["n", i, "key", key] for i in range(count)]
        ids = self.weir.pipeline([["XADD", key, "*", *words] for words in fields])
        self.redis.pipeline([["XADD", key, id_, *words] for id_, words in zip(ids, fields)])
        return [id_.decode() for id_ in ids]

    def both(self, *words):
        return self.weir.call(*words), self.redis.call(*words)

    def same(self, *words):
        expect_equal(*self.both(*words), f"the reply to {words}")

    def same_lines(self, text):
        for line in text.strip().replace("\n", "|").split("|"):
            self.same(*line.split())


def refused(reply, prefix, word=""):
    expect(isinstance(reply, Error), "not an error", reply)
    expect(reply.startswith(prefix) and word in reply, "another error", reply)


def numbers(entries):
    return [int(id_.split(b"-")[1]) for id_, _ in entries]


def wait_for_subscriptions(server, count):
    wait_until(lambda: server.status()["subscriptions"] == count, f"{count} subscriptions")


def block(server, *words, keys=1):
    """Returns a connection whose XREAD waits."""
    wait_for_subscriptions(server, 0)
    reader = Resp(server.port)
    reader.send("XREAD", "BLOCK", 0, *words)
    wait_for_subscriptions(server, keys)
    return reader


# --- Ranges ------------------------------------------------------------------------------------

ARGUMENTS = f"""
    XLEN s | XLEN none | XLEN | XLEN s s | XRANGE s - + | XREVRANGE s + - | XRANGE none - +
    XRANGE s + - | XRANGE s - - | XRANGE s + + | XREVRANGE s - + | XRANGE s - | XRANGE s 0 0
    XRANGE s (- + | XRANGE s - (+ | XRANGE s ( + | XRANGE s x + | XRANGE s 1- + | XRANGE s -1 +
    XRANGE s 1-* + | XRANGE s 1-2-3 + | XRANGE s 001-02 + | XRANGE s - (0-0 | XRANGE s (0-0 +
    XRANGE s ({HIGHEST}-{HIGHEST} + | XRANGE s ({HIGHEST} + | XRANGE s 0 {HIGHEST + 1}
    XRANGE s - + COUNT | XRANGE s - + COUNT x | XRANGE s - + COUNT 0 | XRANGE none - + COUNT 0
    XRANGE s - + COUNT -1 | XRANGE s - + count 1 COUNT 2 | XRANGE s - + LIMIT 1
    XREAD STREAMS s 0 | XREAD STREAMS none s s 0 0 $ | XREAD STREAMS none 0 | XREAD STREAMS s $
    XREAD COUNT 0 STREAMS s 0 | XREAD COUNT -1 STREAMS s 0 | XREAD COUNT x STREAMS s 0
    XREAD STREAMS s | XREAD STREAMS s t 0 | XREAD COUNT 1 STREAMS | XREAD COUNT 1 s 0
    XREAD STREAMS s > | XREAD STREAMS s - | XREAD STREAMS s (0
    XREAD STREAMS s {HIGHEST}-{HIGHEST} | XREAD NOACK STREAMS s 0 | XREAD GROUP g c STREAMS s 0
    XREAD BLOCK x STREAMS s 0 | XREAD BLOCK -1 STREAMS s 0 | XREAD BLOCK 0 STREAMS none s $ 0
    XREAD BLOCK 1 STREAMS s 0 | XREAD BLOCK 1 STREAMS s $ | XREAD BLOCK {2**62} STREAMS s 0
    MULTI | XREAD BLOCK 0 STREAMS s $ | XLEN s | XREVRANGE s + - COUNT 1 | EXEC
"""


@test
def arguments_and_errors_are_those_of_redis(folder):
    pair = Pair(folder)
    pair.add("s", 3)
    for protocol in (2, 3):
        pair.both("HELLO", protocol)
        pair.same_lines(ARGUMENTS)


def id_near(chance, ids):
    time, number = map(int, chance.choice(ids).split("-"))
    time += chance.choice((0, 0, 0, -1, 1))
    number = chance.choice((number, number, number - 1, number + 1, 0, HIGHEST, None))
    return str(time) if number is None else f"{time}-{number}"


@test
def ranges_over_holes_are_those_of_redis(folder):
    chance = random.Random(test_seed(31))
    pair = Pair(folder)
    ids = []
    for _ in range(25):
        ids += pair.add("s", chance.choice((1, 2, 5, 70)))
        pair.add("other", chance.choice((2, 2, 300)))  # a sparse page is read through the index
        if chance.random() < 0.3:
            pair.server.produce("s", "plain")
        at = chance.randrange(len(ids))
        pair.same("XDEL", "s", *ids[at : at + chance.choice((1, 3, 40))])
        if chance.random() < 0.15:
            pair.same("XTRIM", "s", "MINID", chance.choice(ids))
        pair.same("XLEN", "s")
        for _ in range(20):
            start = chance.choice(("-", id_near(chance, ids), "(" + id_near(chance, ids)))
            end = chance.choice(("+", id_near(chance, ids), "(" + id_near(chance, ids)))
            count = chance.choice(([], ["COUNT", 1], ["COUNT", chance.randrange(1, 50)]))
            pair.same("XRANGE", "s", start, end, *count)
            pair.same("XREVRANGE", "s", end, start, *count)
            pair.same("XREAD", *count, "STREAMS", "other", "s", ids[-1], id_near(chance, ids))


@test
def a_stream_that_is_trimmed_to_one_entry_never_looks_empty(folder):
    server = Server(folder)
    writer, reader = Resp(server.port), Resp(server.port)
    add = ("XADD", "s", "MAXLEN", 1, "*", "a", 1)
    reads = [["XREVRANGE", "s", "+", "-", "COUNT", 1], ["XRANGE", "s", "-", "+"]] * 5
    writer.call(*add)
    for _ in range(100):
        writer.send(*add)
        expect(all(reader.pipeline(reads)), "an empty reply")
        writer.read()


@test
def a_range_spans_many_pages(folder):
    server = Server(folder)
    lines = "".join(f"{i:0100}\n" for i in range(30000))
    server.weir("produce", "-n", "/s", "--expect", "any", "--lines", "-", stdin=lines)
    with Resp(server.port) as client:
        expect_equal(numbers(client.call("XRANGE", "/s", "-", "+")), list(range(1, 30001)))
        backwards = client.call("XREVRANGE", "/s", "+", "-", "COUNT", 2500)
        expect_equal(numbers(backwards), list(range(30000, 27500, -1)))


@test
def large_replies_are_shorter_or_refused(folder):
    server = Server(folder, memory=1024)
    with Resp(server.port) as client:
        for _ in range(66):
            client.call("XADD", "s", "*", "data", b"x" * MIB)
        client.call("XADD", "small", "*", "a", 1)
        refused(client.call("XRANGE", "s", "-", "+"), "ERR", "COUNT")
        backwards = client.call("XREVRANGE", "s", "+", "-", "COUNT", 20)
        expect_equal(numbers(backwards), list(range(66, 46, -1)))
        (_, large), (_, small) = client.call("XREAD", "STREAMS", "s", "small", 0, 0)
        expect_equal((numbers(large), numbers(small)), (list(range(1, 9)), [1]))


@test
def events_of_other_clients_are_data_and_attributes(folder):
    server = Server(folder)
    parent = server.produce("/plain", "plain")[0]
    numbered = ("--expect", "any")
    fields = ("--attr", "content-type=application/vnd.weir.fields+json")
    server.produce("/s", "text", options=(*numbered, "--attr", "type=paid", "--key", "k"))
    server.produce("/s", "plain")
    server.produce("/s", '{"a":"1"}', "[]", options=(*numbered, *fields))
    server.produce("/s", "child", options=(*numbered, "--parent", parent, "--ttl", "1h"))
    with Resp(server.port) as client:
        entries = client.call("XRANGE", "/s", "-", "+")
        expect_equal(numbers(entries), [1, 2, 3, 4])
        expect_equal(entries[0][1], [b"data", b"text", b"type", b"paid"])
        expect_equal(entries[1][1], [b"a", b"1"])
        expect_equal(entries[2][1][:3], [b"data", b"[]", b"content-type"])
        expect_equal(entries[3][1][:3] + entries[3][1][4:], [b"data", b"child", b"parent"])
        expect_equal(server.weir("get", entries[3][1][3].decode()).stdout.count("/plain"), 1)
        for line in ("XLEN _", "XRANGE _ - +", "XREAD STREAMS _ 0", "XREAD BLOCK 0 STREAMS _ $"):
            refused(client.call(*line.replace("_", "/plain").split()), "WRONGTYPE", "weir consume")
        refused(client.call("XREAD", "BLOCK", 0, "STREAMS", b"\xff", "$"), "ERR", "UTF-8")


# --- Blocking ----------------------------------------------------------------------------------


@test
def a_blocked_reader_wakes_only_for_a_wanted_entry(folder):
    server = Server(folder)
    writer = Resp(server.port)
    old = writer.call("XADD", "/s*", "*", "a", "old")
    reader = block(server, "COUNT", 2, "STREAMS", "/none", "/s*", 0, "$", keys=2)
    reader.send("PING")
    server.produce("/s*", "plain")
    writer.call("XADD", "/s1", "*", "a", "another key")
    writer.call("XDEL", "/s*", old)
    server.produce("/s*", "1", "2", "3", options=("--expect", "any"))
    [(key, entries)] = reader.read()
    expect_equal((key, numbers(entries), reader.read()), (b"/s*", [2, 3], "PONG"))
    wait_for_subscriptions(server, 0)

    reader = block(server, "STREAMS", "/s*", entries[-1][0].split(b"-")[0] + b"-4")
    reader.close()
    wait_for_subscriptions(server, 0)
    keys = [f"k{i}" for i in range(513)]
    refused(writer.call("XREAD", "BLOCK", 0, "STREAMS", *keys, *[0] * 513), "ERR", "512")


@test
def plus_reads_the_last_entry_or_waits_for_the_first(folder):
    pair = Pair(folder)
    ids, others = pair.add("s", 4), pair.add("t", 2)
    pair.same("XDEL", "s", ids[3])
    expected = pair.redis.call("XREAD", "STREAMS", "s", "none", "t", ids[1], 0, 0)
    for options in ((), ("COUNT", 5), ("BLOCK", 0)):
        reply = pair.weir.call("XREAD", *options, "STREAMS", "s", "none", "t", "+", "+", 0)
        expect_equal(reply, expected, f"the reply with {options}")
    pair.weir.call("XDEL", "t", *others)
    expect_equal(pair.weir.call("XREAD", "STREAMS", "t", "none", "+", "+"), None)
    reader = block(pair.server, "STREAMS", "t", "+")
    [added] = pair.add("t")
    expect_equal(reader.read()[0][1][0][0].decode(), added, "the entry that ends the wait")
    refused(pair.weir.call(*"XREADGROUP GROUP g c STREAMS s +".split()), "ERR The + ID")


@test
def keys_have_no_time_to_live(folder):
    pair = Pair(folder)
    pair.add("s")
    pair.same_lines("TTL s | PTTL s | TTL none | PTTL none | TTL | PTTL s s")
    pair.same_lines("XGROUP CREATE empty g $ MKSTREAM | TTL empty | DEL s | TTL s")


@test
def a_reader_of_a_future_id_skips_earlier_entries(folder):
    server = Server(folder, memory=256)
    writer = Resp(server.port)
    time = int(writer.call("XADD", "s", "*", "a", 1).split(b"-")[0]) + 700
    reader = block(server, "COUNT", 1, "STREAMS", "s", f"{time}-{HIGHEST}")
    ids = [writer.call("XADD", "s", "*", "data", b"x" * MIB) for _ in range(6)]  # over the credit

    def is_past():
        ids.append(writer.call("XADD", "s", "*", "a", 1))
        return int(ids[-1].split(b"-")[0]) > time

    wait_until(is_past, "a later id")
    first = next(id_ for id_ in ids if int(id_.split(b"-")[0]) > time)
    expect_equal(reader.read()[0][1][0][0], first, "the id")


@test
def readers_that_race_with_a_writer_miss_nothing(folder):
    server = Server(folder)
    writer = Resp(server.port)
    readers = [Resp(server.port) for _ in range(4)]
    readers[0].call("HELLO", 3)
    last = b"0"
    for turn in range(300):
        # The reader's PONG shows that its XREAD has begun, so "$" is before the new entry.
        readers[0].socket.sendall(encode("PING") + encode("XREAD", "BLOCK", 0, "STREAMS", "s", "$"))
        readers[0].read()
        writer.send("XADD", "s", "*", "turn", turn)
        for reader in readers[1:]:
            reader.send("XREAD", "BLOCK", 0, "STREAMS", "a", "b", "s", 0, 0, last)
        last = writer.read()
        entries = [[last, [b"turn", b"%d" % turn]]]
        expect_equal(readers[0].read(), {b"s": entries})
        for reader in readers[1:]:
            expect_equal(reader.read(), [[b"s", entries]])


@test
def a_loop_of_blocking_reads_gets_the_replies_of_redis(folder):
    chance = random.Random(test_seed(90))
    pair = Pair(folder)
    readers = Resp(pair.server.port), Resp(pair.redis.socket.getpeername()[1])
    ids = {key: ["0", *pair.add(key)] for key in "st"}
    between = ("RESET", "HELLO 3", "SELECT 0", "MULTI|XREAD BLOCK 0 STREAMS s $|EXEC", "DEL t")
    for _ in range(200):
        key = chance.choice("st")
        if chance.random() < 0.3:
            ids[key] += pair.add(key, chance.choice((1, 3)))
        if chance.random() < 0.2:
            pair.same(*chance.choice((("XDEL", key, ids[key][-1]), ("XTRIM", key, "MAXLEN", 1))))
        for line in chance.choice(between).split("|") if chance.random() < 0.2 else ():
            for reader in readers:
                reader.call(*line.split())
        keys = chance.choice(("s", "st", "ts"))
        starts = [chance.choice((ids[k][-1], ids[k][-1], ids[k][-2], "$")) for k in keys]
        words = ("COUNT", chance.choice((1, 9)), "STREAMS", *keys, *starts)
        expected = readers[1].call("XREAD", *words)
        readers[0].call("PING")  # its I/O thread now knows the writer's entries
        if expected is None and chance.random() < 0.3:
            expect_equal(readers[0].call("XREAD", "BLOCK", 1, *words), None, f"reply to {words}")
            continue
        for reader in readers:  # the PONG shows that the XREAD has begun
            reader.socket.sendall(encode("PING") + encode("XREAD", "BLOCK", 0, *words))
            reader.read()
        if expected is None:
            ids[keys[-1]] += pair.add(keys[-1])
        expect_equal(readers[0].read(), readers[1].read(), f"the reply to {words}")


@test
def a_loop_notices_that_its_empty_key_has_got_plain_events(folder):
    server = Server(folder)
    with Resp(server.port) as reader:
        for start in ("$", 0):
            expect_equal(reader.call("XREAD", "BLOCK", 1, "STREAMS", "/s", start), None)
        server.produce("/s", "plain")
        refused(reader.call("XREAD", "BLOCK", 0, "STREAMS", "/s", "$"), "WRONGTYPE")


@test
def a_reader_waits_on_another_node_until_that_stops(folder):
    with Cluster(folder, 3) as cluster:
        first, second = cluster[1], cluster[2]
        reader = block(second, "STREAMS", "s", "$")
        id_ = Resp(first.port).call("XADD", "s", "*", "a", 1)
        expect_equal(reader.read(), [[b"s", [[id_, [b"a", b"1"]]]]])
        reader = block(second, "STREAMS", "s", id_)
        second.stop()
        expect_equal(reader.file.read(), b"", "the last bytes")


# --- Keys --------------------------------------------------------------------------------------

KEYS = """
    EXISTS s | EXISTS s none s emptied grouped /plain | EXISTS | TYPE s | TYPE none | TYPE emptied
    TYPE grouped | TYPE /plain | TYPE s s | DBSIZE | DBSIZE x | KEYS s | KEYS nothing* | KEYS /a/?
    KEYS /a* | KEYS [f-h]roupe[^x] | KEYS | SCAN x | SCAN 0 COUNT | SCAN 0 COUNT 0 | SCAN 0 COUNT x
    SCAN 0 FOO 1 | SCAN 0 TYPE string COUNT 100 | SCAN 0 MATCH s TYPE stream COUNT 100
    XINFO | XINFO FOO | XINFO STREAM | XINFO STREAM none | XINFO STREAM emptied | XINFO STREAM s x
"""


def stream_info(reply):
    return [(name, value) for name, value in reply.items() if not name.startswith(b"radix")]


@test
def keys_are_those_of_redis(folder):
    pair = Pair(folder)
    pair.server.produce("/plain", "plain")
    ids = pair.add("s", 5)
    pair.add("/a/b")
    pair.add("emptied", 2)
    pair.server.produce("emptied", "plain")
    pair.same("DEL", "emptied")
    pair.same("XTRIM", "s", "MAXLEN", 4)
    pair.same("XDEL", "s", ids[1], ids[4])
    for key, group in (("grouped", "g"), ("grouped", "h"), ("s", "g")):
        pair.same("XGROUP", "CREATE", key, group, "$", "MKSTREAM")
    for protocol in (2, 3):
        pair.both("HELLO", protocol)
        pair.same_lines(KEYS)
    for key in ("", b"\xff", "x" * 2000):
        pair.same("EXISTS", key)
    expect_equal(sorted(pair.weir.call("KEYS", "*")), [b"/a/b", b"grouped", b"s"])
    for key in ("s", "grouped", "/a/b"):
        expect_equal(*map(stream_info, pair.both("XINFO", "STREAM", key)), f"XINFO of {key}")
    refused(pair.weir.call("XINFO", "STREAM", "s", "FULL"), "ERR", "does not support")
    expect_equal(len(pair.weir.call("XINFO", "HELP")), 3, "lines of help")


@test
def scan_lists_every_key_that_the_token_may_read(folder):
    server = Server(folder)
    keys = [b"/open/%d" % i for i in range(2500)]
    with Resp(server.port) as client:
        client.pipeline([["XADD", key, "*", "a", 1] for key in [*keys, "/closed"]])
        client.call("XGROUP", "CREATE", "/closed/group", "g", "$", "MKSTREAM")
        expect_equal(client.call("DBSIZE"), 2502)
        rights = ("--consume", "/open/**", "--produce", "/closed")
        token = server.weir("access", "add", "shop", *rights).stdout.strip()
        server.weir("access", "on")
        client.call("AUTH", token)
        cursor, listed = client.call("SCAN", 0, "COUNT", 10)
        expect_equal((cursor, sorted(listed)), (b"0", sorted(keys)))
        for line in ("XLEN _", "XRANGE _ + +", "XREAD STREAMS _ $", "EXISTS _", "XINFO STREAM _"):
            refused(client.call(*line.replace("_", "/closed").split()), "NOPERM")


if __name__ == "__main__":
    main()
