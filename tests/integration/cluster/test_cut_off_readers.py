#!/usr/bin/env python3
"""Clients with several addresses leave a node that is cut off or full, if another one is better."""

import os
import pathlib
import shutil
import signal

from harness.archives import data_of, events_of, keys
from harness.backups import verified
from harness.cluster import Cluster, secret_env
from harness.connectors import Connector, sqlite_rows
from harness.http_requests import ask
from harness.link_tools import arguments, start
from harness.small_disk import RESERVE_BYTES, small_disk
from harness.webhook_server import Webhook
from harness.weir_test import expect, expect_equal, main, slow_test, test, wait_until

SECONDS = 60
PROJECTION = """
namespaces: [/a]
tables: [seen]
setup: CREATE TABLE seen (data text)
events:
  '*': INSERT INTO seen VALUES (:data)
"""


def hosts(cluster):
    return ("--host", ",".join(f"127.0.0.1:{node.port}" for node in cluster.nodes.values()))


def cut_off_first(cluster):
    cluster.wait_equal()
    cluster.proxy.part([1], [number for number in cluster.nodes if number != 1])


def is_cut_off(node):
    return ask(node, "GET", "/readyz?read&reach=99", status=None).status == 503


def projection(folder):
    """Returns the arguments of a projection, and a function that reads its rows."""
    file, database = pathlib.Path(folder, "seen.yaml"), os.path.join(folder, "seen.db")
    file.write_text(PROJECTION, encoding="ascii")
    query = "SELECT data FROM seen ORDER BY rowid"
    return (
        ("project", str(file), "--to", f"sqlite:{database}"),
        lambda: [row[0] for row in sqlite_rows(database, query)],
    )


def work(cluster, script, *options):
    command = ("exec", "--subscription", "jobs", "-n", "/a", *options, "--", "sh", "-c", script)
    return cluster[1].weir_start(*hosts(cluster), *command)


def wait_all(readers, *expected):
    for name, read in readers.items():
        wait_until(lambda r=read: len(r()) >= len(expected), f"the events of {name}", SECONDS)
        expect_equal(read(), list(expected), f"the events of {name}")


@test
def followers_move_to_the_majority_and_stay_if_no_node_is_better(folder):
    with Cluster(folder, 3) as cluster, Webhook() as hook:
        first, anywhere = cluster[1], hosts(cluster)
        project, rows = projection(folder)
        archive = os.path.join(folder, "archive/")
        tail = first.weir_start(*anywhere, "consume", "-n", "/a", "--tail", "--output", "raw")
        worker = work(cluster, "cat; echo")
        webhook = first.weir_start(*anywhere, "connect", "crm", "-n", "/a", "--to", hook.url,
                                   "--secret-file", hook.secret_file)  # fmt: skip
        first.weir_start(*anywhere, "export", archive, "-n", "/a", "--follow", "--every", "100ms")
        projector = Connector(first, *project, *anywhere)
        # A job comes again if its acknowledgement has not reached the other nodes.
        readers = {
            "the tail": tail.stdout.lines,
            "the worker": lambda: list(dict.fromkeys(worker.stdout.lines())),
            "the webhook": lambda: list(dict.fromkeys(r.event["data"] for r in hook.requests)),
            "the projection": rows,
            "the archive": lambda: keys(archive) and data_of(events_of(archive)),
        }
        first.produce("/a", "before")
        wait_all(readers, "before")
        cut_off_first(cluster)
        cluster[2].produce("/a", "majority")
        wait_all(readers, "before", "majority")
        first.produce("/a", "late")
        cluster.proxy.rejoin()
        wait_all(readers, "before", "majority", "late")

        cluster.wait_equal()
        cluster.proxy.part([1], [2], [3])
        projector.wait_said("may lack events of other members: .* reaches only 1 of 3 members")
        for process in tail, worker, webhook:
            said = process.stderr.text()
            expect_equal(said.count("reaches more members"), 1, f"the moves in {said}")


@test
def a_reader_keeps_its_connection_while_the_others_are_no_better(folder):
    with Cluster(folder, 3) as cluster:
        cut_off_first(cluster)
        cluster[3].kill()
        wait_until(lambda: all(map(is_cut_off, cluster.running())), "both are cut off", SECONDS)
        tail = cluster[1].weir_start(*hosts(cluster), "consume", "-n", "/a", "--tail", "-o", "raw")
        cluster[2].produce("/a", "two")
        cluster[1].produce("/a", "one")
        wait_all({"the tail": tail.stdout.lines}, "one")
        # Node 2 is better as soon as it reaches node 3.
        cluster[3].start()
        wait_all({"the tail": tail.stdout.lines}, "one", "two")
        said = tail.stderr.text()
        expect_equal(said.count("connecting again"), 1, f"the moves in {said}")


@test
def a_running_job_runs_once(folder):
    """The majority knows the first job, so that moves along. It does not know the second."""
    gate = pathlib.Path(folder, "gate")
    script = f'read -r job; echo "$job"; while [ ! -e "{gate}.$job" ]; do sleep 0.05; done'
    with Cluster(folder, 3) as cluster:
        first = cluster[1]
        worker = work(cluster, script, "--attempts", "1", "--jobs", "3")
        jobs = {"the worker": worker.stdout.lines}
        first.produce("/a", "shared")
        wait_all(jobs, "shared")
        cluster.wait_equal()
        cluster[3].stop()  # no node is better until the second job has begun
        cluster.proxy.part([1], [2, 3])
        first.produce("/a", "local")
        wait_all(jobs, "shared", "local")
        cluster[3].start()
        wait_until(lambda: not is_cut_off(cluster[2]), "the majority", SECONDS)
        cluster[2].produce("/a", "majority")
        # By the time that a new tail has moved, the worker has probably found the better node.
        tail = ("consume", "-n", "/a", "--tail", "--limit", "3")
        first.weir(*hosts(cluster), *tail, seconds=SECONDS)
        for job in "local", "majority":
            gate.with_suffix(f".{job}").touch()
        wait_all(jobs, "shared", "local", "majority")
        gate.with_suffix(".shared").touch()

        def shown():
            return cluster[2].weir("subscriptions", "show", "jobs", "-o", "json").json_lines()[0]

        wait_until(lambda: shown()["lag_events"] == 0, "the majority's jobs are done", SECONDS)
        expect_equal(worker.stdout.lines(), ["shared", "local", "majority"], "the runs")
        cluster.proxy.rejoin()  # the coordinator may change now, and repeat the newest jobs
        cluster.wait_equal()
        wait_until(lambda: shown()["lag_events"] == 0, "all jobs are done", SECONDS)
        expect_equal(first.events("-n", "/$weir/parked/jobs"), [], "parked jobs")


@test
def a_worker_leaves_a_stopping_node_only_between_jobs(folder):
    """The job outlasts two of the worker's questions to its node."""
    script = 'read -r job; echo "$job"; sleep 7'
    with Cluster(folder, 3, "--stop-delay", "60s") as cluster:
        busy = work(cluster, script, "--concurrency", "2")
        cluster[2].produce("/a", "job")
        wait_all({"the worker": busy.stdout.lines}, "job")
        idle = cluster[2].weir_start("exec", "--subscription", "jobs", "-n/a", "--", "cat")
        cluster[1].process.signal(signal.SIGTERM)
        busy.stderr.wait_line("connected again", SECONDS)
        show = ("subscriptions", "show", "jobs", "-o", "json")
        wait_until(lambda: cluster[2].weir(*show).json_lines()[0]["lag_events"] == 0,
                   "the job is done", SECONDS)  # fmt: skip
        expect_equal((busy.stdout.lines(), idle.stdout.text()), (["job"], ""), "the runs")


@test
def followers_without_a_token_stays_at_the_local_socket(folder):
    with Cluster(folder, 3, env=secret_env(folder)) as cluster:
        cluster[1].weir("subscriptions", "create", "jobs", "-n", "/a")
        cluster[1].weir("access", "on")
        cut_off_first(cluster)
        wait_until(lambda: is_cut_off(cluster[1]), "the node is cut off", SECONDS)
        for number in 2, 3:  # as if they were on other machines
            os.unlink(os.path.join(cluster[number].data, "socket"))
        ended = cluster[1].weir(*hosts(cluster), "followers", "--check")
        expect("reaches only 1 of 3 members" in ended.stderr, "no warning", ended)


@test
def single_runs_take_the_best_node_or_warn(folder):
    with Cluster(folder, 3) as cluster:
        first, anywhere = cluster[1], hosts(cluster)
        project, rows = projection(folder)
        cut_off_first(cluster)
        wait_until(lambda: is_cut_off(first), "the node is cut off", SECONDS)
        first.produce("/a", "local")  # so only this node can confirm the projection's position
        first.weir(*project, "--once")
        cluster[2].produce("/a", "majority")
        cluster[2].weir("subscriptions", "create", "only-there", "-n", "/b")
        ended = first.weir(*anywhere, *project, "--once", seconds=SECONDS)
        expect_equal(rows(), ["local", "majority"], "rows")
        expect("may lack" not in ended.stderr, "a false warning", ended)
        ended = first.weir(*anywhere, "followers", "--check")
        expect("only-there" in ended.stdout and not ended.stderr, "the majority's list", ended)
        export = (
            '{"mark":"export","cluster":"00000000-0000-0000-0000-000000000001"}\n'
            '{"id":"7.1","namespace":"/c","data":"copy"}\n{"mark":"end","cursor":"@7.1"}\n'
        )
        first.weir(*anywhere, "import", "-", "--force", stdin=export)
        expect_equal(len(cluster[2].events("-n", "/c")), 1, "imported events")

        cluster.proxy.rejoin()
        cluster.wait_equal()
        for number in 2, 3:
            cluster[number].kill()
        wait_until(lambda: is_cut_off(first), "the node is alone", SECONDS)
        first.produce("/a", "minority")
        for addresses in anywhere, ():
            ended = first.weir(*addresses, *project, "--once")
            expect("reaches only 1 of 3 members" in ended.stderr, "no warning", ended)
            ended = first.weir(*addresses, "followers", "--check")
            expect("reaches only 1 of 3 members" in ended.stderr, "no warning", ended)
        expect_equal(rows(), ["local", "majority", "minority"], "rows")


@test
def a_worker_begins_at_the_best_node_that_knows_its_subscription(folder):
    with Cluster(folder, 3) as cluster:
        first, anywhere = cluster[1], hosts(cluster)

        def run(name, *options, addresses=anywhere):
            command = ("exec", "--subscription", name, "--stop-when-empty", *options, "--", "cat")
            ended = first.weir(*addresses, *command, seconds=SECONDS)
            return ended.stdout, "reaches only 1 of 3 members" in ended.stderr

        first.produce("/a", "1")
        expect_equal(run("old", "-n", "/a"), ("1", False), "before the cut")
        cut_off_first(cluster)
        wait_until(lambda: is_cut_off(first), "the node is cut off", SECONDS)
        cluster[2].produce("/a", "2")
        first.weir("subscriptions", "create", "local", "-n", "/a")
        staying = first.weir_start(*anywhere, "consume", "--subscription", "local", "-o", "raw")
        wait_all({"the worker": staying.stdout.lines}, "1")
        expect_equal(run("old", addresses=()), ("", True), "with one address")
        expect_equal(run("old"), ("2", False), "an old subscription")
        expect_equal(run("new", "-n", "/a"), ("12", False), "a new subscription")
        first.weir(*anywhere, "subscriptions", "create", "created", "-n", "/a")
        first.weir(*anywhere, "subscriptions", "show", "created")
        expect_equal(run("created"), ("12", False), "a created subscription")
        # By the time that a new tail has moved, the worker has probably found the better node.
        tail = ("consume", "-n", "/a", "--tail", "--limit", "2")
        first.weir(*anywhere, *tail, seconds=SECONDS)
        first.produce("/a", "3")
        wait_all({"the worker": staying.stdout.lines}, "1", "3")
        expect("connecting again" not in staying.stderr.text(), "a move", staying.stderr.text())
        expect_equal(run("local"), ("", True), "a subscription of the node that is cut off")


@test
def a_single_run_ends_after_a_move(folder):
    gate = pathlib.Path(folder, "gate")
    script = f'cat; echo; while [ ! -e "{gate}" ]; do sleep 0.05; done'
    with Cluster(folder, 3) as cluster:
        cluster[1].weir("subscriptions", "create", "jobs", "-n", "/a")
        cluster[1].produce("/a", "shared")
        cluster.wait_equal()
        cluster[3].stop()  # no node is better until the run has begun
        cluster.proxy.part([1], [2, 3])
        wait_until(lambda: all(map(is_cut_off, cluster.running())), "all are cut off", SECONDS)
        cluster[1].produce("/b", "only this node has it")
        worker = work(cluster, script, "--stop-when-empty")
        wait_all({"the worker": worker.stdout.lines}, "shared")
        cluster[2].produce("/a", "majority")
        cluster[3].start()
        worker.stderr.wait_line("connected again", SECONDS)
        gate.touch()
        expect_equal(worker.wait(SECONDS), 0, "the exit status")
        expect_equal(set(worker.stdout.lines()), {"shared", "majority"}, "the jobs")


@test
def a_node_that_reaches_the_others_through_a_member_is_not_cut_off(folder):
    with Cluster(folder, 4) as cluster:
        cluster.proxy.part([1], [3, 4])
        cluster[4].produce("/a", "passed on")
        wait_until(cluster[1].events, "the event", SECONDS)
        wait_until(lambda: not is_cut_off(cluster[1]), "it counts the other members", SECONDS)
        cluster.proxy.part([2], [3, 4])
        wait_until(lambda: is_cut_off(cluster[1]), "half is not a majority", SECONDS)
        answers = [ask(cluster[1], "GET", f"/readyz?reach={n}", status=None) for n in (2, 3)]
        expect_equal([answer.status for answer in answers], [200, 503], "probes")


@slow_test
def a_link_and_a_backup_move_too(folder):
    with Cluster(folder, 3) as hub:
        site, location = start(folder, "site"), os.path.join(folder, "backup")
        ports = [node.port for node in hub.running()]
        site.weir_start(*arguments("run", ports, "--receive", "/a"))
        hub[1].weir_start(*hosts(hub), "backup", location, "--follow", "--every", "200ms")
        link = {"the link": lambda: [event["data"] for event in site.events("-n", "/a")]}
        hub[1].produce("/a", "before")
        wait_all(link, "before")
        cut_off_first(hub)
        hub[2].produce("/a", "majority")
        wait_all(link, "before", "majority")
        count = hub[2].status()["events"]
        wait_until(lambda: verified(location).get("events", 0) >= count, "the backup", 2 * SECONDS)


@slow_test
def a_producer_gets_its_epoch_although_an_index_has_no_room(folder):
    with small_disk(folder, 64) as disk, Cluster(folder, 3, start=False) as cluster:
        full = cluster[1]
        full.data = os.path.join(disk, "data")
        cluster.start()
        named = ("produce", "-n", "/n", "--producer", "p", "--expect", "any")
        cluster[2].weir(*named, "-d", "one")
        cluster[2].produce_lines("/a", ["x"] * 300000, seconds=120)  # a part of the index
        cluster.wait_equal()
        full.stop()
        shutil.rmtree(os.path.join(full.data, "index"))
        filler = pathlib.Path(disk, "filler")
        filler.write_bytes(bytes(shutil.disk_usage(disk).free - RESERVE_BYTES * 2 // 5))
        full.start()
        wait_until(lambda: "cannot catch up" in full.weir("namespaces", status=None).stderr,
                   "the index has no room", SECONDS)  # fmt: skip
        full.weir(*hosts(cluster), *named, "-d", "two", seconds=SECONDS)
        expect("/n" in full.weir(*hosts(cluster), "namespaces").stdout, "the listing")
        read = full.weir(*hosts(cluster), "consume", "-n", "/n", "--from-number", "1", "-o", "raw")
        expect(read.stdout.startswith("one"), "a read by number", read)
        waiting = full.weir_start(*named, "-d", "three", "--timeout", "120s")
        waiting.stderr.wait_line("trying again", SECONDS)
        filler.unlink()
        expect(waiting.wait(2 * SECONDS) == 0, "it has not waited", waiting.stderr.text())
        expect_equal([each["data"] for each in full.events("-n", "/n")], ["one", "two", "three"])


if __name__ == "__main__":
    main()
