#!/usr/bin/env python3
"""Attempts, delays, leases and Redis' pending entries outlive their coordinator."""

import collections
import json
import os
import sys

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.resp_client import Error, Resp
from harness.weir_test import Process, Server, expect, expect_equal, main, slow_test, test
from harness.weir_test import wait_until

WORKERS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "queue_workers")


def take(node, query=""):
    return post(node, f"/subscriptions/s/next?{query}", b"", status=200).json()["events"]


def settle(node, action, event, query=""):
    post(node, f"/subscriptions/s/{action}?lease={event['lease']}&{query}", b"", status=200)


def call(node, *command):
    def reply():
        with Resp(node.port) as client:
            answer = client.call(*command)
        is_early = isinstance(answer, Error) and answer.startswith(("TRYAGAIN", "LOADING"))
        return None if is_early else [answer]

    return wait_until(reply, f"an answer to {command[0]}", 30)[0]


def pending(node):
    return [(row[0], row[1], row[3]) for row in call(node, "XPENDING", "q", "g", "-", "+", 9)]


class OpenJobs:
    """A delayed job, a leased job that has failed once, and two pending entries."""

    def __init__(self, node):
        ask(node, "PUT", "/subscriptions/s?namespace=/jobs&attempts=2&ack-wait=1h", status=201)
        node.produce("/jobs", "delayed", "leased")
        delayed, failed = take(node, "limit=2")
        settle(node, "nack", delayed, "delay=1h")
        settle(node, "nack", failed, "delay=0s")
        (self.leased,) = take(node, "request=mine")
        call(node, "XGROUP", "CREATE", "q", "g", "0", "MKSTREAM")
        first, second = (call(node, "XADD", "q", "*", "job", job) for job in "ab")
        call(node, "XREADGROUP", "GROUP", "g", "ada", "STREAMS", "q", ">")
        call(node, "XCLAIM", "q", "g", "bob", 0, second)
        self.pending = [(first, b"ada", 1), (second, b"bob", 2)]

    def check(self, node):
        expect_equal(take(node), [], "the jobs of another worker")
        repeated = take(node, "request=mine")
        leases = [(job["lease"], job["attempt"]) for job in repeated]
        expect_equal(leases, [(self.leased["lease"], 2)])
        expect_equal(call(node, "XREADGROUP", "GROUP", "g", "eve", "STREAMS", "q", ">"), None)
        expect_equal(pending(node), self.pending)

    def fail_again(self, node):
        settle(node, "nack", self.leased)
        parked = wait_until(lambda: node.events("-n", "/$weir/parked/s"), "the job is parked")
        expect_equal([event["data"] for event in parked], ["leased"])


def is_recorded(node, name, text):
    """Whether the last checkpoint names a holder."""
    target = f"/events/$weir/subscriptions/{name}?last=1"
    newest = json.loads(ask(node, "GET", target).body.splitlines()[0])
    return text in ask(node, "GET", f"/event/{newest['id']}?raw").body


@test
def a_restart_forgets_nothing(folder):
    server = Server(folder)
    jobs = OpenJobs(server)
    for _ in range(2):
        jobs.check(server.restart())
    jobs.fail_again(server)


@test
def a_crash_forgets_only_the_last_seconds(folder):
    server = Server(folder)
    jobs = OpenJobs(server)
    wait_until(lambda: is_recorded(server, "g@q", b"bob"), "the entries are recorded")
    server.kill()
    jobs.check(server.start())
    jobs.fail_again(server)


@test
def retried_jobs_keep_their_leases_and_attempts(folder):
    server = Server(folder)
    ask(server, "PUT", "/subscriptions/s?namespace=/jobs&attempts=2&ack-wait=1h", status=201)
    server.produce("/jobs", "delayed", "failed", "leased")
    for _ in range(2):
        for job in take(server, "limit=3"):
            settle(server, "nack", job, "delay=0s")
    wait_until(lambda: len(server.events("-n", "/$weir/parked/s")) == 3, "all are parked")
    server.weir("subscriptions", "retry", "s")
    delayed, failed, leased = take(server, "limit=3&wait=10s")
    settle(server, "nack", delayed, "delay=1h")
    settle(server, "nack", failed, "delay=0s")
    settle(server.restart(), "ack", leased)
    again = take(server, "limit=3")
    expect_equal([(job["data"], job["attempt"]) for job in again], [(failed["data"], 2)])


@test
def a_stopping_coordinator_hands_over(folder):
    with Cluster(folder, 3) as cluster:
        cluster.wait_ready()
        jobs = OpenJobs(cluster[1])
        shown = ask(cluster[1], "GET", "/subscriptions/s").json()
        cluster[shown["coordinator"]].stop()
        for node in cluster.running():
            jobs.check(node)
        jobs.fail_again(cluster.running()[0])


class Feeder:
    """Keeps a few jobs waiting for two workers of each kind, and counts their deliveries."""

    def __init__(self, cluster):
        node, ports = cluster[1], [str(each.port) for each in cluster.running()]
        self.cluster, self.count, self.workers = cluster, 0, collections.defaultdict(list)
        for name in ("python", "javascript"):
            ask(node, "PUT", f"/subscriptions/{name}?namespace=/work&ack-wait=1h", status=201)
        call(node, "XGROUP", "CREATE", "/work", "g", "0", "MKSTREAM")
        programs = {
            "python": [sys.executable, "-B", os.path.join(WORKERS, "worker.py"), "python"],
            "javascript": ["node", os.path.join(WORKERS, "worker.mjs"), "javascript"],
            # Debian's python3-redis is not visible to other builds of Python.
            "redis": ["/usr/bin/python3", os.path.join(WORKERS, "redis_worker.py"), "/work"],
        }
        for kind, program in programs.items():
            self.workers[kind] = [Process([*program, *ports[i:], *ports[:i]]) for i in (0, 1)]

    def deliveries(self, kind):
        for worker in self.workers[kind]:
            expect(worker.is_running(), f"a {kind} worker has ended", worker.stderr.text())
        return [line for worker in self.workers[kind] for line in worker.stdout.lines()]

    def is_done(self):
        return all(len(set(self.deliveries(kind))) == self.count for kind in self.workers)

    def feed(self, node, count):
        for _ in range(count):
            self.count += 1
            stored = call(node, "XADD", "/work", "*", "job", self.count)
            expect(not isinstance(stored, Error), "XADD has failed", stored)

    def coordinators(self):
        names = ("python", "javascript", "g@%252Fwork")
        shown = [ask(self.cluster[1], "GET", f"/subscriptions/{name}").json() for name in names]
        return [row["coordinator"] for row in shown]


@slow_test
def a_rolling_restart_repeats_no_job(folder):
    with Cluster(folder, 3) as cluster:
        cluster.wait_ready()
        jobs = OpenJobs(cluster[1])
        feeder = Feeder(cluster)
        feeder.feed(cluster[1], 20)
        wait_until(feeder.is_done, "the workers have begun", 30)
        for node in cluster.running():
            other = next(each for each in cluster.running() if each is not node)
            before = feeder.coordinators()
            feeder.feed(other, 100)
            node.stop()
            feeder.feed(other, 20)
            node.start()

            def has_its_groups_back(other=other, before=before):
                feeder.feed(other, 5)
                return feeder.coordinators() == before

            cluster.wait_ready()
            wait_until(has_its_groups_back, "the node coordinates again", 60)
            jobs.check(node)
        wait_until(feeder.is_done, "all jobs are done", 60)
        for kind in feeder.workers:
            expect_equal(len(feeder.deliveries(kind)), feeder.count, f"the deliveries to {kind}")
        jobs.fail_again(cluster[1])


if __name__ == "__main__":
    main()
