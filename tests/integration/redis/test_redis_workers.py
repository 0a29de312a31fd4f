#!/usr/bin/env python3
"""The command sequences of common worker frameworks, on Redis, on weir, and while weir's nodes die.

Each loop is a generator that yields the entries of a round before it acknowledges them.
"""

import json
import threading
import time

from harness.cluster import Cluster
from harness.redis_server import on_both
from harness.resp_client import Error, Resp
from harness.weir_test import Failure, deadline_in, expect, expect_equal, main, test, wait_until

BUSY = "BUSYGROUP Consumer Group name already exists"
GROUP = "workers"


class Connection(Resp):
    """Raises ConnectionError where a worker would try again, and fails at any other error."""

    def read(self):
        try:
            reply = super().read()
        except EOFError as error:
            raise ConnectionError() from error
        if isinstance(reply, Error) and reply.startswith(("TRYAGAIN", "UNKNOWN")):
            raise ConnectionError(reply)
        expect(not isinstance(reply, Error) or reply == BUSY, "a command has failed", reply)
        return reply

    def join(self, key, start="0"):
        self.call("XGROUP", "CREATE", key, GROUP, start, "MKSTREAM")

    def entries(self, name, key, after, *options):
        reply = self.call("XREADGROUP", "GROUP", GROUP, name, *options, "STREAMS", key, after)
        return reply[0][1] if reply else []


def symfony(redis, name, key):
    """Symfony Messenger takes its own history first, claims one entry at a time, and deletes."""
    redis.join(key)
    expect_equal(len(redis.call("XINFO", "GROUPS", key)), 1)
    history = "0"
    while True:
        expect_equal(redis.call("ZCOUNT", key + "__queue", 0, int(time.time() * 1000)), 0)
        oldest = [] if history else redis.call("XPENDING", key, GROUP, "-", "+", 1)
        if oldest and oldest[0][1] != name.encode():
            redis.call("XCLAIM", key, GROUP, name, 0, oldest[0][0], "JUSTID")
            history = "0"
        entries = redis.entries(name, key, history or ">", "COUNT", 1, "BLOCK", 1)
        history = entries[0][0] if history and entries else None
        yield entries
        for entry_id, _ in entries:
            redis.call("XACK", key, GROUP, entry_id)
            redis.call("XDEL", key, entry_id)


def watermill(redis, name, key):
    """Watermill claims from the pending list, and deletes consumers that have no entries."""
    redis.join(key)
    while True:
        entries = []
        for row in redis.call("XPENDING", key, GROUP, "IDLE", 0, "0", "+", 100):
            entries += redis.call("XCLAIM", key, GROUP, name, 0, row[0])
        for _, other, _, count, *_ in redis.call("XINFO", "CONSUMERS", key, GROUP):
            if count == 0:
                redis.call("XGROUP", "DELCONSUMER", key, GROUP, other)
        entries += redis.entries(name, key, ">", "COUNT", 1, "BLOCK", 20)
        yield entries
        for entry_id, _ in entries:
            redis.call("XACK", key, GROUP, entry_id)


def benthos(redis, _, key):
    """Benthos has an empty name, and pages through each key's history before its new entries."""
    after = {key + ".idle": "0", key: "0"}
    for each in after:
        redis.join(each)
    while True:
        options = ("COUNT", 10, "BLOCK", 20, "STREAMS", *after, *after.values())
        entries = []
        for each, rows in redis.call("XREADGROUP", "GROUP", GROUP, "", *options) or []:
            if after[each.decode()] != ">":
                after[each.decode()] = rows[-1][0] if rows else ">"
            entries += rows
        yield entries
        if entries:
            redis.call("XACK", key, GROUP, *[entry[0] for entry in entries])


def autoclaim(redis, name, key):
    """Loops on redis-py sweep with XAUTOCLAIM, and finish an entry in a transaction."""
    redis.join(key)
    cursor = "0-0"
    while True:
        cursor, entries, _ = redis.call("XAUTOCLAIM", key, GROUP, name, 0, cursor, "COUNT", 2)
        entries += redis.entries(name, key, ">", "COUNT", 5, "BLOCK", 20)
        yield entries
        for entry_id, _ in entries:
            finish = [("XACK", key, GROUP, entry_id), ("XDEL", key, entry_id)]
            redis.pipeline([("MULTI",), *finish, ("EXEC",)])


def spring(redis, name, key):
    """Spring Data Redis, when it acknowledges automatically, reads with NOACK."""
    redis.join(key)
    while True:
        yield redis.entries(name, key, ">", "BLOCK", 20, "NOACK")


RELIABLE_LOOPS = (symfony, watermill, benthos, autoclaim)
DELETING_LOOPS = (symfony, autoclaim)


def jobs_of(entries):
    return [int(fields[1]) for _, fields in entries]


def is_finished(redis, loop):
    key = loop.__name__
    has_entries = loop in DELETING_LOOPS and redis.call("XLEN", key) > 0
    return redis.call("XPENDING", key, GROUP)[0] == 0 and not has_entries


@on_both
def loops_finish_the_work_of_a_crashed_worker(client):
    port = client.socket.getpeername()[1]
    for loop in (*RELIABLE_LOOPS, spring):
        redis, key = Connection(port), loop.__name__
        redis.pipeline([("XADD", key, "*", "job", job) for job in range(30)])
        with Connection(port) as crashing:
            abandoned = jobs_of(next(filter(None, loop(crashing, "first", key))))
        rounds, done = loop(redis, "second", key), []
        for _ in range(100):
            done += jobs_of(next(rounds))
            if 29 in done and is_finished(redis, loop):
                break
        expected = list(range(len(abandoned) if loop is spring else 0, 30))
        expect_equal(sorted(done), expected, f"the jobs of {key}")
        expect(is_finished(redis, loop), f"{key} has left entries")


class Worker(threading.Thread):
    """Runs a loop, and starts it again at the next node when its connection fails."""

    def __init__(self, loop, ports):
        super().__init__(daemon=True)
        self.loop, self.ports = loop, ports
        self.done, self.failure, self.must_stop = set(), None, False
        self.start()

    def work(self, port):
        with Connection(port) as redis:
            for entries in self.loop(redis, "worker", self.loop.__name__):
                self.done.update(jobs_of(entries))
                if self.must_stop:
                    return

    def run(self):
        deadline = deadline_in(90)
        while not self.must_stop and not self.failure and time.monotonic() < deadline:
            self.ports = self.ports[1:] + self.ports[:1]
            try:
                self.work(self.ports[0])
            except OSError:
                continue
            except Failure as failure:
                self.failure = failure

    def has_done(self, jobs):
        expect(not self.failure, f"{self.loop.__name__} has ended", self.failure)
        return self.done >= set(jobs)


def add_jobs(node, jobs):
    def try_to_add():
        commands = [("XADD", f.__name__, "*", "job", j) for j in jobs for f in RELIABLE_LOOPS]
        try:
            with Connection(node.port) as redis:
                return redis.pipeline(commands)
        except ConnectionError:
            return None

    wait_until(try_to_add, "the jobs are stored", 30)


def wait_for_leader(cluster):
    """The first numbered write makes the nodes elect a leader."""
    add_jobs(cluster[1], [0])

    def leader():
        statuses = [node.cluster_status() for node in cluster.running()]
        return all(len(status["voters"]) == 3 for status in statuses) and statuses[0]["leader"]

    return cluster[wait_until(leader, "three voters with a leader", 30)]


@test
def loops_lose_no_job_when_the_leader_is_killed(folder):
    with Cluster(folder, 3) as cluster:
        leader = wait_for_leader(cluster)
        survivor = next(node for node in cluster.running() if node is not leader)
        ports = [node.port for node in cluster.running()]
        add_jobs(survivor, range(1, 60))
        workers = [Worker(f, ports[i % 3 :] + ports[: i % 3]) for i, f in enumerate(RELIABLE_LOOPS)]
        try:
            wait_until(lambda: all(worker.has_done([0]) for worker in workers), "work begins", 30)
            leader.kill()
            add_jobs(survivor, range(60, 80))
            wait_until(lambda: all(w.has_done(range(80)) for w in workers), "all jobs are done", 40)
            redis = Connection(survivor.port)
            for loop in RELIABLE_LOOPS:
                wait_until(lambda f=loop: redis.call("XPENDING", f.__name__, GROUP)[0] == 0, loop)
        finally:
            for worker in workers:
                worker.must_stop = True


@test
def blocked_reader_survives_the_death_of_the_coordinator(folder):
    with Cluster(folder, 3) as cluster:
        wait_for_leader(cluster)
        first = Connection(cluster[1].port)
        first.join("symfony", "$")
        first.entries("w", "symfony", ">")
        shown = cluster[1].weir("subscriptions", "show", GROUP + "@symfony", "--output", "json")
        coordinator = cluster[json.loads(shown.stdout)["coordinator"]]
        survivor = next(node for node in cluster.running() if node is not coordinator)
        cluster.wait_equal()
        reader, observer = Connection(survivor.port), Connection(survivor.port)
        reader.send("XREADGROUP", "GROUP", GROUP, "x", "BLOCK", 0, "STREAMS", "symfony", ">")
        consumers = ("XINFO", "CONSUMERS", "symfony", GROUP)
        wait_until(lambda: b"x" in [row[1] for row in observer.call(*consumers)], "it waits")
        coordinator.kill()
        add_jobs(survivor, [7])
        expect_equal(jobs_of(reader.read()[0][1])[0], 7)


if __name__ == "__main__":
    main()
