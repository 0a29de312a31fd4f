"""An index whose files are damaged at random, at a start and later: every answer stays right."""

import os
import random
import shutil

from harness.weir_test import Server, expect, expect_equal, wait_until

NAMES = 700
EVENTS = 300_000  # more than a window of the index: less would stay in memory


class IndexDamage:
    def __init__(self, folder, seed):
        self.random = random.Random(seed)
        self.server = Server(folder)
        self.index = os.path.join(self.server.data, "index")
        self.ids = {}  # of the events of each name, in order
        lines = [f"e{number}" for number in range(EVENTS // NAMES)]
        for name in range(NAMES):
            self.ids[name] = self.server.produce_lines(self.namespace(name), lines)
        self.follow()
        self.server.stop()

    @staticmethod
    def namespace(name):
        return f"/{name % 7}/n{name}"

    def follow(self):
        wait_until(lambda: self.server.status()["index_behind"] == 0, "the index to follow", 60)

    def files(self):
        names = sorted(os.listdir(self.index))
        paths = [os.path.join(self.index, name) for name in names if name != "LOCK"]
        return [path for path in paths if os.path.isfile(path)]

    def damage_file(self):
        """Does something to one file; returns what."""
        paths = [path for path in self.files() if os.path.getsize(path)]
        tables = [path for path in paths if path.endswith(".sst")]
        path = self.random.choice(tables if tables and self.random.random() < 0.7 else paths)
        size = os.path.getsize(path)
        kind = self.random.choice(("flip", "flip", "flip", "cut", "remove"))
        at = self.random.randrange(size)
        if kind == "flip" and self.random.random() < 0.3:
            at = max(0, size - 1 - self.random.randrange(2000))  # where the table is described
        if kind == "flip":
            with open(path, "r+b") as file:
                file.seek(at)
                byte = file.read(1)[0]
                file.seek(at)
                file.write(bytes([byte ^ 1 << self.random.randrange(8)]))
        elif kind == "cut":
            os.truncate(path, at)
        else:
            os.unlink(path)
        return f"{kind} {os.path.basename(path)} at {at} of {size}"

    def damage_place(self):
        """Puts something else in the place of the index; returns what."""
        kind = self.random.choice(("gone", "file", "foreign"))
        shutil.rmtree(self.index)
        shutil.rmtree(self.index + ".aside", ignore_errors=True)
        if kind == "file":
            with open(self.index, "w", encoding="utf-8") as file:
                file.write("no index")
        elif kind == "foreign":
            os.mkdir(self.index)
            with open(os.path.join(self.index, "letter.txt"), "w", encoding="utf-8") as file:
                file.write("of somebody")
        return kind

    def check(self, what):
        server = self.server
        for name in self.random.sample(range(NAMES), 4):
            ids = self.ids[name]
            pattern = self.namespace(name)
            events = server.events("-n", pattern)
            expect([event["id"] for event in events] == ids,
                   f"{what}: {len(events)} of {len(ids)} events in {pattern}")
            at = self.random.randrange(len(ids) - 30)
            rows = server.weir("consume", "-n", pattern, "-s", ids[at], "--output", "json")
            expect_equal([event["id"] for event in rows.json_lines()], ids[at + 1:], what)
            rows = server.weir("last", "-n", pattern, "20", "--output", "json").json_lines()
            expect_equal([event["id"] for event in rows], ids[-20:], what)
        rows = server.weir("namespaces", "/3/**", "--output", "json").json_lines()
        expect_equal({row["namespace"]: row["events"] for row in rows},
                     {self.namespace(n): len(self.ids[n]) for n in range(3, NAMES, 7)}, what)

    def one_round(self, number):
        """Damage at rest, or of the place, or under a running node. Returns what was done."""
        server = self.server
        what = self.damage_place() if number % 5 == 4 else self.damage_file()
        server.start()
        self.check(what)
        if number % 2:
            self.follow()
            more = self.damage_file()  # caches may hide it until the next start
            what += ", then " + more
            self.check(what)
        expect_equal(server.status()["alarms"], [], what)
        server.stop()
        return what
