"""Draws random Redis commands for test_redis_compared.py."""

KEYS = (b"/orders", b"jobs:{1}", b"/a*")
GROUPS = (b"mail", b"a group@/")
CONSUMERS = (b"w1", b"w2", b"worker 3")
NAMES = (b"data", b"sku", b"sku", b"", b'"\\', "é".encode(), b"base64", b"content-type")
VALUES = (b"42", b"", b"\0\r\n\xff", b'{"base64":"QQ=="}', "€\t\0\x7f".encode(), b"x" * 40)
MALFORMED_WORDS = (b"junk", b"-1", b"1-x", b"1.5", b"99999999999999999999")


class Commands:
    """`ids` has the ids that each key has given out; the caller adds to it."""

    def __init__(self, random):
        self.random = random
        self.ids = {key: [] for key in KEYS}

    def one_of(self, *choices):
        return self.random.choice(choices)

    def maybe(self, *words, chance=0.4):
        return list(words) if self.random.random() < chance else []

    def some_keys(self):
        return self.random.sample(KEYS, self.one_of(1, 1, 2, 3))

    def entry_id(self, key):
        """Mostly a recent id of the key; sometimes an id beside it, or only its time."""
        ids = self.ids[key][-self.one_of(3, 8, 30) :] or [b"1-1"]
        time, number = map(int, ids[int(self.random.random() * len(ids))].split(b"-"))
        if self.random.random() < 0.8:
            return b"%d-%d" % (time, number)
        others = ((time, 0), (time, number + 1), (time - 1, number), (time + 1, number))
        return self.one_of(b"%d" % time, *(b"%d-%d" % other for other in others))

    def entry_ids(self, key):
        return [self.entry_id(key) for _ in range(self.one_of(1, 1, 2, 5))]

    def bound(self, key, extreme):
        return self.one_of(extreme, extreme, self.entry_id(key), b"(" + self.entry_id(key))

    def count(self):
        return self.maybe("COUNT", self.one_of(0, 1, 1, 2, 3, 5, 100))

    def threshold(self, key):
        by_length = ["MAXLEN", *self.maybe("="), self.one_of(0, 2, 5, 10, 20, 50)]
        return self.one_of(by_length, ["MINID", *self.maybe("="), self.entry_id(key)])

    # --- one command each ----------------------------------------------------------------------

    def xadd(self, key):
        options = self.maybe("NOMKSTREAM", chance=0.1)
        options += self.maybe(*self.threshold(key), chance=0.08)
        pairs = [(self.one_of(*NAMES), self.one_of(*VALUES)) for _ in range(self.one_of(1, 1, 3))]
        return ["XADD", key, *options, "*", *(word for pair in pairs for word in pair)]

    def xtrim(self, key):
        return ["XTRIM", key, *self.threshold(key)]

    def xdel(self, key):
        return ["XDEL", key, *self.entry_ids(key)]

    def delete(self, _):
        return [self.one_of("DEL", "UNLINK"), *self.some_keys()]

    def xrange(self, key):
        first, last = self.bound(key, b"-"), self.bound(key, b"+")
        words = self.one_of(["XRANGE", key, first, last], ["XREVRANGE", key, last, first])
        return words + self.count()

    def streams(self, newest):
        keys = self.some_keys()
        ids = [self.one_of(*newest, "0", self.entry_id(key)) for key in keys]
        return [*self.count(), *self.maybe("BLOCK", 1, chance=0.2), "STREAMS", *keys, *ids]

    def xread(self, _):
        return ["XREAD", *self.streams(["$"])]

    def inspect(self, key):
        pattern = self.one_of("/*", "*s*", "/a\\*", "?[a-c]*", "[^/]*{1}")
        return self.one_of(
            ["XLEN", key],
            ["XINFO", "STREAM", key],
            ["TYPE", key],
            ["EXISTS", key, *self.some_keys()],
            ["SCAN", 0, "COUNT", 100, *self.maybe("MATCH", pattern)],
            ["KEYS", pattern],
            ["DBSIZE"],
        )

    def connection(self, _):
        value = self.one_of(*VALUES)
        return self.one_of(
            ["PING", *self.maybe(value)],
            ["ECHO", value],
            ["SELECT", 0],
            ["CLIENT", "SETNAME", self.one_of(*CONSUMERS)],
            ["CLIENT", "GETNAME"],
            [self.one_of("EXEC", "DISCARD")],
        )

    def group_start(self, key):
        return self.one_of("$", "0", "0", self.one_of(*self.ids[key][-10:], "0"))

    def xgroup_create(self, key):
        group = self.one_of(*GROUPS)
        return ["XGROUP", "CREATE", key, group, self.group_start(key), *self.maybe("MKSTREAM")]

    def xgroup_change(self, key):
        group, consumer = self.one_of(*GROUPS), self.one_of(*CONSUMERS)
        return self.one_of(
            ["XGROUP", "SETID", key, group, self.group_start(key)],
            ["XGROUP", "DESTROY", key, group],
            ["XGROUP", "CREATECONSUMER", key, group, consumer],
            ["XGROUP", "DELCONSUMER", key, group, consumer],
        )

    def xreadgroup(self, _):
        member = [self.one_of(*GROUPS), self.one_of(*CONSUMERS)]
        options = self.maybe("NOACK", chance=0.1)
        return ["XREADGROUP", "GROUP", *member, *options, *self.streams(">>>>")]

    def xack(self, key):
        return ["XACK", key, self.one_of(*GROUPS), *self.entry_ids(key)]

    def xpending(self, key):
        listing = self.maybe("IDLE", self.one_of(0, 3_600_000), chance=0.2)
        listing += [self.bound(key, b"-"), self.bound(key, b"+"), self.one_of(0, 1, 3, 100)]
        listing += self.maybe(self.one_of(*CONSUMERS))
        return ["XPENDING", key, self.one_of(*GROUPS), *self.maybe(*listing, chance=0.7)]

    def claim(self, key):
        head = [key, self.one_of(*GROUPS), self.one_of(*CONSUMERS), self.one_of(0, 0, 0, 3_600_000)]
        by_list = ["XCLAIM", *head, *self.entry_ids(key)]
        by_scan = ["XAUTOCLAIM", *head, self.bound(key, b"0"), *self.count()]
        return self.one_of(by_list, by_scan) + self.maybe("JUSTID")

    def xinfo_group(self, key):
        consumers = ["XINFO", "CONSUMERS", key, self.one_of(*GROUPS)]
        return self.one_of(["XINFO", "GROUPS", key], consumers)

    # --- mixtures ------------------------------------------------------------------------------

    def draw(self, weights):
        [kind] = self.random.choices(list(weights), list(weights.values()))
        words = getattr(self, kind)(self.one_of(*KEYS))
        return [word if isinstance(word, bytes) else str(word).encode() for word in words]

    def batch(self, weights):
        """Leaves NOMKSTREAM out, which weir refuses in a transaction."""
        commands = [self.draw(weights) for _ in range(self.random.randint(1, 8))]
        return [[word for word in words if word != b"NOMKSTREAM"] for words in commands]

    def malformed(self, words):
        """Drops, replaces or adds a word, but leaves the command's name and its key."""
        kept = min(len(words), 3 if words[0] in (b"XGROUP", b"XINFO") else 2)
        at = self.random.randint(kept, len(words))
        word = self.one_of(*MALFORMED_WORDS)
        before, after = words[:at], words[at + 1 :]
        return self.one_of(before, before + after, before + [word] + after, words + [word])


WRITES = {"xadd": 6, "xtrim": 1}
READS = {"xrange": 2, "xread": 2, "xdel": 1}  # a transaction cannot mix these with WRITES
STREAMS = {"xadd": 40, "xtrim": 2, "xdel": 6, "delete": 0.4, "xrange": 15, "xread": 10,
           "inspect": 12, "connection": 2}  # fmt: skip
WITH_GROUPS = {**STREAMS, "xgroup_create": 8, "xgroup_change": 3, "xreadgroup": 30, "xack": 10,
               "xpending": 12, "claim": 12, "xinfo_group": 8}  # fmt: skip
