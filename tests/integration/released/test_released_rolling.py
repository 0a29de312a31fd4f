#!/usr/bin/env python3
"""A cluster of the last release is upgraded as docs/upgrading.md says, while its clients all work.

Access is on, and the clients have only the rights that they need. The workers, the link and the
projection stay old until all nodes are upgraded. Before that, all nodes go back once. The features
of the new format are refused until the cluster takes it, and then work beside the load.
"""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import sqlite3
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Any
from unittest import mock

from harness.cluster import Cluster, Member, secret_env
from harness.logins import Provider
from harness.mqtt import Connection, Mqtt, persistent
from harness.released import Programs
from harness.weir_test import (
    CLI,
    ENVIRONMENT,
    SERVER,
    SLOWNESS,
    Process,
    event_key,
    expect,
    expect_equal,
    main,
    run_weir,
    slow_test,
    wait_until,
)
from upgrade_load import PATIENCE, Producer, check_copies, expect_same, hosts_of

Event = dict[str, Any]

RELEASED_FORMAT, NEWEST_FORMAT = 4, 5
ADMIN_TOKEN = "weir_" + "A" * 43
INPUT = ("-n", "/in/**")
PACE = 10
TIMEOUT = ("--timeout", f"{PATIENCE}s")
HOPELESS = "/in/hopeless"
LOCAL_KEY = ("produce", "-n", "/in/local", "-d", "1", "--key", "scan-1", "--local")

# Arguments: the journal and the worker's name. Every tenth job fails at its first attempt.
JOB = f"""
read -r number
case $WEIR_NAMESPACE:$number:$WEIR_ATTEMPT in
  {HOPELESS}:* | *7:1) echo "failed $WEIR_ID $2" >> "$1"; exit 1 ;;
esac
echo "done $WEIR_ID $2" >> "$1"
"""

# The tables accept an event twice, so that a repeated event shows.
PROJECTION = """
namespaces: ['/in/**']
tables: [applied, totals]
setup: >
  CREATE TABLE applied (id text);
  CREATE TABLE totals (namespace text PRIMARY KEY, total bigint)
events:
  '*':
    - INSERT INTO applied VALUES (:id)
    - >
      INSERT INTO totals VALUES (:namespace, :data)
      ON CONFLICT (namespace) DO UPDATE SET total = total + excluded.total
"""


def ids_of(events: Iterable[Event]) -> list[str]:
    return [event["id"] for event in events]


def original_ids(target: Member, pattern: str) -> list[str]:
    return [copy["attributes"]["original-id"] for copy in target.events("-n", pattern)]


def wait_until_ready(node: Member) -> None:
    """A node refuses even the request for its status until it knows the tokens."""

    def may_produce() -> bool:
        result = node.weir("cluster", "status", "-o", "json", status=None)
        return result.status == 0 and json.loads(result.stdout)["may_produce"]

    wait_until(may_produce, f"{node.folder} may produce", PATIENCE)


def add_token(node: Member, weir: str, name: str, *rights: str) -> str:
    """Returns the path of the token's file."""
    path = pathlib.Path(node.folder, f"{name}.token")
    path.touch(0o600)
    path.write_text(node.weir("access", "add", name, *rights, program=weir).stdout, "ascii")
    return str(path)


class KeyedProducer:
    """Produces 1, 2, ... with a key and an expected version, each at two nodes in turn.

    Unlike a long-running producer, it returns to a node that has been upgraded.
    """

    namespace = "/in/keyed"

    def __init__(self, weir: str, addresses: list[str], token: str) -> None:
        self.weir, self.addresses, self.token = weir, addresses, token
        self.ids: list[str] = []
        self.finishing = threading.Event()
        self.sending = concurrent.futures.ThreadPoolExecutor(1).submit(self._send)

    def _produce(self, number: int, hosts: str) -> str:
        event = ("-n", self.namespace, "-d", str(number))
        conditions = ("--key", f"key-{number}", "--expect", str(number - 1))
        command = ("-H", hosts, "--token-file", self.token, "produce", *event, *conditions)
        result = run_weir(*command, *TIMEOUT, program=self.weir, seconds=2 * PATIENCE)
        return result.stdout.split()[0]

    def _send(self) -> None:
        while not self.finishing.wait(2 * SLOWNESS / PACE):
            number = len(self.ids) + 1
            first, second = (
                self._produce(number, self.addresses[(number + n) % 3]) for n in (0, 1)
            )
            expect_equal(second, first, f"the id of the repeated key {number}")
            self.ids.append(first)

    def wait_for_progress(self) -> None:
        wanted = len(self.ids) + 1 + len(self.addresses)
        wait_until(lambda: self.sending.done() or len(self.ids) >= wanted, "keyed events", PATIENCE)
        if self.sending.done():
            self.sending.result()

    def finish(self) -> None:
        self.finishing.set()
        self.sending.result()

    def check(self, node: Member) -> None:
        found = [(e["id"], e["number"], int(e["data"])) for e in node.events("-n", self.namespace)]
        expect_equal(found, [(id_, n, n) for n, id_ in enumerate(self.ids, 1)], "keyed events")


class Installation:
    """The clients of a cluster, and of a site that is linked with it in both directions."""

    def __init__(self, cluster: Cluster, site: Member, weir: str) -> None:
        self.cluster, self.site = cluster, site
        self.journal = pathlib.Path(cluster.folder, "journal")
        self.database = pathlib.Path(cluster.folder, "totals.db")
        self.definition = pathlib.Path(cluster.folder, "totals.yaml")
        self.journal.touch()
        self.definition.write_text(PROJECTION, "ascii")
        orders = ((1, 2, 3), (2, 3, 1), (3, 1, 2))
        self.addresses = [hosts_of(cluster[number] for number in order) for order in orders]

        node, link = cluster[1], ("--link", "site")
        self.writer = writer = add_token(node, weir, "writer", "--produce", "/in/**")
        self.reader = add_token(node, weir, "reader", "--consume", "/in/**")
        self.link_tokens = (
            add_token(node, weir, "link", *link, "--consume", "/in/**", "--produce", "/site/**"),
            add_token(site, weir, "link", *link, "--consume", "/site/**", "--produce", "/in/**"),
        )
        cluster.wait_equal(PATIENCE)

        plain = ("--token-file", writer, "--replicas", "2", *TIMEOUT)
        numbered = ("--token-file", writer, "--expect", "none")
        self.keyed = KeyedProducer(weir, self.addresses, writer)
        self.producers = [
            Producer(weir, self.addresses[0], "/in/plain/1", *plain, pace=PACE),
            Producer(weir, self.addresses[2], "/in/plain/3", *plain, pace=PACE),
            Producer(weir, self.addresses[0], "/in/numbered/1", *numbered, pace=PACE),
            Producer(weir, self.addresses[1], "/in/numbered/2", *numbered, pace=PACE),
        ]
        self.site_producer = Producer(weir, hosts_of([site]), "/site/a", "--expect", "0", pace=PACE)
        self.tail = self.start(weir, 0, self.reader, "consume", "--tail", *INPUT, "-o", "json")
        self.start_followers(weir, "old")

    def start(self, weir: str, first: int, token: str, *arguments: str) -> Process:
        return Process([weir, "-H", self.addresses[first], "--token-file", token, *arguments])

    def start_new_producer(self) -> None:
        """It has one address, so that it repeats a line there for as long as the node is away."""
        hosts, options = hosts_of([self.cluster[2]]), ("--token-file", self.writer)
        self.new_producer = Producer(CLI, hosts, "/in/plain/new", *options, pace=PACE)
        self.new_producer.wait_for_progress()

    def start_followers(self, weir: str, age: str) -> None:
        work = ("exec", "--subscription", "jobs", *INPUT, "--group-key", "namespace")
        work += ("--attempts", "4", "--retry-delay", "20ms", "--ack-wait", f"{10 * SLOWNESS}s")
        work += ("--", "sh", "-c", JOB, "job", str(self.journal))
        link = ("link", "run", "site", "--send", "/in/**", "--receive", "/site/**")
        link += ("--remote", hosts_of([self.site]), "--remote-token-file", self.link_tokens[1])
        project = ("project", str(self.definition), "--to", f"sqlite:{self.database}")
        self.workers = [f"{age}-1", f"{age}-2"]
        self.followers = [
            self.start(weir, 0, self.reader, *work, self.workers[0]),
            self.start(weir, 2, self.reader, *work, self.workers[1]),
            self.start(weir, 0, self.link_tokens[0], *link),
            self.start(weir, 0, self.reader, *project),
        ]

    def stop_followers(self) -> None:
        self.expect_running()
        for process in self.followers:
            process.signal(signal.SIGTERM)
            expect_equal(process.wait(PATIENCE), 128 + signal.SIGTERM, str(process.arguments))

    def expect_running(self) -> None:
        for process in (self.tail, *self.followers):
            expect(process.is_running(), "a client has ended", process.arguments)

    def jobs(self, outcome: str, worker: str = "") -> list[str]:
        """The ids in the journal, of the workers whose name begins with `worker`."""
        rows = [line.split() for line in self.journal.read_text("ascii").split("\n")[:-1]]
        return [id_ for how, id_, name in rows if how == outcome and name.startswith(worker)]

    def parked_ids(self) -> list[str]:
        return [e["attributes"]["was"] for e in self.cluster[1].events("-n", "/$weir/parked/jobs")]

    def tailed_events(self) -> list[Event]:
        return [json.loads(line) for line in self.tail.stdout.lines()]

    def query(self, statement: str) -> list[tuple]:
        with contextlib.closing(sqlite3.connect(self.database, timeout=PATIENCE)) as database:
            return database.execute(statement).fetchall()

    def projected_ids(self) -> list[str]:
        if not self.query("SELECT name FROM sqlite_master WHERE name = 'applied'"):
            return []
        return [id_ for (id_,) in self.query("SELECT id FROM applied ORDER BY rowid")]

    def wait_for(self, what: str, wanted: Iterable[str], found: Callable[[], list[str]]) -> None:
        missing = set(wanted)

        def has_all() -> bool:
            self.expect_running()
            missing.difference_update(found())
            return not missing

        try:
            wait_until(has_all, what, PATIENCE)
        finally:
            if missing:
                print(f"# {len(missing)} events are missing, first {sorted(missing)[:5]}")

    def wait_for_producers(self) -> None:
        self.keyed.wait_for_progress()
        wanted = [
            (producer, producer.sent + 5) for producer in (*self.producers, self.site_producer)
        ]
        for producer, count in wanted:
            producer.process.stdout.wait_count(count, PATIENCE)

    def wait_for_followers(self) -> None:
        """Each of them handles all events that exist now."""
        node, site = self.cluster[1], self.site
        ids, site_ids = ids_of(node.events(*INPUT)), ids_of(site.events("-n", "/site/**"))
        self.wait_for("the tail", ids, lambda: ids_of(self.tailed_events()))
        self.wait_for("the jobs", ids, lambda: self.jobs("done") + self.parked_ids())
        self.wait_for("the link to the site", ids, lambda: original_ids(site, "/in/**"))
        self.wait_for("the link from the site", site_ids, lambda: original_ids(node, "/site/**"))
        self.wait_for("the projection", ids, self.projected_ids)

    def wait_for_progress(self) -> None:
        """Each client works, a job is parked, and no node has an alarm."""
        done = {worker: len(self.jobs("done", worker)) for worker in self.workers}
        self.cluster[1].produce(HOPELESS, "0")
        self.wait_for_producers()
        self.wait_for_followers()
        wait_until(
            lambda: all(len(self.jobs("done", worker)) > done[worker] for worker in done),
            "each worker has done another job",
            PATIENCE,
        )
        for node in (*self.cluster.nodes.values(), self.site):
            wait_until(lambda node=node: not node.alarms(), f"no alarm at {node.folder}", PATIENCE)

    def finish(self) -> None:
        """Ends the producers, and waits until the followers have caught up."""
        self.new_producer.wait_for_progress()
        for producer in (self.keyed, *self.producers, self.new_producer, self.site_producer):
            producer.finish()
        self.cluster.wait_equal(PATIENCE)
        self.wait_for_followers()

        def is_idle() -> bool:
            [row] = self.cluster[1].weir("subscriptions", "show", "jobs", "-o", "json").json_lines()
            return row["lag_events"] == 0

        wait_until(is_idle, "all jobs are acknowledged", PATIENCE)
        for node in (*self.cluster.nodes.values(), self.site):
            node.weir("followers", "--check")
        self.stop_followers()
        self.cluster.wait_equal(PATIENCE)


def restart_as(installation: Installation, node: Member, program: str) -> None:
    node.stop(PATIENCE)
    if node is not installation.site:
        installation.wait_for_producers()
    node.program = program
    wait_until_ready(node.start(PATIENCE))
    installation.wait_for_progress()


def upgrade_format(*nodes: Member) -> None:
    nodes[0].weir("cluster", "upgrade", "--yes", seconds=PATIENCE)
    expect_equal({node.cluster_status()["format"] for node in nodes}, {NEWEST_FORMAT}, "formats")


def expect_versions(cluster: Cluster, program: str) -> None:
    """Each node sees all members with the version of this program, and has the released format."""
    version = run_weir("--version", program=program).stdout.split()[1]
    for node in cluster.nodes.values():
        status = node.cluster_status()
        versions = [member["version"] for member in status["members"]]
        expect_equal(versions, [f"weir {version}"] * len(cluster.nodes), "the members' versions")
        expect_equal(status["format"], RELEASED_FORMAT, "the format")


def expect_new_features_refused(node: Member, provider: Provider) -> None:
    with Connection(node.port) as device:
        reasons = [device.connect(password=ADMIN_TOKEN).reason]
    for command in LOCAL_KEY, ("access", "trust", "company", *provider.trust_options):
        reasons.append(node.weir(*command, status=1).stderr)
    expect(all("weir cluster upgrade" in reason for reason in reasons), "no remedy", reasons)


def wait_for_events(cluster: Cluster, namespace: str) -> None:
    for node in cluster.nodes.values():
        wait_until(lambda node=node: node.events("-n", namespace), namespace, PATIENCE)


def begin_with_new_features(cluster: Cluster, provider: Provider) -> None:
    """Node 2 stores a local key, a login's rule, a device's session and its retained value."""
    node = cluster[2]
    node.weir(*LOCAL_KEY)
    node.weir("access", "trust", "company", *provider.trust_options, seconds=PATIENCE)
    rights = ("--produce", "/in/{name}", "--read", "/in/{name}", "--read", "/commands/{name}")
    node.weir("access", "add", "devices", "--from", "company", "--anyone", *rights)
    with persistent(node.port, "door", password=provider.token("door")) as device:
        device.subscribe("commands/door")
        device.publish("in/door", "7", qos=2, retain=True)
        device.disconnect()
    node.produce("/commands/door", "open")
    wait_for_events(cluster, "/commands/door")


def check_new_features(cluster: Cluster, provider: Provider) -> None:
    """They hold at every node."""
    jwt = provider.token("door")
    [stored] = cluster[2].events("-n", "/in/local")
    for node in cluster.nodes.values():
        [answer] = node.weir(*LOCAL_KEY, "-o", "json").json_lines()
        expect(answer["repeated"] and answer["id"] == stored["id"], "not a repeat", answer)
        read = node.weir("consume", "-n", "/in/door", "-o", "raw", env={"WEIR_TOKEN": jwt})
        expect_equal(read.lines, ["7"], "the device's messages")
        with Mqtt(node.port, password=jwt) as panel:
            panel.subscribe("in/door")
            value = panel.receive()
            expect_equal((value.payload, value.retain), (b"7", True), "the retained value")
    with persistent(cluster[3].port, "door", password=jwt) as device:
        expect_equal(device.receive().payload, b"open", "the command in the device's session")


def fire_timer(node: Member) -> str:
    """Returns the timer's id."""
    [timer] = node.produce("/in/timer", "1", options=("--delay", "500ms"))
    wait_until(lambda: node.events("-n", "/in/timer"), "the timer has fired", PATIENCE)
    return timer


def expect_in_order(ids: list[str], events: list[Event], what: str) -> None:
    """Each event is there once, and each namespace has the order of the log.

    Plain events of different actors can be concurrent, so they are ordered only within their actor.
    """
    expect_same(ids, ids_of(events), what)
    places = {id_: place for place, id_ in enumerate(ids)}
    previous: dict[tuple, Event] = {}
    for event in events:
        key = (event["namespace"], None if event.get("number") else event_key(event["id"])[1])
        before = previous.get(key, event)
        expect(places[before["id"]] <= places[event["id"]], f"{what} are swapped", before, event)
        previous[key] = event


def check_jobs(installation: Installation, events: list[Event], saved: list[str]) -> None:
    """A job may come again after a restart, but not if it is among the long finished `saved`."""
    done = installation.jobs("done")
    hopeless = [event for event in events if event["namespace"] == HOPELESS]
    jobs = [event for event in events if event["namespace"] != HOPELESS]
    expect_in_order(list(dict.fromkeys(done)), jobs, "finished jobs")
    expect_same(set(installation.parked_ids()), ids_of(hopeless), "parked jobs")
    for age in ("old", "new"):
        expect(set(installation.jobs("failed", age)) & set(done), f"no {age} worker had a retry")
    expect_same(set(installation.jobs("done", "new")) & set(saved), [], "jobs before the position")
    print(f"# {len(jobs)} jobs, {len(done) - len(jobs)} repeats")


def check_projection(installation: Installation, events: list[Event]) -> None:
    expect_in_order(installation.projected_ids(), events, "projected events")
    totals: dict[str, int] = defaultdict(int)
    for event in events:
        totals[event["namespace"]] += int(event["data"])
    expect_equal(dict(installation.query("SELECT * FROM totals")), totals, "totals")
    expect(installation.query("SELECT * FROM weir_definitions"), "the definition is not recorded")


def check_events(installation: Installation, events: list[Event]) -> None:
    node, site = installation.cluster[1], installation.site
    installation.cluster.check_same_events()
    for producer in (installation.keyed, *installation.producers, installation.new_producer):
        producer.check(node)
    installation.site_producer.check(site)
    tailed = installation.tailed_events()
    expect_in_order(ids_of(tailed), events, "the tail's events")
    expect_same(map(json.dumps, tailed), map(json.dumps, events), "the tail's contents")
    for source, target, pattern in ((node, site, "/in/**"), (site, node, "/site/**")):
        check_copies(source, target, pattern)
        originals = source.events("-n", pattern)
        expect_in_order(original_ids(target, pattern), originals, f"the copies of {pattern}")


def upgrade_and_check(installation: Installation, old: Programs, provider: Provider) -> None:
    cluster, site = installation.cluster, installation.site
    backup = os.path.join(cluster.folder, "backup")
    installation.wait_for_progress()
    cluster[1].weir("backup", backup, program=old.weir, seconds=PATIENCE)

    for program in (SERVER, old.server):
        for node in cluster.nodes.values():
            restart_as(installation, node, program)
        expect_versions(cluster, program)
        if program == SERVER:
            expect_new_features_refused(cluster[1], provider)
    for number in (1, 2):
        restart_as(installation, cluster[number], SERVER)
    saved = installation.jobs("done")
    restart_as(installation, cluster[3], SERVER)
    installation.start_new_producer()
    upgrade_format(*cluster.nodes.values())
    begin_with_new_features(cluster, provider)
    restart_as(installation, cluster[2], SERVER)
    check_new_features(cluster, provider)

    installation.stop_followers()
    installation.wait_for_producers()
    installation.start_followers(CLI, "new")
    installation.wait_for_progress()
    timer = fire_timer(cluster[2])
    restart_as(installation, site, SERVER)
    upgrade_format(site)
    installation.wait_for_progress()
    cluster[1].weir("backup", backup, seconds=PATIENCE)
    run_weir("backup", "--verify", backup, seconds=PATIENCE)
    installation.finish()

    events = cluster[1].events(*INPUT)
    fired = [event["attributes"] for event in events if event["namespace"] == "/in/timer"]
    expect_equal(fired, [{"timer": timer}], "the timer's events")
    check_events(installation, events)
    check_jobs(installation, events, saved)
    check_projection(installation, events)


@slow_test
def clients_work_while_nodes_and_followers_are_upgraded(folder: str) -> None:
    old = Programs()
    admin_token = pathlib.Path(folder, "admin.token")
    admin_token.touch(0o600)
    admin_token.write_text(ADMIN_TOKEN, "ascii")
    env = {**secret_env(folder), "WEIR_ADMIN_TOKEN_FILE": str(admin_token)}
    site = Member(os.path.join(folder, "site"), env=env)
    with (
        mock.patch.dict(ENVIRONMENT, WEIR_TOKEN=ADMIN_TOKEN),
        Cluster(folder, 3, start=False, env=env) as cluster,
        Provider(folder) as provider,
    ):
        nodes = [*cluster.nodes.values(), site]
        for node in nodes:
            node.program = old.server
            node.start(PATIENCE)
        for node in nodes:
            wait_until_ready(node)
        installation = Installation(cluster, site, old.weir)
        try:
            upgrade_and_check(installation, old, provider)
        finally:
            installation.keyed.finishing.set()
        for node in nodes:
            node.weir("consume", *INPUT, env={"WEIR_TOKEN": ""}, status=1)


if __name__ == "__main__":
    main()
