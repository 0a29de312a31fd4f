#!/usr/bin/env python3
"""Every command of the Redis protocol needs the right that its row in the table names."""

import json
import os
import re

from harness.resp_client import Error, Resp
from harness.weir_test import ROOT, Server
from harness.weir_test import expect, expect_equal, main, test, wait_until

KEY = "/eventflow/637b754e-e0c2-4b6e-9a1c-0f1e2d3c4b5a"  # a stream for all three dialects
STREAM = {"stream": KEY.rsplit("/", 1)[1]}
ADD = json.dumps({**STREAM, "version": 1, "events": [{"type": "a", "data": "b"}]}).replace(" ", "")
RIGHTS = ("produce", "consume", "trim")

# The arguments of each command that has some. Semicolons separate several examples.
EXAMPLES = {
    "xadd": "KEY * a b; KEY NOMKSTREAM * a b",
    "xdel": "KEY ID",
    "xtrim": "KEY MAXLEN 0; KEY MINID 9999999999999",
    "del unlink xlen exists type ttl pttl last-event-number subscribe": "KEY",
    "xread": "STREAMS KEY 0; BLOCK 1 STREAMS KEY $",
    "xrange": "KEY - +",
    "xrevrange": "KEY + -",
    "xinfo": "STREAM KEY; GROUPS KEY; CONSUMERS KEY g",
    "xgroup": "CREATE KEY h 0; CREATE KEY h $ MKSTREAM; SETID KEY g 0; DESTROY KEY g;"
    "CREATECONSUMER KEY g d; DELCONSUMER KEY g c",
    "xreadgroup": "GROUP g c STREAMS KEY >; GROUP g c STREAMS KEY 0",
    "xack": "KEY g ID",
    "xpending": "KEY g; KEY g - + 9",
    "xclaim": "KEY g d 0 ID",
    "xautoclaim": "KEY g d 0 0",
    "zcount": "KEY 0 1",
    "scan": "0",
    "keys": "*",
    "publish": "KEY name data",
    "add a": ADD,
    "get g": json.dumps(STREAM).replace(" ", ""),
    "getall ga": "{}",
    "auth echo select": "0",
    "client": "ID",
    "config": "GET a",
}


def table():
    """Returns the words and the right of each example of a served command."""
    with open(os.path.join(ROOT, "server/frontend/resp/commands.c"), encoding="utf-8") as file:
        text = file.read()
    rows = re.findall(r'\{"([a-z-]+)", (-?\d+), RESP_RIGHT_(\w+),', text)
    expect_equal(len(rows), text.count("&RESP_"), "the number of rows")
    examples = {name: text for names, text in EXAMPLES.items() for name in names.split()}
    for name, arity, right in rows:
        expect(name in examples or abs(int(arity)) == 1, f"add {name} to EXAMPLES")
        for example in examples.get(name, "").split(";"):
            yield [name, *example.split()], right.lower()


class Shop:
    """A node with access on. Its stream has one entry, which is pending in a group."""

    def __init__(self, folder):
        self.server = Server(folder)
        self.tokens_count = 0
        self.owner = self.connect(self.token(RIGHTS))
        self.server.weir("access", "on")
        self.id = self.fill()

    def token(self, rights, names="/eventflow/**"):
        self.tokens_count += 1
        granted = [word for right in rights for word in (f"--{right}", names)]
        return self.server.weir("access", "add", f"t{self.tokens_count}", *granted).stdout.strip()

    def connect(self, token):
        client = Resp(self.server.port)
        if token is not None:
            expect_equal(client.call("AUTH", token), "OK", "AUTH")
        return client

    def fill(self):
        self.owner.call("DEL", KEY)
        entry = self.owner.call("XADD", KEY, "*", "data", "secret")
        expect_equal(self.owner.call("XGROUP", "CREATE", KEY, "g", 0), "OK", "XGROUP")
        self.owner.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", KEY, ">")
        return entry

    def state(self):
        reads = (["XRANGE", KEY, "-", "+"], ["XINFO", "GROUPS", KEY], ["XPENDING", KEY, "g"])
        return self.owner.pipeline(reads)

    def ask(self, token, words):
        with self.connect(token) as client:
            return client.call(*[{"KEY": KEY, "ID": self.id}.get(word, word) for word in words])


def prefix_of(reply):
    return reply.split()[0] if isinstance(reply, Error) else None


@test
def commands_need_a_token(folder):
    shop = Shop(folder)
    before = shop.state()
    served = {words[0] for words, _ in table() if prefix_of(shop.ask(None, words)) != "NOAUTH"}
    expect_equal(served, {"auth", "quit", "reset"}, "commands")  # HELLO needs its option AUTH
    expect_equal(shop.state(), before, "the stream")


@test
def a_token_without_the_right_learns_and_changes_nothing(folder):
    shop = Shop(folder)
    elsewhere = shop.token(RIGHTS, "/other/**")
    lacking = {right: shop.token(set(RIGHTS) - {right}) for right in RIGHTS}
    commands = [(words, right) for words, right in table() if right in RIGHTS]
    before = shop.state()
    replies = [
        (words, token, shop.ask(token, words))
        for words, right in commands
        for token in (elsewhere, lacking[right])
        if token == elsewhere or words[0] != "last-event-number"  # a producer may know the version
    ]
    for option in (["MAXLEN", "0"], ["MINID", "~", "9999999999999"]):
        reply = shop.ask(lacking["trim"], ["XADD", "KEY", *option, "*", "a", "b"])
        expect_equal(prefix_of(reply), "NOPERM", f"the answer to XADD {option[0]}")
    expect_equal(prefix_of(shop.ask(lacking["consume"], ["DEL", "KEY"])), "NOPERM", "DEL")
    with shop.connect(lacking["trim"]) as client:
        writes = [["XADD", KEY, "*", "a", "b"], ["XTRIM", KEY, "MAXLEN", 0]]
        reply = client.pipeline([["MULTI"], *writes, ["EXEC"]])[3]
        expect_equal(prefix_of(reply), "NOPERM", "the answer to EXEC")
    expect_equal(shop.state(), before, "the stream")
    # A command without a key may answer, but with nothing that depends on the stream.
    shop.owner.call("DEL", KEY)
    for words, token, reply in replies:
        if prefix_of(reply) != "NOPERM":
            expect("KEY" not in words and "{" not in words[-1][:-2], "not refused", words, reply)
            expect_equal(shop.ask(token, words), reply, f"the answer to {words}")


@test
def the_right_is_enough(folder):
    shop = Shop(folder)
    tokens = {right: shop.token([right]) for right in RIGHTS}
    deleter = shop.token(["trim", "consume"])
    commands = [(words, right) for words, right in table() if right in RIGHTS]
    for words, right in sorted(commands, key=lambda command: command[0][0] != "add"):
        if words[0] == "a":
            continue  # it would need the next version
        reply = shop.ask(deleter if words[0] in ("del", "unlink") else tokens[right], words)
        expect_equal(prefix_of(reply), None, f"the error of {words} ({reply})")
        shop.id = shop.fill()


@test
def weirs_own_namespaces_are_out_of_reach(folder):
    shop = Shop(folder)
    token = shop.token(RIGHTS, "**")
    for words, right in table():
        if "KEY" in words and right in ("produce", "trim"):
            reply = shop.ask(token, ["/$weir/access" if word == "KEY" else word for word in words])
            expect(isinstance(reply, Error), "not refused", words, reply)
    for words in (["XRANGE", "/$weir/access", "-", "+"], ["XLEN", "/$weir/access"]):
        expect_equal(prefix_of(shop.ask(token, words)), "NOPERM", f"the answer to {words}")


@test
def blocked_readers_end_when_their_token_is_removed(folder):
    shop = Shop(folder)
    token = shop.token(["consume"])
    with shop.connect(token) as reader, shop.connect(token) as worker:
        reader.send("XREAD", "BLOCK", 0, "STREAMS", KEY, "$")
        worker.send("XREADGROUP", "GROUP", "g", "d", "BLOCK", 0, "STREAMS", KEY, ">")
        wait_until(lambda: shop.server.status()["subscriptions"] > 0, "a blocked reader")
        shop.server.weir("access", "remove", f"t{shop.tokens_count}")
        shop.owner.call("XADD", KEY, "*", "data", "secret")
        for client in (reader, worker):
            expect_equal(prefix_of(client.read()), "NOAUTH", "the answer to the blocked read")
    expect_equal(shop.owner.call("XPENDING", KEY, "g")[0], 1, "pending entries")


@test
def a_loop_of_blocking_reads_has_the_rights_of_its_present_token(folder):
    shop = Shop(folder)
    other, token = shop.token(["consume"], "/other"), shop.token(["consume"])
    read = ("XREAD", "BLOCK", 1, "STREAMS", KEY, shop.id)
    with shop.connect(token) as reader:
        for words, prefix in ((["AUTH", other], "NOPERM"), (["RESET"], "NOAUTH")):
            expect_equal(reader.call(*read), None)
            reader.call(*words)
            expect_equal(prefix_of(reader.call(*read)), prefix, f"the answer after {words[0]}")
            reader.call("HELLO", 2, "AUTH", "default", token)


if __name__ == "__main__":
    main()
