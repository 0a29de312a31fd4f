#!/usr/bin/env python3
"""A cluster of version 1.0.0 is upgraded as docs/upgrading.md says, while its clients all work."""

import gzip
import json
import os
import pathlib
import signal
import sys

from harness.cluster import Cluster, Member, secret_env
from harness.released import Programs
from harness.weir_test import CLI, ROOT, SERVER, Process
from harness.weir_test import expect, expect_equal, main, run_weir, slow_test, wait_until
from upgrade_load import PATIENCE, Producer, check_copies, expect_same, hosts_of

WITH_SERVER = {"PATH": os.path.dirname(SERVER)}
INPUT = ("-n", "/in/**")

PROCESSOR = """
import sys
from weir import Append, Weir

def notify(event):
    return [Append("/notices" + event.namespace, [event.id])]

Weir(*(f"http://{host}" for host in sys.argv[1].split(","))).process("/position", "/in/**", notify)
"""


def printed_ids(*consumers: Process) -> list[str]:
    return [json.loads(line)["id"] for process in consumers for line in process.stdout.lines()]


class Installation:
    """The clients of a cluster, and of a site that is linked with it in both directions."""

    def __init__(self, cluster: Cluster, site: Member, old: Programs) -> None:
        self.cluster, self.site, self.marks = cluster, site, 0
        self.backup = os.path.join(cluster.folder, "backup")
        self.archive = os.path.join(cluster.folder, "archive/")
        self.hosts = hosts_of(cluster.nodes.values())
        self.producers = []
        for order in ((1, 2, 3), (2, 3, 1), (3, 1, 2)):
            hosts = hosts_of(cluster[number] for number in order)
            self.producers += [
                Producer(old.weir, hosts, f"/in/plain/{order[0]}"),
                Producer(old.weir, hosts, f"/in/numbered/{order[0]}", "--expect", "none"),
            ]
        self.site_producer = Producer(old.weir, hosts_of([site]), "/site/sales")
        self.tail = self.start(old.weir, "consume", "--tail", *INPUT, "--output", "json")
        self.workers: list[Process] = []
        self.start_followers(old.weir, old.source)

    def start(self, weir: str, *arguments: str) -> Process:
        return Process([weir, "-H", self.hosts, *arguments])

    def start_followers(self, weir: str, source: str) -> None:
        follow = ("--follow", "--every", "1s")
        link = ("--remote", hosts_of([self.site]), "--send", "/in/**", "--receive", "/site/**")
        work = ("consume", "--subscription", "jobs", *INPUT, "--output", "json")
        package = {"PYTHONPATH": os.path.join(source, "clients", "python")}
        workers = [self.start(weir, *work) for _ in range(2)]
        self.workers += workers
        self.followers = [
            *workers,
            self.start(weir, "link", "run", "site", *link),
            self.start(weir, "backup", self.backup, *follow, "--keep", "7d"),
            self.start(weir, "export", self.archive, *follow, *INPUT, "--bookmark", "export.in"),
            Process([sys.executable, "-B", "-c", PROCESSOR, self.hosts], env=package),
        ]

    def stop_followers(self) -> None:
        for process in self.followers:
            expect(process.is_running(), "a follower has ended", process.arguments)
            process.signal(signal.SIGTERM)
            process.wait(PATIENCE)

    def generations(self) -> list[dict]:
        listing = run_weir("backup", "--list", self.backup, "--output", "json", status=None)
        return listing.json_lines()

    def archived_ids(self) -> list[str]:
        files = pathlib.Path(self.archive).rglob("[!.]*.gz")
        lines = [line for path in files for line in gzip.decompress(path.read_bytes()).splitlines()]
        return [row["id"] for row in map(json.loads, lines) if "id" in row]

    def wait_for_producers(self) -> None:
        for producer in (*self.producers, self.site_producer):
            producer.wait_for_progress()

    def wait_for_followers(self) -> None:
        """Each of them handles an event that is produced now."""
        self.marks += 1
        node, name = self.cluster[1], f"mark/{self.marks}"
        [mark] = node.produce(f"/in/{name}", "x")
        self.site.produce(f"/site/{name}", "x")
        for follower, has_mark in {
            "the tail": lambda: mark in self.tail.stdout.text(),
            "a worker": lambda: any(mark in worker.stdout.text() for worker in self.workers),
            "the link to the site": lambda: self.site.events("-n", f"/in/{name}"),
            "the link from the site": lambda: node.events("-n", f"/site/{name}"),
            "the processor": lambda: node.events("-n", f"/notices/in/{name}"),
            "the archive": lambda: mark in self.archived_ids(),
        }.items():
            wait_until(has_mark, f"{follower} has {name}", PATIENCE)
        self.wait_for_backup_point()

    def wait_for_backup_point(self) -> None:
        before = [row["last_point"] for row in self.generations()]
        self.cluster[1].produce("/wakes/backup", "x")
        wait_until(
            lambda: any(row["last_point"] not in (None, *before) for row in self.generations()),
            "the backup has another point",
            PATIENCE,
        )

    def finish(self) -> None:
        """Ends the producers, and then the followers when they have caught up."""
        for producer in (*self.producers, self.site_producer):
            producer.finish()
        self.cluster.wait_equal(PATIENCE)
        self.wait_for_followers()
        ids = {event["id"] for event in self.cluster[1].events(*INPUT)}
        wait_until(lambda: set(printed_ids(*self.workers)) == ids, "all jobs are done", PATIENCE)
        self.cluster.wait_equal(PATIENCE)
        for _ in range(2):  # the first point may have begun earlier
            self.wait_for_backup_point()
        self.stop_followers()
        self.cluster.wait_equal(PATIENCE)


def check_nothing_is_lost(installation: Installation) -> None:
    cluster, site = installation.cluster, installation.site
    node, everything = cluster[1], cluster.check_same_events()
    for producer in installation.producers:
        producer.check(node)
    installation.site_producer.check(site)
    check_copies(node, site, "/in/**")
    check_copies(site, node, "/site/**")

    events = node.events(*INPUT)
    ids = [event["id"] for event in events]
    expect_same(printed_ids(installation.tail), ids, "the tail's events")
    expect_same((notice["data"] for notice in node.events("-n", "/notices/**")), ids, "notices")
    expect_same(installation.archived_ids(), ids, "archived events")
    expect_equal([row["generation"] for row in installation.generations()], [1], "generations")

    restored = Member(os.path.join(cluster.folder, "restored"))
    restore = ("restore", installation.backup, "--data-dir", restored.data)
    run_weir(*restore, env=WITH_SERVER, seconds=PATIENCE)
    wait_until(restored.start().may_produce, "a cluster is founded", PATIENCE)
    patterns = (*INPUT, "-n", "/site/**", "-n", "/notices/**")
    found, wanted = (map(json.dumps, server.events(*patterns)) for server in (restored, node))
    expect_same(found, wanted, "restored events")

    imported = Member(os.path.join(cluster.folder, "imported"))
    wait_until(imported.start().may_produce, "a cluster is founded", PATIENCE)
    imported.weir("import", installation.archive, seconds=PATIENCE)
    check_copies(node, imported, "/in/**")
    print(f"# checked {len(everything)} events")


@slow_test
def nothing_is_lost_while_nodes_and_then_followers_are_upgraded(folder: str) -> None:
    old = Programs("c074c96")
    site = Member(os.path.join(folder, "site"))
    with Cluster(folder, 3, start=False, env=secret_env(folder)) as cluster:
        nodes = [*cluster.nodes.values(), site]
        for node in nodes:
            node.program = old.server
            node.start()
        for node in nodes:
            wait_until(node.may_produce, "the node may produce", PATIENCE)
        installation = Installation(cluster, site, old)
        installation.wait_for_producers()
        installation.wait_for_followers()

        for node in nodes:
            node.stop(PATIENCE)
            for producer in installation.producers:
                producer.wait_for_progress()
            node.program = SERVER
            wait_until(node.start().may_produce, "the upgraded node may produce", PATIENCE)
            installation.wait_for_producers()
            installation.wait_for_followers()

        installation.stop_followers()
        installation.start_followers(CLI, ROOT)
        installation.wait_for_producers()
        installation.wait_for_followers()
        installation.finish()
        check_nothing_is_lost(installation)


if __name__ == "__main__":
    main()
