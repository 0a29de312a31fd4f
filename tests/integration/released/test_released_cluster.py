#!/usr/bin/env python3
"""Nodes of the last release and new ones in one cluster, while it is upgraded node by node."""

import contextlib
import json
import os
import random
import re
import subprocess
import threading

from harness.cluster import Cluster, Member, damage_tables, reads_all, secret_env
from harness.data_files import contents, found_in
from harness.http_requests import ask, post
from harness.released import PREVIOUS, Programs, extract, produce_of_everything
from harness.weir_test import CLI, SERVER, Failure, Process
from harness.weir_test import expect, expect_equal, main, slow_test, wait_until

SUBSCRIPTION = "jobs"
MAY_BE_DOUBLED = 14


@contextlib.contextmanager
def cluster_of(folder, *programs):
    """Nodes 1, 2, ... that run these servers, in a cluster that old ones can join."""
    with Cluster(folder, len(programs), start=False) as cluster:
        for number, program in enumerate(programs, 1):
            set_up(cluster[number], program)
        cluster.start()
        if programs[0] == SERVER:
            set_formats(cluster, 4)
        yield cluster


def set_formats(cluster, number):
    for node in cluster.nodes.values():
        node.stop()
        node.set_format(number)
    cluster.start()


def set_up(node, program):
    """It runs this server, and has the cluster's secret."""
    node.program = program
    node.env = {**secret_env(node.cluster.folder), "WEIR_COMPRESSION": "none"}


def hosts(cluster, first):
    """All nodes, to be tried in this order."""
    numbers = sorted(cluster.nodes, key=lambda number: (number < first, number))
    return ",".join(f"127.0.0.1:{cluster[number].port}" for number in numbers)


def ids_of(lines):
    return [json.loads(line)["id"] for line in lines]


class Producer:
    """Sends one line after the other, each when the one before is acknowledged, until `end`."""

    def __init__(self, cluster, number):
        self.number, self.sent, self.is_wanted = number, 0, True
        command = (CLI, "-H", hosts(cluster, number), "produce", "-n", "/in/all", "--lines", "-")
        self.process = Process(command, stdin=subprocess.PIPE)
        self.thread = threading.Thread(target=self._send, daemon=True)
        self.thread.start()

    def _send(self):
        with contextlib.suppress(BrokenPipeError, Failure):  # `end` sees it
            while self.is_wanted:
                self.process.popen.stdin.write(f"{self.number} {self.sent}\n".encode())
                self.sent += 1
                self.process.stdout.wait_count(self.sent, 60)

    def end(self):
        """The ids of its events, and how many it says may be there twice."""
        self.is_wanted = False
        self.thread.join()
        self.process.popen.stdin.close()
        status, said = self.process.wait(30), self.process.stderr.text()
        named = re.findall(r"lines? (\d+)(?: to (\d+))? may be stored twice", said)
        expect_equal(status, MAY_BE_DOUBLED if named else 0, f"exit of a producer that said {said}")
        ids = self.process.stdout.lines()
        expect_equal(len(ids), self.sent, "lines that were acknowledged")
        return ids, sum(int(last or first) - int(first) + 1 for first, last in named)


class Load:
    """Consumers of both versions at each node, which go on all the time, and what they must get."""

    def __init__(self, cluster, programs):
        self.cluster, self.programs = cluster, programs
        self.wanted = []
        self.tails, self.workers = [], []
        for number in cluster.nodes:
            for weir in (programs.weir, CLI):
                where = (weir, "-H", hosts(cluster, number), "consume", "--output", "json")
                self.tails.append(Process([*where, "--tail", "-n", "/in/*"]))
                work = ("--subscription", SUBSCRIPTION, "-n", "/in/*")
                self.workers.append(Process([*where, *work]))

    def produce(self, count=40):
        """By both commands, at each node that runs."""
        for node in self.cluster.running():
            wait_until(node.may_produce, f"node {node.number} may produce", 30)
            for program in (self.programs.weir, CLI):
                text = "".join(f"{len(self.wanted) + i}\n" for i in range(count))
                arguments = ("produce", "-n", f"/in/{node.number}", "--lines", "-")
                self.wanted += node.weir(*arguments, stdin=text, program=program).lines

    def wait(self):
        """All have got everything: tails each event once, the workers together, none missing."""
        for tail in self.tails:
            tail.stdout.wait_count(len(self.wanted), 60)
            expect_equal(sorted(ids_of(tail.stdout.lines())), sorted(self.wanted), "what came")

        def is_done():
            done = [id for worker in self.workers for id in ids_of(worker.stdout.lines())]
            return set(done) >= set(self.wanted)

        wait_until(is_done, "all work done", 60)


def wait_for_formats(cluster, number):
    for node in cluster.nodes.values():
        what = f"node {node.number} has format {number}"
        wait_until(lambda n=node: n.cluster_status()["format"] == number, what, 30)


def use_newest_features(cluster, prefix):
    """A numbered event and a timer at each node."""
    for node in cluster.nodes.values():
        name, timeout = f"{prefix}/{node.number}", ("--timeout", "60s")
        node.weir("produce", "-n", name, "-d", "x", "--expect", "none", *timeout, seconds=70)
        node.weir("produce", "-n", name, "-d", "y", "--delay", "1ms", *timeout, seconds=70)
        wait_until(lambda: texts(node, "-n", name) == ["x", "y"], f"the timer of {name}", 60)


def check_upgrade(folder, first_format):
    """Node 1 is upgraded and goes back. Then all nodes are upgraded."""
    programs = Programs()
    with cluster_of(folder, *[programs.server] * 3) as cluster:
        set_formats(cluster, first_format)
        wait_for_formats(cluster, first_format)
        load = Load(cluster, programs)
        load.produce()
        producers = [Producer(cluster, number) for number in cluster.nodes]
        steps = (1, SERVER), (1, programs.server), (1, SERVER), (2, SERVER), (3, SERVER)
        for step, (number, program) in enumerate(steps):
            cluster[number].stop()
            load.produce()
            cluster[number].program = program
            cluster[number].start()
            wait_for_formats(cluster, 4)
            load.produce()
            use_newest_features(cluster, f"/new/{step}")
        ended = [producer.end() for producer in producers]
        cluster.wait_equal()
        events = [e for e in cluster.check_same_events() if e["namespace"].startswith("/in/")]
        stored = [event["id"] for event in events]
        acknowledged = set(load.wanted).union(*(ids for ids, _ in ended))
        expect(acknowledged <= set(stored), "lost", acknowledged - set(stored))
        lines = [event["data"] for event in events if event["namespace"] == "/in/all"]
        twice, said = len(lines) - len(set(lines)), sum(repeated for _, repeated in ended)
        expect(twice <= said, f"{twice} lines are there twice, but producers said {said}")
        load.wanted = stored
        load.wait()
        for node in cluster.nodes.values():
            wait_until(lambda n=node: not n.alarms(), f"no alarm at node {node.number}", 30)


@slow_test
def a_cluster_of_format_1_is_upgraded_node_by_node_and_one_goes_back(folder):
    check_upgrade(folder, 1)


@slow_test
def a_cluster_of_format_3_is_upgraded_node_by_node_and_one_goes_back(folder):
    check_upgrade(folder, 3)


@slow_test
def a_cluster_of_format_4_is_upgraded_node_by_node_and_one_goes_back(folder):
    check_upgrade(folder, 4)


def run_as(node, program):
    node.stop()
    node.program = program
    node.start()


def check_names(cluster):
    """All nodes find the same events by their indexes."""
    for name in ("/food/**", "/lines", "/numbers", "/parent"):
        first, *others = [node.events("-n", name) for node in cluster.nodes.values()]
        expect(first and all(other == first for other in others), f"{name} differs")


@slow_test
def a_node_goes_back_to_the_old_version_and_forward_again(folder):
    programs = Programs()
    with cluster_of(folder, *[SERVER] * 3) as cluster:
        work = ("consume", "--subscription", SUBSCRIPTION, "-n", "/numbers", "--output", "json")
        produce_of_everything(cluster[1], 200)
        done = ids_of(cluster[1].weir(*work, "-l", "150").lines)
        for program in (programs.server, SERVER):
            run_as(cluster[1], program)
            cluster.wait_ready()
            for node in cluster.nodes.values():
                produce_of_everything(node, 200)
            cluster.wait_equal()
            cluster.check_same_events()
            check_names(cluster)
        numbers = [event["id"] for event in cluster[1].events("-n", "/numbers")]
        done += ids_of(cluster[1].weir(*work, "-l", str(len(numbers) - len(done))).lines)
        expect_equal(sorted(done), sorted(numbers), "work done")


@slow_test
def old_nodes_join_new_ones_and_the_other_way_round(folder):
    programs = Programs()
    for name, first, second in (
        ("new", SERVER, programs.server),
        ("old", programs.server, SERVER),
    ):
        place = os.path.join(folder, name)
        os.mkdir(place)
        with cluster_of(place, first) as cluster:
            produce_of_everything(cluster[1], 200)
            cluster[1].restart()
            cluster.wait_ready()
            cluster[1].produce("/a", "after a restart")
            for number, program in ((2, second), (3, first)):
                set_up(cluster.add(number), program)
                cluster[number].start()
                cluster.wait_ready()
                produce_of_everything(cluster[number], 200)
            cluster.wait_equal()
            cluster[2].kill()
            cluster[1].produce("/a", "without 2")
            cluster[2].start()
            cluster[1].restart()
            cluster.wait_ready()
            for node in cluster.running():
                node.produce("/a", f"again from {node.number}")
            cluster.wait_equal()
            expect_equal(len(cluster.check_same_events()), 3 * 210 + 5, f"events, {name} first")


@slow_test
def an_old_node_joins_data_that_is_as_old(folder):
    """The first node has become new meanwhile."""
    programs = Programs()
    extract(PREVIOUS, folder)
    with Cluster(folder, 1, start=False) as cluster:
        os.rename(os.path.join(folder, "killed"), cluster[1].data)
        cluster.start()
        cluster[1].produce("/new", "x")
        node = cluster.add(2)
        node.program = programs.server
        node.start()
        cluster.wait_ready()
        node.produce("/new", "y")
        cluster.wait_equal()
        cluster.check_same_events()


@slow_test
def an_old_node_refuses_a_tree_but_obeys_its_removal(folder: str) -> None:
    with cluster_of(folder, Programs().server, SERVER) as cluster:
        old, new = cluster[1], cluster[2]
        names = ("/c/42", "/c/42/.a", "/c/420", "/c/42/.later")
        texts = {name: random.Random(name).randbytes(12).hex() for name in names}
        for name, text in texts.items():
            old.produce(name, text, options=("--delay", "1h") if "later" in name else ())
        cluster.wait_equal()
        words = ("rm", "--tree", "/c/42", "--yes", "--output", "json")
        expect("upgrade the node" in old.weir(*words, status=1).stderr, "no remedy")
        expect_equal(len(old.events()), 3, "events after the refusal")
        old.weir("rm", "--wait", json.loads(new.weir(*words).stdout)["removal"], seconds=60)
        files = b"".join(contents(old.data))
        found = [name for name, text in texts.items() if text.encode() in files]
        expect_equal(found, ["/c/420"], "texts in the old node's files")
        expect_equal(old.weir("timers", "list", "--output", "json").lines, [], "timers")
        cluster.check_same_events()


@slow_test
def an_old_node_refuses_a_read_that_ends_at_a_time(folder: str) -> None:
    with cluster_of(folder, Programs().server) as cluster:
        cluster[1].produce("/a", "new")
        result = cluster[1].weir("consume", "--until", "1h", status=1)
        expect(not result.stdout and "upgrade the node" in result.stderr, "no refusal", result)
        ask(cluster[1], "GET", "/events?until=1h", status=400)


@slow_test
def failures_pass_between_versions_and_old_reasons_leave_after_a_reset(folder: str) -> None:
    old_server, reason = Programs().server, random.Random(1).randbytes(24).hex()
    links = [f"link.l{number}" for number in range(16)]  # each member coordinates some
    with cluster_of(folder, old_server, SERVER) as cluster:
        old, new = cluster[1], cluster[2]

        def shown(node: Member, key: str) -> set[str]:
            return {row[key] for row in ask(node, "GET", "/followers").json()["followers"]}

        for name in links:
            ask(old, "PUT", f"/subscriptions/{name}?namespace=/a", status=201)
            post(old, f"/followers/{name}/report?ended=true&reason={reason}", status=200)
        old.produce("/b", "is stored after the notes")
        cluster.wait_equal()
        for stopped, other in (new, old), (old, new):
            stopped.stop()
            wait_until(lambda node=other: shown(node, "state") == {"stuck"}, "the states", 30)
            set_up(stopped, SERVER)
            stopped.start()
            cluster.wait_ready()
        expect(reason not in shown(new, "reason"), "a stored reason is shown")
        for name in links:
            new.weir("subscriptions", "reset", name, "--from", "end", "--yes")
        cluster.wait_equal()
        expect(found_in(contents(old.data), [reason]), "the old node has stored no reason")
        old.restart()
        cluster.wait_ready()

        def is_erased() -> bool:
            old.weir("rm", old.produce("/b", "x")[0], "--now", "--yes", seconds=60)
            return not found_in(contents(old.data), [reason])

        wait_until(is_erased, "the reason has left the files", 60)


@slow_test
def old_and_new_nodes_mend_each_other(folder):
    letters = random.Random(1)  # they must not compress: a small table holds no data to damage
    with cluster_of(folder, Programs().server, SERVER) as cluster:
        cluster[1].produce_lines("/a", (letters.randbytes(500).hex() for _ in range(5000)))
        cluster.wait_equal()
        for node in cluster.nodes.values():
            node.stop()
            damage_tables(os.path.join(node.data, "log"))
            node.start()
            cluster.wait_ready()
            wait_until(lambda n=node: reads_all(n), "everything can be read again", 30)
            repaired = node.cluster_status()["repaired_chunks"]
            expect(repaired > 0, f"nothing was repaired at node {node.number}")
        cluster.check_same_events()


@slow_test
def members_leave_and_are_retired(folder):
    """By the old command, whichever version a node is of."""
    programs = Programs()
    with cluster_of(folder, programs.server, SERVER, programs.server, SERVER) as cluster:
        for node in cluster.nodes.values():
            node.produce("/a", f"from {node.number}")
        cluster.wait_equal()
        for leaves, is_dead, gone in ((2, 3, {2, 3}), (None, 4, {2, 3, 4})):
            if leaves:
                cluster[leaves].weir("cluster", "leave", "--yes", program=programs.weir)
            cluster[is_dead].kill()
            cluster[1].weir("cluster", "retire", str(is_dead), "--yes", program=programs.weir)
            members = cluster[1].cluster_status()["members"]
            active = {member["actor"] for member in members if member["state"] == "active"}
            expect_equal(active, {1, 2, 3, 4} - gone, "active members")
        expect_equal(len(cluster[1].events()), 4, "events")


def coordinator(node, name):
    row = node.weir("subscriptions", "show", name, "--output", "json").json_lines()[0]
    return row["coordinator"]


def find_coordinated(cluster):
    """For each node, a subscription that it coordinates."""
    found = {}
    for number in range(60):
        name = f"work{number}"
        cluster[1].weir("subscriptions", "create", name, "-n", "/in/*", "--ack-wait", "2s")
        consumer = cluster[1].weir_start("consume", "--subscription", name)
        wait_until(lambda: coordinator(cluster[1], name), f"somebody coordinates {name}")
        found.setdefault(coordinator(cluster[1], name), name)
        consumer.kill()
        if len(found) == len(cluster.nodes):
            return found
    return expect(False, "one node coordinates everything", found)


@slow_test
def old_and_new_nodes_coordinate_for_each_other(folder):
    programs = Programs()
    with cluster_of(folder, programs.server, SERVER) as cluster:
        names = find_coordinated(cluster)
        wanted = cluster[1].produce_lines("/in/1", map(str, range(100)))
        cluster.wait_equal()
        for actor, name in names.items():
            done = []
            for node in cluster.nodes.values():
                for weir in (programs.weir, CLI):
                    options = ("--subscription", name, "-l", "25", "--output", "json")
                    lines = node.weir("consume", *options, program=weir).lines
                    done += ids_of(lines)
            expect_equal(sorted(done), wanted, f"work done, coordinated by node {actor}")
        for actor, name in names.items():
            other = cluster[3 - actor]
            consumer = other.weir_start("consume", "--subscription", name, "--output", "json")
            wait_until(lambda: coordinator(other, name) == actor, f"{actor} coordinates {name}")
            cluster[actor].kill()
            more = other.produce_lines("/in/2", map(str, range(20)))
            got = lambda: set(more) <= set(ids_of(consumer.stdout.lines()))
            consumer.stdout.wait(got, f"work of {name} without node {actor}", 30)
            consumer.kill()
            cluster[actor].start()
            cluster.wait_ready()
            cluster.wait_equal()


class Workers:
    """Consumers of one subscription that can each use only one node, which must forward them."""

    def __init__(self, nodes, name):
        self.nodes, self.name = nodes, name
        options = ("--subscription", name, "--output", "json")
        self.processes = [node.weir_start("consume", *options) for node in nodes]
        self.wanted = set()

    def agreed_coordinator(self):
        """The actor at which every node sees all of these consumers, or None."""
        show = ("subscriptions", "show", self.name, "--output", "json")
        rows = [node.weir(*show).json_lines()[0] for node in self.nodes]
        actors = {row["coordinator"] for row in rows}
        are_all_there = all(row["consumers"] == len(self.nodes) for row in rows)
        return actors.pop() if are_all_there and len(actors) == 1 else None

    def produce(self):
        self.wanted.update(self.nodes[0].produce_lines("/in/1", map(str, range(200))))

    def are_done(self):
        done = {id for process in self.processes for id in ids_of(process.stdout.lines())}
        return done >= self.wanted

    def work_at(self, actors):
        """Events are on their way while the consumers move to one of these nodes, and after it."""
        self.produce()
        wait_until(lambda: self.agreed_coordinator() in actors, f"a move to one of {actors}", 30)
        self.produce()
        wait_until(self.are_done, f"all work of {self.name} done", 30)

    def end(self):
        for process in self.processes:
            expect(process.is_running(), "a consumer has ended", process.stderr.text())
            process.kill()


@slow_test
def consumers_follow_a_coordinator_that_goes_and_returns(folder):
    """On the way back they leave a node that still runs, so channels end over live links."""
    old = Programs().server
    with cluster_of(folder, old, SERVER, old, SERVER) as cluster:
        for actor, name in find_coordinated(cluster).items():
            cluster.wait_equal()
            others = set(cluster.nodes) - {actor}
            workers = Workers([cluster[number] for number in others], name)
            workers.work_at({actor})
            workers.produce()
            if actor <= 2:
                cluster[actor].stop()
            else:
                cluster[actor].kill()
            workers.work_at(others)
            cluster[actor].start()
            workers.work_at({actor})
            workers.end()
            cluster.wait_ready()


def texts(node, *options):
    return [event["data"] for event in node.events(*options)]


def remove_in_every_way(node, weir, top):
    """Leaves one event, "kept", in each of four namespaces under `top`."""

    def run(*arguments):
        return node.weir(*arguments, program=weir).lines

    run("retention", "set", f"{top}/policy", "--last", "1", "--yes")
    run("produce", "-n", f"{top}/policy", "-d", "old", "-d", "kept")
    run("produce", "-n", f"{top}/ttl", "-d", "expires", "--ttl", "100ms")
    run("produce", "-n", f"{top}/ttl", "-d", "kept")
    ids = run("produce", "-n", f"{top}/id", "-d", "wrong", "-d", "kept")
    run("rm", ids[0], "--yes")
    run("produce", "-n", f"{top}/numbered", "-d", "old", "--expect", "none")
    run("rm", "--namespace", f"{top}/numbered", "--now", "--yes")
    run("produce", "-n", f"{top}/numbered", "-d", "kept", "--expect", "1")


def check_loss_is_told(node, weir, name, cursor):
    read = ("consume", "-n", name, "--from", cursor, "--output", "raw")
    node.weir(*read, "--on-gone", "fail", program=weir, status=12)
    expect_equal(node.weir(*read, program=weir).lines, ["kept"], f"events of {name}")


@slow_test
def old_and_new_nodes_obey_and_report_each_others_removals(folder):
    """Each command removes events at each node, and reads at each node."""
    programs = Programs()
    with cluster_of(folder, programs.server, SERVER) as cluster:
        cluster.wait_equal()
        cursor = cluster[1].cursor()
        pairs = [(node, weir) for node in cluster.nodes.values() for weir in (programs.weir, CLI)]
        tops = [f"/top{number}" for number in range(len(pairs))]
        for top, (node, weir) in zip(tops, pairs):
            remove_in_every_way(node, weir, top)
        for node in cluster.nodes.values():
            kept = ["kept"] * 4 * len(tops)
            wait_until(lambda: texts(node) == kept, f"the removals at node {node.number}", 30)
        cluster.wait_equal()
        for node, weir in pairs:
            for top in tops:
                for name in ("policy", "ttl", "id", "numbered"):
                    check_loss_is_told(node, weir, f"{top}/{name}", cursor)
        for node, program in ((cluster[1], SERVER), (cluster[2], programs.server)):
            run_as(node, program)
            cluster.wait_ready()
        cluster.wait_equal()
        expect_equal(len(cluster.check_same_events()), 4 * len(tops), "events after the swap")


@slow_test
def numbers_and_keys_survive_an_upgrade_node_by_node(folder):
    """The leader is an old node at first and a new one in the end."""
    programs = Programs()
    with cluster_of(folder, *[programs.server] * 3) as cluster:
        count = 0
        for upgraded in cluster.nodes.values():
            run_as(upgraded, SERVER)
            cluster.wait_ready()
            for node in cluster.nodes.values():
                for weir in (programs.weir, CLI):
                    produce = ("produce", "-n", "/account", "-d", str(count + 1))
                    node.weir(*produce, f"--expect={count}", f"--key=k{count}", program=weir)
                    node.weir(*produce, f"--expect={count}", program=weir, status=10)
                    node.weir(*produce, "--key=k0", program=weir)
                    count += 1
                    read = ("consume", "-n", "/account", "--linearizable", "--output", "raw")
                    wanted = [str(number) for number in range(1, count + 1)]
                    forward = node.weir(*read, "--from-number", "1", program=weir).lines
                    backward = node.weir(*read, "--backwards", program=weir).lines
                    expect_equal((forward, backward), (wanted, wanted[::-1]), "events by number")
        cluster.wait_equal()


if __name__ == "__main__":
    main()
