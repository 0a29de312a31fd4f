#!/usr/bin/env python3
"""Random sequences of commands get the same replies from weir and from Redis.

weir gets each command first. Redis then gets the same, but an XADD names the id that weir chose.
So both have the same ids, and ids that lie between entries mean the same to both. Errors are
compared by their prefix. Each exception below is listed under "Differences from Redis" in
docs/redis.md.
"""

import random

from redis_commands import KEYS, READS, STREAMS, WITH_GROUPS, WRITES, Commands
from harness.redis_server import RedisServer
from harness.resp_client import Error, Resp
from harness.weir_test import REDUCED, Failure, Server, expect, main, test, test_seed

STEPS = 300 if REDUCED else 1200
STORAGE_FIELDS = (b"radix-tree-keys", b"radix-tree-nodes")


class Exact(Resp):
    """Tells the kinds of null apart, and keeps only the prefix of an error."""

    def read(self):
        kind = self.file.peek(1)[:1].decode()
        reply = super().read()
        if isinstance(reply, Error):
            self.last_error = reply
            return "-" + reply.split()[0]
        return "null " + kind if reply is None else reply


def is_error(reply):
    return isinstance(reply, str) and reply.startswith("-")


def pairs(reply):
    """Reads a map of RESP3, or its flat form in RESP2."""
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2]))


def masked(reply, names):
    fields = [(name, "hidden" if name in names else v) for name, v in pairs(reply).items()]
    return type(reply), fields


def id_value(text):
    time, _, number = text.partition(b"-")
    return int(time), int(number or 0)


class Pair:
    """Sends each command to both servers, and keeps Redis in step where weir differs."""

    def __init__(self, weir, redis, commands):
        self.weir, self.redis, self.commands = weir, redis, commands
        self.history = []
        self.deleted = dict.fromkeys(KEYS, b"0-0")  # the highest id that XDEL has taken

    def run(self, words, is_malformed=False):
        if words[0] == b"XACK":
            words = self.without_undelivered(words)
        found = self.weir.call(*words)
        expected = self.redis.call(*self.with_id(words, found))
        if is_malformed and found == "-ERR" and self.is_tolerated(words, expected):
            return
        self.compare(words, found, expected)
        if words[:2] == [b"XINFO", b"GROUPS"] and not is_error(found):
            self.check_lags(words[2], found)
        if words[:2] == [b"XGROUP", b"SETID"] and found == "OK":
            self.drop_pending(*words[2:4], lambda _: True)
        if words[0] in (b"XADD", b"XTRIM", b"XDEL", b"XGROUP"):
            self.follow_weir(key for key in KEYS if key in words)

    def run_pipelined(self, commands, is_transaction):
        def send(server, batch):
            if not is_transaction:
                return server.pipeline(batch)
            *queued, results = server.pipeline([["MULTI"], *batch, ["EXEC"]])
            expect(queued == ["OK"] + ["QUEUED"] * len(batch), "not queued", batch, queued)
            return results

        self.history.append("MULTI" if is_transaction else "a pipeline")
        found = send(self.weir, commands)
        expect(len(found) == len(commands), "replies are missing", commands, found)
        expected = send(self.redis, list(map(self.with_id, commands, found)))
        for replies in zip(commands, found, expected):
            self.compare(*replies)
        self.history.append("the end of the batch")
        self.follow_weir(KEYS)

    def trim_approximately(self, key, length):
        """With `~`, each server may keep more entries in its own way."""
        before = self.redis.call("XLEN", key)
        removed = self.weir.call("XTRIM", key, "MAXLEN", "~", length)
        self.history.append(f"XTRIM {key} MAXLEN ~ {length} -> {removed}")
        expect(removed <= max(before - length, 0), "too much was trimmed", *self.history[-25:])
        self.redis.call("XTRIM", key, "MAXLEN", before - removed)
        self.follow_weir([key])

    def with_id(self, words, reply):
        if words[0] != b"XADD" or not isinstance(reply, bytes):
            return words
        self.commands.ids[words[1]].append(reply)
        at = words.index(b"*")
        return [*words[:at], reply, *words[at + 1 :]]

    def compare(self, words, found, expected):
        self.history.append(f"{b' '.join(words)!r:.200} -> {found!r:.400}")
        if self.comparable(words, found) != self.comparable(words, expected):
            errors = [s.last_error for s, r in ((self.weir, found), (self.redis, expected))
                      if is_error(r)]  # fmt: skip
            lines = [*self.history[-25:], f"weir:  {found!r:.1500}", f"Redis: {expected!r:.1500}"]
            raise Failure("\n".join(["the replies to the last command differ", *lines, *errors]))

    def comparable(self, words, reply):
        """Hides times, and the numbers that describe how Redis stores a stream."""
        if words[:2] == [b"XGROUP", b"CREATECONSUMER"] and reply in (0, 1):
            return "done"  # consumers without entries come and go at other moments
        if words[0].endswith(b"RANGE") and words[-2:] == [b"COUNT", b"0"] and not is_error(reply):
            return reply in ([], "null *", "null _")
        if not isinstance(reply, (list, dict)):
            return reply
        if words[0] == b"KEYS":
            return sorted(reply)
        if words[0] == b"SCAN":
            return reply[0], sorted(reply[1])
        if words[0] == b"XPENDING" and len(words) > 3:
            return [(id, consumer, type(idle), count) for id, consumer, idle, count in reply]
        if words[:2] == [b"XINFO", b"CONSUMERS"]:
            return [masked(c, [b"idle"]) for c in reply if pairs(c)[b"pending"]]
        if words[:2] == [b"XINFO", b"GROUPS"]:
            return [self.comparable_group(words[2], group) for group in reply]
        if words[:2] == [b"XINFO", b"STREAM"]:
            return masked(reply, STORAGE_FIELDS)
        return reply

    # --- where weir differs --------------------------------------------------------------------

    def comparable_group(self, key, group):
        hidden = [b"consumers", b"entries-read", b"lag"]
        last = self.groups(key)[pairs(group)[b"name"]][b"last-delivered-id"]
        if not self.redis.call("XRANGE", key, last, last):
            hidden.append(b"last-delivered-id")
        return masked(group, hidden)

    def check_lags(self, key, reply):
        """Redis 7.0 counts trimmed entries as lag, so this counts the undelivered entries."""
        for group in map(pairs, reply):
            last = self.groups(key)[group[b"name"]][b"last-delivered-id"]
            lag = len(self.redis.call("XRANGE", key, b"(" + last, "+"))
            is_unknown = str(group[b"lag"]).startswith("null")
            expect(is_unknown or group[b"lag"] == lag, f"the lag is {lag}", *self.history[-25:])

    def groups(self, key):
        reply = self.redis.call("XINFO", "GROUPS", key)
        return {} if is_error(reply) else {pairs(g)[b"name"]: pairs(g) for g in reply}

    def is_tolerated(self, words, reply):
        """Redis may look for the key before it checks the syntax, and ignores surplus words."""
        if words[0] == b"XDEL":
            return not self.redis.call("EXISTS", words[1])
        if words[0] == b"XACK" and len(words) > 2:
            return words[2] not in self.groups(words[1])
        return reply == "-NOGROUP" or (words[0] == b"XPENDING" and len(words) > 7)

    def without_undelivered(self, words):
        """XACK also finishes entries that nobody has received."""
        group = self.groups(words[1]).get(words[2]) if len(words) > 2 else None
        if not group:
            return words
        last = id_value(group[b"last-delivered-id"])
        undelivered = [id for id in self.commands.ids[words[1]] if id_value(id) > last]
        return [b"0-1" if word in undelivered else word for word in words]

    def drop_pending(self, key, group, is_dropped):
        for id, *_ in self.redis.call("XPENDING", key, group, "-", "+", 10_000):
            if is_dropped(id):
                self.redis.call("XACK", key, group, id)

    def follow_weir(self, keys):
        """Deleted entries are not pending, and a key without entries and groups does not exist."""
        for key in keys:
            groups = self.groups(key)
            remaining = {id for id, _ in self.redis.call("XRANGE", key, "-", "+")}
            for group in groups:
                self.drop_pending(key, group, lambda id: id not in remaining)
            self.keep_counters(key)
            if not groups and not remaining:
                self.redis.call("DEL", key)

    def keep_counters(self, key):
        """Numbers continue after a key was deleted, and so do the counters of XINFO STREAM."""
        info, ids = self.redis.call("XINFO", "STREAM", key), self.commands.ids[key]
        if is_error(info) or not ids:
            return
        deleted = max(self.deleted[key], pairs(info)[b"max-deleted-entry-id"], key=id_value)
        self.deleted[key] = deleted
        self.redis.call("XSETID", key, ids[-1], "ENTRIESADDED", len(ids), "MAXDELETEDID", deleted)


def compare_sequence(folder, usual_seed, protocol, weights):
    seed = test_seed(usual_seed)
    print(f"# seed {seed}")
    draw = random.Random(seed)
    commands = Commands(draw)
    server = Server(folder)
    with RedisServer() as other, Exact(server.port) as weir, Exact(other.port) as redis:
        for connection in (weir, redis):
            connection.call("HELLO", protocol)
        pair = Pair(weir, redis, commands)
        for _ in range(STEPS):
            kind = draw.random()
            if kind < 0.02:
                pair.run_pipelined(commands.batch({**WRITES, **READS}), is_transaction=False)
            elif kind < 0.04:
                pair.run_pipelined(commands.batch(commands.one_of(WRITES, READS)), True)
            elif kind < 0.05:
                pair.trim_approximately(commands.one_of(*KEYS), commands.one_of(0, 1, 10))
            elif kind < 0.13:
                pair.run(commands.malformed(commands.draw(weights)), is_malformed=True)
            else:
                pair.run(commands.draw(weights))


@test
def streams_in_resp2(folder):
    compare_sequence(folder, 1, 2, STREAMS)


@test
def groups_in_resp2(folder):
    compare_sequence(folder, 2, 2, WITH_GROUPS)


@test
def groups_in_resp3(folder):
    compare_sequence(folder, 3, 3, WITH_GROUPS)


if __name__ == "__main__":
    main()
