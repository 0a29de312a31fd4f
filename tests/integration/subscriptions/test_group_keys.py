#!/usr/bin/env python3
"""The jobs of a group key run one at a time and in order, despite failures, restarts and cuts."""

import os
import pathlib
import signal
import threading
from tempfile import mkdtemp

from harness.cluster import Cluster
from harness.http_requests import post
from harness.http_subscriptions import create, data_of, settle, show, take
from harness.webhook_server import Answer, Request, Webhook
from harness.weir_test import Process, Server, expect, expect_equal, main, test, wait_until

# A job with a named pipe waits for its exit status from there.
JOB = """
job=$(cat)
echo "$job $1" >> "$0/started"
[ -p "$0/$job" ] || exit 0
read -r status < "$0/$job"
rm "$0/$job"
exit "$status"
"""


class Jobs:
    """Starts workers of the subscription s, and reads which jobs they have begun."""

    def __init__(self, folder: str) -> None:
        self.folder = pathlib.Path(folder)
        (self.folder / "started").touch()

    def start_worker(self, name: str, *nodes: Server) -> Process:
        hosts = ",".join(f"127.0.0.1:{node.port}" for node in nodes)
        command = ("sh", "-c", JOB, str(self.folder), name)
        options = ("--subscription", "s", "--standby")
        worker: Process = nodes[0].weir_start("-H", hosts, "exec", *options, "--", *command)
        return worker

    def started(self, prefix: str = "") -> list[str]:
        lines = (self.folder / "started").read_text().splitlines()
        return [line.split()[0] for line in lines if line.startswith(prefix)]

    def begin_slow(self, node: Server, *jobs: str) -> None:
        """Produces jobs of one key. The first runs until `finish`."""
        os.mkfifo(self.folder / jobs[0])
        node.produce("/jobs/a", *jobs)
        wait_until(lambda: self.started(jobs[0]), "the slow job runs")

    def finish(self, job: str, status: int = 0) -> None:
        (self.folder / job).write_text(f"{status}\n")
        wait_until(lambda: not (self.folder / job).exists(), "the slow job ends")


def wait_for(node: Server, **fields: int) -> None:
    wait_until(lambda: fields.items() <= show(node).items(), f"the subscription has {fields}", 20)


def create_in(cluster: Cluster, key: str = "namespace") -> list[Server]:
    """Returns the nodes, with the coordinator first."""
    cluster.wait_ready()
    create(cluster[1], "s", namespace="/jobs/*", group_key=key, retry_delay="10ms")
    cluster.wait_equal()
    nodes = cluster.running()

    def find_coordinator() -> int | None:
        take(nodes[0])  # an unused subscription has none
        named = {show(node)["coordinator"] for node in nodes}
        return named.pop() if len(named) == 1 else None

    coordinator = wait_until(find_coordinator, "one coordinator")
    return sorted(nodes, key=lambda node: node.number != coordinator)


@test
def a_failed_job_of_a_batch_is_not_overtaken(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/jobs/*", group_key="namespace", retry_delay="10ms")
    server.produce("/jobs/a", "1", "2", "3", "4")
    finished: list[str] = []
    for _ in range(5):
        for job in take(server, "limit=10&wait=2s"):
            fails = (job["data"], job["attempt"]) == ("1", 1)
            settle(server, "nack" if fails else "ack", [job])
            finished += [] if fails else [job["data"]]
    expect_equal(finished, ["1", "2", "3", "4"])


@test
def a_worker_may_ask_any_node_for_more_jobs_of_a_key(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        for node in create_in(cluster):
            node.produce("/jobs/a", "a1", "a2", "a3", "a4")
            node.produce("/jobs/b", "b1", "b2")
            cluster.wait_equal()
            settle(node, "return", take(node))
            wait_until(lambda node=node: show(node)["waiting"] >= 5, "the group has read all")
            for query, wanted in (("", "a1 b1"), ("&per-key=2", "a2 a3 b2"), ("", "a4")):
                jobs = take(node, f"limit=10{query}")
                expect_equal(sorted(data_of(jobs), key=lambda job: job[0]), wanted.split())
                expect_equal(take(node, "limit=10&per-key=10"), [], "the jobs of another worker")
                settle(node, "ack", jobs)
            post(node, "/subscriptions/s/next?per-key=0", b"", status=400)


def restart_each_node(folder: str, key: str, names: list[str]) -> None:
    with Cluster(folder, 3) as cluster:
        first, second, third = create_in(cluster, key)
        jobs = Jobs(folder)
        jobs.start_worker("busy", second, first, third)
        jobs.begin_slow(first, *names)
        jobs.start_worker("idle", third, first, second)
        wait_for(first, consumers=2)
        for node, other in ((second, third), (first, third), (third, first), (first, second)):
            node.stop()
            wait_for(other, consumers=2, in_flight=1)
            node.start()
            cluster.wait_ready()
            wait_for(other, consumers=2, in_flight=1, coordinator=first.number)
            expect_equal(jobs.started(), names[:1], f"after the restart of node {node.number}")
        jobs.finish(names[0])
        wait_for(first, lag_events=0)
        expect_equal(jobs.started(), names)


@test
def a_running_job_stays_with_its_worker_while_each_node_restarts(folder: str) -> None:
    restart_each_node(folder, "namespace", ["1", "2", "3"])


@test
def a_running_job_without_a_key_stays_too(folder: str) -> None:
    restart_each_node(folder, "none", ["1"])


def restart_coordinator(cluster: Cluster, first: Server, other: Server, **fields: int) -> None:
    first.stop()
    wait_for(other, **fields)
    first.start()
    cluster.wait_ready()
    wait_for(other, coordinator=first.number, **fields)


@test
def a_change_of_coordinator_adds_no_attempt(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        first, second, _ = create_in(cluster, "none")
        second.weir("subscriptions", "set", "s", "--attempts", "3")
        jobs = Jobs(folder)
        worker = jobs.start_worker("busy", second)
        jobs.begin_slow(first, "1")
        for _ in range(2):
            restart_coordinator(cluster, first, second, consumers=1, in_flight=1)
        second.weir("subscriptions", "set", "s", "--pause")
        jobs.finish("1", status=1)
        wait_for(second, in_flight=0)
        worker.signal(signal.SIGTERM)
        worker.wait()
        second.weir("subscriptions", "set", "s", "--resume")
        for attempt in (2, 3):
            (job,) = take(second, "wait=10s")
            expect_equal(job["attempt"], attempt)
            settle(second, "nack", [job], delay="0s")
        wait_for(second, parked=1, lag_events=0)


def fill_no_busy_worker(folder: str, key: str) -> None:
    with Cluster(folder, 3) as cluster:
        first, second, third = create_in(cluster, key)
        jobs = Jobs(folder)
        jobs.start_worker("busy", second)
        jobs.begin_slow(first, "slow")
        first.produce("/jobs/b", "quick")
        cluster.wait_equal()
        restart_coordinator(cluster, first, second, consumers=1, in_flight=1, waiting=1)
        jobs.start_worker("idle", third)
        wait_until(lambda: jobs.started("quick idle"), "the idle worker runs the other job")
        jobs.finish("slow")


@test
def a_busy_worker_gets_no_further_job_from_the_next_coordinator(folder: str) -> None:
    fill_no_busy_worker(folder, "none")


@test
def a_busy_worker_gets_no_job_of_another_key_either(folder: str) -> None:
    fill_no_busy_worker(folder, "namespace")


@test
def a_job_may_end_while_the_only_node_of_its_worker_is_down(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        own, other = create_in(cluster)
        jobs = Jobs(folder)
        jobs.start_worker("busy", own)
        jobs.begin_slow(own, "1", "2", "3")
        jobs.start_worker("idle", other)
        wait_for(own, consumers=2)
        own.stop()
        other.produce("/jobs/b", "other")
        wait_until(lambda: jobs.started("other"), "another key goes on")
        jobs.finish("1")
        own.start()
        wait_for(other, lag_events=0)
        expect_equal(jobs.started(), ["1", "other", "2", "3"])


@test
def a_single_node_keeps_a_job_for_its_worker_and_counts_its_failure(folder: str) -> None:
    with Cluster(folder, 1) as cluster:
        (node,) = create_in(cluster)
        node.weir("subscriptions", "set", "s", "--attempts", "1")
        jobs = Jobs(folder)
        jobs.start_worker("busy", node)
        jobs.begin_slow(node, "1", "2")
        node.restart()
        expect_equal(take(node), [], "the jobs of another worker")
        wait_for(node, consumers=1, in_flight=1)
        node.stop()
        jobs.finish("1", status=1)
        node.start()
        wait_for(node, lag_events=0)
        expect_equal(jobs.started(), ["1", "2"])
        expect_equal(data_of(node.events("-n", "/$weir/parked/s")), ["1"], "the parked jobs")


@test
def a_failure_that_a_stopping_node_has_not_passed_on_is_reported_again(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        coordinator, own = create_in(cluster)
        jobs = Jobs(folder)
        worker = jobs.start_worker("busy", own, coordinator)
        jobs.begin_slow(own, "1", "2")
        show(own)  # follows the worker's extension to the coordinator
        cluster.proxy.rule(own.number, coordinator.number, delay=60)
        jobs.finish("1", status=1)
        worker.stderr.wait_line("exit status 1")
        own.stop()
        wait_for(coordinator, lag_events=0)
        expect_equal(jobs.started(), ["1", "1", "2"])


def start_with_standby(jobs: Jobs, own: Server, other: Server) -> tuple[Process, Process]:
    """Returns the worker that runs the first of two jobs, and its standby."""
    own.weir("subscriptions", "set", "s", "--concurrency", "1")
    busy = jobs.start_worker("busy", own, other)
    jobs.begin_slow(own, "1", "2")
    standby = jobs.start_worker("standby", other)
    standby.stderr.wait_line("standing by")
    return busy, standby


@test
def a_job_stays_with_its_worker_although_a_standby_takes_the_only_place(folder: str) -> None:
    for key in "none", "namespace":
        with Cluster(mkdtemp(dir=folder), 2) as cluster:
            own, other = create_in(cluster, key)
            jobs = Jobs(cluster.folder)
            busy, standby = start_with_standby(jobs, own, other)
            busy.signal(signal.SIGSTOP)
            own.stop()
            standby.stderr.wait_line("taking over")
            busy.signal(signal.SIGCONT)
            wait_for(other, consumers=2, in_flight=1)
            own.start()
            wait_for(other, consumers=2, in_flight=1, coordinator=own.number)
            expect_equal(jobs.started(), ["1"])
            jobs.finish("1")
            wait_for(other, lag_events=0, consumers=1)
            expect_equal(jobs.started(), ["1", "2"])


@test
def a_killed_worker_frees_its_job_at_once(folder: str) -> None:
    for step in 1, -1:
        with Cluster(mkdtemp(dir=folder), 2) as cluster:
            own, other = create_in(cluster)[::step]
            jobs = Jobs(cluster.folder)
            busy, _ = start_with_standby(jobs, own, other)
            busy.signal(signal.SIGSTOP)
            jobs.finish("1")
            busy.kill()
            wait_for(other, lag_events=0)
            expect_equal(jobs.started(), ["1", "1", "2"])


@test
def a_job_without_a_key_comes_again_soon_if_its_worker_dies_with_its_node(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        coordinator, own = create_in(cluster, "none")
        jobs = Jobs(folder)
        busy = jobs.start_worker("busy", own)
        jobs.begin_slow(own, "1")
        jobs.start_worker("idle", coordinator)
        wait_for(own, consumers=2)
        busy.signal(signal.SIGSTOP)
        jobs.finish("1")
        own.kill()
        busy.kill()
        wait_for(coordinator, lag_events=0)
        expect_equal(jobs.started(), ["1", "1"])


@test
def a_running_request_stays_with_its_webhook(folder: str) -> None:
    may_answer = threading.Event()

    def answer(_: Request) -> Answer:
        may_answer.wait(60)
        return 204, {}

    with Cluster(folder, 2) as cluster, Webhook(answer) as hook:
        first, second = create_in(cluster)
        ids = first.produce("/jobs/a", "1", "2")
        target = ("--to", hook.url, "--secret-file", hook.secret_file, "--jobs", "1")
        first.weir_start("connect", "s", "-n", "/jobs/*", *target)
        hook.wait_count(1)
        second.weir_start("connect", "s", "-n", "/jobs/*", *target)
        wait_for(first, consumers=2)
        first.restart()
        wait_for(second, consumers=2, in_flight=1, coordinator=first.number)
        may_answer.set()
        wait_for(second, lag_events=0)
        expect_equal(hook.ids(), ids)


def produce_round(node: Server, number: int) -> None:
    for key in "wxyz":
        node.produce(f"/jobs/{key}", *(f"{key}{number * 25 + i}" for i in range(25)))


def expect_rounds(jobs: Jobs, count: int) -> None:
    for key in "wxyz":
        expect_equal(jobs.started(key), [f"{key}{i}" for i in range(count * 25)])


@test
def busy_workers_repeat_no_job_in_rolling_restarts(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        nodes = create_in(cluster)
        jobs = Jobs(folder)
        for i in range(3):
            jobs.start_worker(str(i), *nodes[i:], *nodes[:i])
        wait_for(nodes[0], consumers=3)
        for number, node in enumerate(nodes * 2):
            for part in range(3):
                produce_round(nodes[1], number * 3 + part)
            node.restart()
            cluster.wait_ready()
        wait_for(nodes[0], lag_events=0)
        expect_rounds(jobs, 18)


@test
def one_broken_connection_leaves_one_coordinator_and_raises_an_alarm(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        nodes = first, middle, last = create_in(cluster)
        jobs = Jobs(folder)
        jobs.start_worker("first", first)
        jobs.begin_slow(middle, "a1", "a2")
        jobs.start_worker("middle", middle)
        jobs.start_worker("last", last)
        wait_for(first, consumers=3)
        cluster.wait_equal()
        cluster.proxy.part([first.number], [last.number])
        produce_round(middle, 0)
        for node in nodes:
            wait_for(node, coordinator=middle.number, consumers=3)
        produce_round(middle, 1)
        (alarm,) = wait_until(first.alarms, "an alarm", 30)
        broken = f"the connection between actors {first.number} and {last.number}"
        expect(broken in alarm["text"] and "retire" not in alarm["text"], "the alarm", alarm)
        cluster.proxy.heal()
        wait_until(lambda: not first.alarms(), "the alarm ends", 40)
        produce_round(middle, 2)
        for node in nodes:
            wait_for(node, coordinator=first.number, consumers=3)
        jobs.finish("a1")
        wait_for(first, lag_events=0)
        expect_equal(jobs.started("a"), ["a1", "a2"])
        expect_rounds(jobs, 3)


if __name__ == "__main__":
    main()
