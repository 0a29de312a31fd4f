#!/usr/bin/env python3
"""No reader gets an effect before its cause.

Orders are placed at node 1, paid at node 2 once they have arrived there, and read at node 3.
To keep a cause from node 3, the proxy drops the chunks of actor 1 on all links to that node.
"""

import contextlib
import http.client
import itertools
import json
import os
import pathlib
import sqlite3
from collections.abc import Callable, Iterator
from types import SimpleNamespace

from harness import metrics
from harness.cluster import Cluster, Member, Node
from harness.http_requests import LINES, ask, post
from harness.nginx import start_nginx
from harness.released import Programs
from harness.sick_node import cluster_on_small_disks, fill_disk
from harness.weir_test import (
    SERVER,
    SLOWNESS,
    Process,
    Server,
    event_key,
    expect,
    expect_equal,
    free_port,
    main,
    slow_test,
    test,
    wait_until,
)
from steady_clients import place_subscription

PATIENCE = 60
LONG_TIMEOUT = "20s"  # so that a busy machine gives no cause up
ORDERS = ("-n", "/orders/**")
SKIPPED = "weir_causes_skipped_total"
CHUNKS_OF_ACTOR_1 = bytes([104, 0, 1])  # the kind, id and actor, after the head of the array
PLAIN, NUMBERED, ON_ALL_NODES = "", "?expect=any", "?replicas=3"
ALL_MIXES = tuple(itertools.product((PLAIN, NUMBERED), repeat=2))  # of cause and effect

PROJECTION = """
namespaces: ['/orders/**']
tables: [orders, steps]
setup: |
  CREATE TABLE orders (id text PRIMARY KEY, state text);
  CREATE TABLE steps (step text)
events:
  Placed:
    - INSERT INTO orders VALUES (:namespace.2, 'unpaid')
    - INSERT INTO steps VALUES (:data)
  Paid:
    - UPDATE orders SET state = 'paid' WHERE id = :namespace.2
    - INSERT INTO steps VALUES (:data)
  Noted: INSERT INTO steps VALUES (:data)
"""


class Shop:
    """Writes the orders. The data of each event is a step, such as "Paid 7"."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.numbers = itertools.count(1)
        self.steps: dict[str, str] = {}  # with their ids
        self.withholds = False
        cluster.proxy.drops = self.drops

    def drops(self, receiver: int, message: bytes) -> bool:
        return self.withholds and receiver == 3 and message[1:4] == CHUNKS_OF_ACTOR_1

    def write(self, node: int, kind: str, order: int, query: str = PLAIN) -> str:
        """Returns the step. A numbered write is repeated while there is no leader."""
        step, target = f"{kind} {order}", f"/events/orders/{order}/{kind}{query}"
        body = json.dumps({"data": step, "attributes": {"type": kind}})
        headers = {**LINES, "Idempotency-Key": kind} if query == NUMBERED else LINES

        def store() -> str | None:
            answer = ask(self.cluster[node], "POST", target, body, headers, None, PATIENCE)
            if query == NUMBERED and answer.status in (503, 520):
                return None
            expect(answer.status in (200, 201), f"{step} is not stored as asked", answer)
            return str(answer.json()["id"])

        self.steps[step] = wait_until(store, f"{step} is stored", PATIENCE)
        return step

    def sell(self, mixes: tuple[tuple[str, ...], ...] = ALL_MIXES) -> None:
        """A payment names no parent or cursor, so only its node knows of its cause."""
        for cause, effect in mixes:
            order = next(self.numbers)
            placed = self.write(1, "Placed", order, cause)
            target = f"/events/orders/{order}/Placed?follow&limit=1"
            shown = ask(self.cluster[2], "GET", target, seconds=PATIENCE)
            expect_equal(steps_of(shown.body.decode().splitlines()), [placed], "at node 2")
            self.write(2, "Paid", order, effect)

    def note(self, node: int, query: str = PLAIN) -> str:
        return self.write(node, "Noted", next(self.numbers), query)

    def sell_without_causes(self) -> None:
        """Node 3 has stored the last payment, but gets no placements until `supply`."""
        self.withholds = True
        self.sell(((PLAIN, NUMBERED), (PLAIN, ON_ALL_NODES)))

    def supply(self) -> None:
        self.withholds = False
        self.cluster.proxy.cut_all()  # new links ask for the dropped chunks again


@contextlib.contextmanager
def open_shop(folder: str, timeout: str = LONG_TIMEOUT, old: int = 0) -> Iterator[Shop]:
    """The node with the number `old` runs the previous release."""
    options = ("--start-wait=500ms", f"--cluster-timeout={timeout}")
    with Cluster(folder, 3, *options, start=False) as cluster:
        if old:
            cluster[old].program = Programs().server
        shop = Shop(cluster)
        cluster.start()
        shop.note(1, NUMBERED)
        wait_until(lambda: len(cluster[1].cluster_status()["voters"]) == 3, "voters", PATIENCE)
        cluster.wait_equal()
        yield shop


# --- Readers: each returns the steps that it has got so far ---------------------------------------

Reader = Callable[[], list[str]]


def steps_of(lines: list[str]) -> list[str]:
    return [line["data"] for line in map(json.loads, filter(None, lines)) if "data" in line]


def tail(node: Server) -> Reader:
    return node.weir_start("consume", *ORDERS, "--tail", "-o", "raw").stdout.lines


def http_tail(node: Server) -> Reader:
    """It does not outlive a restart of its node."""
    url = f"http://127.0.0.1:{node.port}/events?namespace=/orders/**&follow"
    curl = Process(["curl", "-sSN", "--noproxy", "*", url])
    return lambda: steps_of(curl.stdout.lines())


def resumed_reads(node: Server) -> Reader:
    steps: list[str] = []
    cursor_file = os.path.join(node.folder, "cursor")

    def read() -> list[str]:
        steps.extend(event["data"] for event in node.events(*ORDERS, "--cursor-file", cursor_file))
        return steps

    return read


def proxied_reads(cluster: Cluster) -> Reader:
    """Resumed reads through nginx, which sends each one to another node: 3, 1, 3, 2 and so on."""
    proxy, turns = SimpleNamespace(port=free_port()), itertools.cycle((3, 1, 3, 2))
    routes = [
        f"location /{number}/ {{ proxy_pass http://127.0.0.1:{node.port}/; }}"
        for number, node in cluster.nodes.items()
    ]
    start_nginx(cluster.folder, "proxy_http_version 1.1;" + "\n".join(routes), proxy.port)
    steps: list[str] = []
    cursor = "beginning"

    def read() -> list[str]:
        nonlocal cursor
        target = f"/{next(turns)}/events?namespace=/orders/**&from={cursor}"
        lines = ask(proxy, "GET", target).body.decode().splitlines()
        steps.extend(steps_of(lines))
        cursor = json.loads(lines[-1])["cursor"]
        return steps

    return read


def keyed_worker(node: Node) -> Reader:
    """Returns the first deliveries of a subscription that this node coordinates."""

    def create(number: int) -> str:
        node.weir("subscriptions", "create", f"orders-{number}", *ORDERS, "--group-key", "2")
        return f"orders-{number}"

    name = place_subscription(node, node, create)
    worker = node.weir_start("consume", "--subscription", name, "--no-create", "-o", "raw")
    return lambda: list(dict.fromkeys(worker.stdout.lines()))


def select(node: Server, query: str) -> list[str]:
    path = os.path.join(node.folder, "shop.db")
    with contextlib.closing(sqlite3.connect(path, timeout=PATIENCE)) as database:
        return [row[0] for row in database.execute(query)]


def projection(node: Server) -> Reader:
    definition = pathlib.Path(node.folder, "orders.yaml")
    definition.write_text(PROJECTION, encoding="ascii")
    command = ("project", str(definition), "--to", f"sqlite:{node.folder}/shop.db")
    node.weir(*command, "--once", seconds=PATIENCE)  # creates the tables
    node.weir_start(*command)
    return lambda: select(node, "SELECT step FROM steps ORDER BY rowid")


def link(node: Server) -> Reader:
    site = Member(os.path.join(node.folder, "site")).start()
    remote = ("--remote", f"127.0.0.1:{site.port}")
    node.weir_start("link", "run", "orders", *remote, "--send", "/orders/**")
    return tail(site)


def start_readers(shop: Shop, *kinds: Callable[[Node], Reader]) -> dict[str, Reader]:
    """Returns when they have all caught up at node 3."""
    readers = {kind.__name__: kind(shop.cluster[3]) for kind in kinds}
    expect_all_in_order(shop, readers)
    return readers


ALL_KINDS = (tail, http_tail, resumed_reads, keyed_worker, projection, link)


def read_until(reader: Reader, wanted: set[str], name: str) -> list[str]:
    def has_all() -> list[str] | None:
        steps = reader()
        return steps if wanted <= set(steps) else None

    return list(wait_until(has_all, f"{name} has {sorted(wanted)}", PATIENCE))


def early_payments(steps: list[str]) -> list[str]:
    return [s for i, s in enumerate(steps) if s.replace("Paid", "Placed") not in steps[: i + 1]]


def expect_in_order(readers: dict[str, Reader], wanted: set[str]) -> None:
    """Waits until each reader has the wanted steps, and judges all that it has by then."""
    got = {name: read_until(reader, wanted, name) for name, reader in readers.items()}
    early = {name: found for name, steps in got.items() if (found := early_payments(steps))}
    expect(not early, "orders were paid before they were placed", *early.items())
    for name, steps in got.items():
        expect(len(steps) == len(set(steps)), f"{name} has repeated a step", steps)


def expect_all_in_order(shop: Shop, readers: dict[str, Reader]) -> None:
    expect_in_order(readers, set(shop.steps))


def expect_nothing_skipped(shop: Shop) -> None:
    for node in shop.cluster.running():
        if node.program == SERVER:
            expect_equal(metrics.scrape(node).get(SKIPPED), 0, f"{SKIPPED} of node {node.number}")


# --- Tests ----------------------------------------------------------------------------------------


@test
def orders_are_placed_before_they_are_paid_under_faults(folder: str) -> None:
    with open_shop(folder) as shop:
        cluster, proxy = shop.cluster, shop.cluster.proxy
        readers = {"proxied_reads": proxied_reads(cluster), **start_readers(shop, *ALL_KINDS)}
        shop.sell(ALL_MIXES * 10)
        expect_all_in_order(shop, readers)

        proxy.rule(1, 3, delay=0.2)
        shop.sell()
        expect_all_in_order(shop, readers)
        proxy.heal()

        cluster[3].freeze()
        shop.sell(ALL_MIXES * 5)
        cluster[3].thaw()
        expect_all_in_order(shop, readers)

        proxy.part([1], [3])
        shop.sell()
        expect_all_in_order(shop, readers)
        proxy.part([1, 2], [3])
        shop.sell(ALL_MIXES * 5)
        proxy.heal()
        expect_all_in_order(shop, readers)
        expect_nothing_skipped(shop)

        cluster[3].stop(PATIENCE)
        shop.sell(ALL_MIXES * 5)
        readers["http_tail"] = http_tail(cluster[3].start())
        expect_all_in_order(shop, readers)
        expect_equal(select(cluster[3], "SELECT DISTINCT state FROM orders"), ["paid"], "states")
        expect_equal(early_payments([e["data"] for e in cluster[3].events(*ORDERS)]), [], "by id")
        expect_nothing_skipped(shop)


@test
def an_effect_waits_for_its_cause_also_over_a_kill(folder: str) -> None:
    """A write at node 3 comes after the payments, so a reader that has it would have them too."""
    with open_shop(folder) as shop:
        node = shop.cluster[3]
        readers = start_readers(shop, *ALL_KINDS)
        shop.sell_without_causes()
        readers["proxied_reads"] = proxied_reads(shop.cluster)
        expect_in_order(readers, {shop.note(3)})

        node.kill()
        shop.cluster.proxy.part([1, 2], [3])  # only its disk can tell it of the causes
        readers["http_tail"] = http_tail(node.start())
        wait_until(node.may_produce, "node 3 accepts events", PATIENCE)
        direct = {name: readers[name] for name in ("tail", "http_tail", "resumed_reads")}
        expect_in_order(direct, {shop.note(3)})

        shop.supply()
        shop.cluster.proxy.heal()
        expect_all_in_order(shop, readers)
        expect_nothing_skipped(shop)


@slow_test
def an_effect_waits_for_its_cause_while_the_disk_is_too_full_to_fetch_it(folder: str) -> None:
    """A timer at node 1 tells when the disk has been full for longer than cluster_timeout."""
    timeout_seconds = 4 * SLOWNESS
    with cluster_on_small_disks(os.path.join(folder, "disks"), start=False) as cluster:
        for member in cluster.nodes.values():
            member.options = [f"--cluster-timeout={timeout_seconds}s"]
        shop, node = Shop(cluster), cluster[3]
        cluster.start()
        shop.note(1, NUMBERED)
        readers = start_readers(shop, tail)
        shop.withholds = True
        shop.sell(((PLAIN, ON_ALL_NODES),))
        fill_disk(node)
        wait_until(lambda: node.has_alarm("disk_full"), "node 3 is full", PATIENCE)
        shop.supply()

        timer = f"/events/alarm?delay={timeout_seconds + 1}s"
        wait_until(lambda: post(cluster[1], timer, status=None).status == 201, "a timer", PATIENCE)
        ask(cluster[1], "GET", "/events/alarm?follow&limit=1", seconds=PATIENCE)
        os.remove(os.path.join(node.folder, "filler"))
        expect_all_in_order(shop, readers)
        expect_nothing_skipped(shop)


@test
def a_result_waits_for_its_relayed_job_also_over_a_kill(folder: str) -> None:
    """Node 3 passes a placement to its worker without storing it, and forgets that in the kill."""
    with open_shop(folder) as shop:
        node = shop.cluster[3]

        def create(number: int) -> str:
            node.weir("subscriptions", "create", f"orders-{number}", *ORDERS)
            return f"orders-{number}"

        name = place_subscription(node, shop.cluster[2], create)
        worker = node.weir_start("consume", "--subscription", name, "--no-create", "-o", "raw")
        readers = start_readers(shop, tail, resumed_reads)
        shop.withholds = True
        placed = shop.write(1, "Placed", 0)
        read_until(worker.stdout.lines, {placed}, "the worker")

        node.kill()
        node.start()
        wait_until(node.may_produce, "node 3 accepts events", PATIENCE)
        connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=PATIENCE)
        with contextlib.closing(connection):
            connection.request("POST", "/events/orders/0/Paid", "Paid 0")
            shop.note(2, ON_ALL_NODES)  # by now, node 3 could have stored the payment
            shop.supply()
            expect_equal(connection.getresponse().status, 201, "the payment's status")
        expect_in_order(readers, {placed, "Paid 0"})
        expect_equal(metrics.scrape(node)["weir_relayed_causes_skipped_total"], 0, "skips")


@test
def readers_go_on_while_a_member_is_down(folder: str) -> None:
    """Node 1 dies before its placements have reached node 3, which gets them from node 2."""
    with open_shop(folder) as shop:
        readers = start_readers(shop, *ALL_KINDS)
        shop.sell_without_causes()
        shop.cluster[1].kill()
        shop.supply()
        shop.note(2)
        shop.note(3)
        expect_all_in_order(shop, readers)
        expect_nothing_skipped(shop)


@test
def own_writes_replicas_tokens_and_removals_do_not_wait_for_a_cause(folder: str) -> None:
    with open_shop(folder) as shop:
        writer, node = shop.cluster[2], shop.cluster[3]
        [secret] = writer.produce("/secret", "x", options=("--replicas", "3"))
        wait_until(lambda: node.events("-n", "/secret"), "node 3 shows the secret")
        readers = start_readers(shop, tail, resumed_reads)
        shop.sell_without_causes()

        [own] = node.produce("/own", "mine")
        for options in ((), ("--after", f"@{event_key(own)[0]}.3")):
            ids = [event["id"] for event in node.events("-n", "/own", *options)]
            expect_equal(ids, [own], "the client's own write")
        writer.produce("/copies", "x", options=("--replicas", "3"))

        [token] = writer.weir("access", "add", "page", "--read", "/own").lines
        bearer = {"Authorization": f"Bearer {token}"}

        def status() -> int:
            return int(ask(node, "GET", "/events/own", None, bearer, None).status)

        wait_until(lambda: status() == 200, "node 3 accepts the new token")
        writer.weir("access", "remove", "page")
        wait_until(lambda: status() == 401, "node 3 refuses the removed token")
        writer.weir("rm", secret, "--yes")
        wait_until(lambda: not node.events("-n", "/secret"), "node 3 hides the removed event")

        expect_in_order(readers, {shop.note(3)})  # the payments are still held back
        shop.supply()
        expect_all_in_order(shop, readers)
        expect_nothing_skipped(shop)


@test
def a_cause_that_nobody_supplies_is_given_up_once(folder: str) -> None:
    with open_shop(folder, timeout="4s") as shop:
        node = shop.cluster[3]
        reader = start_readers(shop, tail)["tail"]
        for _ in range(3):
            shop.sell_without_causes()
            payments = {step for step in shop.steps if step.startswith("Paid")}
            expect_equal(set(early_payments(read_until(reader, payments, "tail"))), payments)
            metrics.wait_for(node, {SKIPPED: 1}, 10)

        shop.supply()
        steps = read_until(reader, set(shop.steps), "tail")
        expect_equal(sorted(steps), sorted(shop.steps), "steps, with the late causes")
        expect_equal(metrics.scrape(node)[SKIPPED], 1, SKIPPED)

        shop.sell_without_causes()  # another gap
        metrics.wait_for(node, {SKIPPED: 2}, PATIENCE)


@test
def a_cause_after_a_seal_delays_no_event(folder: str) -> None:
    """The members go on naming such a cause to each other, also after their restarts."""
    with open_shop(folder, timeout="4s") as shop:
        cluster = shop.cluster
        cluster[3].stop()
        shop.sell(((PLAIN, PLAIN),))
        cluster[1].kill()
        cluster[2].stop()
        cluster[3].start()
        cluster.wait_ready()
        cluster[3].weir("cluster", "retire", "1", "--force", "--yes", seconds=PATIENCE)
        cluster[2].start()
        wait_until(lambda: cluster[2].has_alarm("stored_again"), "the placement's copy", PATIENCE)
        cluster[2].restart()
        cluster.wait_ready()
        for writer, reader in ((2, 3), (3, 2)):
            cluster.wait_equal()
            cluster[reader].restart()
            cluster.wait_ready()
            step = shop.write(writer, "Noted", reader, "?replicas=2")
            shown = ask(cluster[reader], "GET", f"/events/orders/{reader}/Noted")
            expect(step in shown.body.decode(), f"node {reader} holds {step} back", shown)


@test
def a_large_cause_on_a_slow_connection_is_not_given_up(folder: str) -> None:
    """Its one message takes twice the timeout to reach node 3."""
    with open_shop(folder, timeout="4s") as shop:
        readers = start_readers(shop, tail)
        for source in (1, 2):
            shop.cluster.proxy.rule(source, 3, bytes_per_second=100_000)
        ask(shop.cluster[1], "POST", "/events/scans", os.urandom(800_000), {}, 201)
        shop.sell(((PLAIN, PLAIN),))
        expect_all_in_order(shop, readers)
        expect_nothing_skipped(shop)


def make_leader(shop: Shop, wanted: int) -> None:
    """Restarts each other leader. The third node misses a numbered event, so it is not elected."""
    cluster = shop.cluster

    def leads() -> bool:
        shop.note(wanted, NUMBERED)
        leader = cluster[wanted].cluster_status()["leader"]
        if leader and leader != wanted:
            [third] = [node for node in cluster.running() if node.number not in (leader, wanted)]
            third.stop(PATIENCE)
            shop.note(wanted, NUMBERED)
            cluster[leader].stop(PATIENCE)
            third.start()
            shop.note(wanted, NUMBERED)
            cluster[leader].start()
            cluster.wait_ready()
            cluster.wait_equal()
        return bool(leader == wanted)

    wait_until(leads, f"node {wanted} leads", PATIENCE)


def check_order_beside_the_previous_release(folder: str, old: int) -> None:
    """Each node leads in turn, while node 3 lacks the causes of numbered payments."""
    with open_shop(folder, old=old) as shop:
        cluster = shop.cluster
        for leader in cluster.nodes:
            make_leader(shop, leader)
            readers = {f"the tail at node {n}": tail(node) for n, node in cluster.nodes.items()}
            shop.sell(ALL_MIXES * 3)
            expect_all_in_order(shop, readers)

            shop.sell_without_causes()
            expect_in_order(readers, {shop.note(3)})
            shop.supply()
            expect_all_in_order(shop, readers)
            for node in cluster.running():
                expect_equal(metrics.scrape(node)[SKIPPED], 0, f"{SKIPPED} of node {node.number}")
        cluster.wait_equal()
        cluster.check_same_events()


@slow_test
def numbered_effects_wait_if_the_previous_release_stores_their_causes(folder: str) -> None:
    check_order_beside_the_previous_release(folder, old=1)


@slow_test
def numbered_effects_wait_if_the_previous_release_requests_them(folder: str) -> None:
    check_order_beside_the_previous_release(folder, old=2)


@slow_test
def numbered_effects_wait_if_the_previous_release_lacks_their_causes(folder: str) -> None:
    check_order_beside_the_previous_release(folder, old=3)


if __name__ == "__main__":
    main()
