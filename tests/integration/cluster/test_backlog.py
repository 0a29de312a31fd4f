#!/usr/bin/env python3
"""A member with a backlog slows nobody else, and refuses what it cannot do in time.

Nothing here is timed. A backlog takes its line half a minute, and a test waits for its conditions
only until the backlog's last event has arrived. Then it lifts the limits, to end quickly.

A slow machine must not use up the backlog, so the lines advance with the test: by a ration for each
produce of the import, and for each poll of a condition. The polls go on while clients wait, so the
backlog still arrives before the steps of a client that waits for it.
"""

import contextlib
import json
import logging
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from backlogs import (
    EVENT_BYTES,
    IMPORTED,
    KINDS_AFTER_RESTART,
    MB,
    KeyedWriter,
    Sites,
    Trio,
    have_made,
    import_events,
    produce_keyed,
    running,
)
from harness import metrics
from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.narrow_lines import NarrowLines
from harness.weir_test import (
    ROOT,
    SLOWNESS,
    expect,
    expect_equal,
    main,
    slow_test,
    test,
    wait_until,
)
from steady_clients import PATIENCE, Plain

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))

import weir

BACKLOG_BYTES = 32 * MB
MBIT = 8 if SLOWNESS == 1 else 4
STEPS = 10  # of each client
IMPORT_SHARE = 1 / 4  # of a backlog, which a line may carry during its import
CHORE_SHARE = 1 / 8  # the same during a restart, or another step that needs only the processor
POLL_SECONDS = 0.3  # the lines' ration. Only on a slow machine does a poll take longer
LAST = "/last"  # the namespace of a backlog's last event
ALARM = "send_backlog"


@contextlib.contextmanager
def open_trio(folder, role):
    with Cluster(folder, 3, proxy=NarrowLines) as cluster:
        trio = Trio(cluster, role)
        trio.limit_sick_lines(MBIT)
        yield trio


class Backlog:
    """Plain events that the importer has stored, and that the receivers still lack."""

    def __init__(self, trio, importer, receivers, size=BACKLOG_BYTES, **options):
        self.trio, self.receivers, self.size = trio, receivers, size
        self.fastest_rate = max(trio.lines.bytes_per_second.values())

        def let_lines_follow(produce_bytes):
            trio.lines.renew_ration(IMPORT_SHARE * produce_bytes / self.fastest_rate)

        with trio.lines.rationed():
            import_events(importer, size, before_produce=let_lines_follow, **options)
        with self.kept():
            post(importer, f"/events{LAST}", "last")
        self.carried_before = trio.lines.carried_bytes()

    @classmethod
    def to_send(cls, trio, **options):
        return cls(trio, trio.sick, trio.healthy, **options)

    @classmethod
    def to_fetch(cls, trio, **options):
        return cls(trio, trio.healthy[1], [trio.sick], replicas=2, **options)

    def kept(self):
        """Most of the backlog outlasts the block, however long that takes."""
        return self.trio.lines.rationed(CHORE_SHARE * self.size / self.fastest_rate)

    def is_under_way(self):
        return not any(b'"data"' in ask(n, "GET", f"/events{LAST}").body for n in self.receivers)

    def wait_until(self, condition, what):
        """Fails unless the condition holds before the backlog has arrived."""

        def is_met():
            self.trio.lines.renew_ration(POLL_SECONDS)
            answer = condition()
            expect(self.is_under_way(), f"the whole backlog has arrived before: {what}")
            return answer

        with self.trio.lines.rationed():
            return wait_until(is_met, what, 2 * PATIENCE)

    def wait_until_flowing(self, flowed=2 * MB):
        """By then, the buffers of the lines are full, and unequal lines have drifted apart."""

        def has_flowed():
            carried = self.trio.lines.carried_bytes() - self.carried_before
            numbers = [node.number for node in self.receivers]
            return any(size > flowed for (_, to), size in carried.items() if to in numbers)

        self.wait_until(has_flowed, f"{flowed // MB} MB have flowed")

    def wait_for_steps(self, clients):
        goals = [len(client.step_ends) + STEPS for client in clients]
        self.wait_until(lambda: have_made(clients, goals), f"each client has made {STEPS} steps")

    def wait_for_effect(self, node):
        self.wait_until(lambda: self.trio.has_effect(node), f"node {node.number} has the effect")

    def wait_for_new_leader(self):
        def has_new_leader():
            leaders = {node.cluster_status()["leader"] for node in self.trio.healthy}
            return len(leaders) == 1 and leaders <= {node.number for node in self.trio.healthy}

        self.wait_until(has_new_leader, "a healthy member leads")


def readiness(node):
    return ask(node, "GET", "/readyz", status=None).status


def keys_at(node):
    return [event["data"] for event in node.events("-n", KeyedWriter.namespace)]


def expect_no_leader(answer, *words):
    expect(answer.status == 503, "the keyed produce was not refused", answer)
    expect_equal(answer.json()["type"], "urn:weir:no_leader", "the error")
    for word in ("nothing was stored", *words):
        expect(word in answer.json()["detail"], f"the refusal does not say {word!r}", answer)


def finish(backlog, clients=(), writer=None):
    """Lets the backlog arrive, and checks the final state. Returns the stored keys."""
    trio = backlog.trio
    trio.lines.lift_limits()
    for client in clients:
        client.stop()
    if writer:
        writer.stopping.set()
        writer.thread.join(PATIENCE * SLOWNESS)

    def stores_key():
        return produce_keyed(trio.sick, "/recovered", "key").status == 201

    wait_until(stores_key, "the member stores keyed produces again", PATIENCE)
    trio.cluster.wait_equal(PATIENCE)  # compares the hashes of all events
    for client in clients:
        client.check()
    keys = keys_at(trio.sick)
    for node in trio.cluster.running():
        listed = ask(node, "GET", f"/namespaces?namespace={IMPORTED}").body.splitlines()
        expect_equal(
            json.loads(listed[0])["events"], backlog.size // EVENT_BYTES, "imported events"
        )
        expect_equal(keys_at(node), keys, f"the keys at node {node.number}")
        skipped = metrics.scrape(node)["weir_causes_skipped_total"]
        expect_equal(skipped, 0, f"skipped causes at node {node.number}")
        wait_until(lambda node=node: readiness(node) == 200, "the node is ready", PATIENCE)
    if writer:
        expect_equal(writer.keys_with(201) - set(keys), set(), "lost keys")
        expect_equal(writer.keys_with(503) & set(keys), set(), "keys that were refused, but stored")
    return keys


def expect_healthy_members_go_on(trio, clients, backlog, has_led=False):
    """The sick member gets keyed produces meanwhile."""
    backlog.wait_until_flowing()
    with trio.keyed_writer() as writer:
        backlog.wait_until(lambda: writer.statuses, "the first keyed produce has ended")
        backlog.wait_for_steps(clients)
        if has_led:
            backlog.wait_for_new_leader()
        finish(backlog, clients, writer)


# --- A backlog to send ----------------------------------------------------------------------------


@test
def the_others_go_on_while_a_follower_imports(folder):
    with open_trio(folder, "follower") as trio, trio.clients() as clients:
        expect_healthy_members_go_on(trio, clients, Backlog.to_send(trio))


@test
def the_others_go_on_while_the_leader_imports(folder):
    with open_trio(folder, "leader") as trio, trio.clients() as clients:
        expect_healthy_members_go_on(trio, clients, Backlog.to_send(trio), has_led=True)


@slow_test
def the_others_go_on_while_a_member_returns_from_a_cut_with_its_own_events(folder):
    with open_trio(folder, "follower") as trio, trio.clients() as clients:
        trio.lines.part([trio.sick.number], [node.number for node in trio.healthy])
        backlog = Backlog.to_send(trio)
        trio.lines.rejoin()
        expect_healthy_members_go_on(trio, clients, backlog)


@slow_test
def the_others_go_on_while_the_lines_of_an_importer_differ(folder):
    """The importer makes no numbered produce. The leader has each of the two lines in turn.

    A line below 8 Mbit/s would prove less: a frame takes it so long that it counts as stalled.
    """
    for name, rates in (("faster", (16, 8)), ("slower", (8, 16))):
        with open_trio(os.path.join(folder, name), "follower") as trio, trio.clients() as clients:
            trio.limit_sick_lines(*rates)
            backlog = Backlog.to_send(trio, size=2 * BACKLOG_BYTES)
            backlog.wait_until_flowing()
            backlog.wait_for_steps(clients)
            finish(backlog, clients)


@test
def an_importer_refuses_a_keyed_produce_and_does_not_store_it(folder):
    with open_trio(folder, "follower") as trio:
        backlog = Backlog.to_send(trio)
        expect_no_leader(produce_keyed(trio.sick, KeyedWriter.namespace, "key"), "--replicas 2")
        post(trio.sick, "/events/plain")
        expect(backlog.is_under_way(), "the plain produce has waited for the backlog")
        expect_equal(finish(backlog), [], "the stored keys")


@slow_test
def a_lasting_backlog_to_send_raises_an_alarm_but_the_member_stays_ready(folder):
    with open_trio(folder, "follower") as trio:
        backlog = Backlog.to_send(trio)

        def has_alarm():
            is_raised = trio.sick.has_alarm(ALARM)
            expect_equal(readiness(trio.sick), 200, "the status of /readyz")
            return is_raised

        backlog.wait_until(has_alarm, f"the alarm {ALARM}")
        expect(ALARM in str(trio.sick.status()["alarms"]), "`weir status` lacks the alarm")
        for node in trio.healthy:
            expect(not node.has_alarm(ALARM), f"node {node.number} has the alarm too")
        finish(backlog)
        wait_until(lambda: not trio.sick.has_alarm(ALARM), "the alarm ends", PATIENCE)


@contextlib.contextmanager
def client_warnings():
    """Yields the growing list of the Python package's warnings."""
    warnings = []
    handler = logging.Handler()
    handler.emit = lambda record: warnings.append(record.getMessage())
    logging.getLogger("weir").addHandler(handler)
    try:
        yield warnings
    finally:
        logging.getLogger("weir").removeHandler(handler)


@slow_test
def a_keyed_write_does_not_overtake_a_plain_write_of_its_client_at_an_importer(folder):
    """The limits stay until the payment is stored, or each of the three nodes has failed it."""
    with open_trio(folder, "follower") as trio, client_warnings() as warnings:
        nodes = [trio.sick, *trio.healthy]
        urls = [f"http://127.0.0.1:{node.port}" for node in nodes]
        tails = [node.weir_start("consume", "-n", "/orders/*", "-t", "-o", "raw") for node in nodes]
        backlog = Backlog.to_send(trio)
        backlog.wait_until_flowing()
        trio.limit_sick_lines(1)  # so that no request of the importer reaches the leader in time

        def sell():
            with weir.Weir(*urls, timeout=PATIENCE * SLOWNESS) as client:
                client.produce("/orders/placed", "placed")
                client.produce("/orders/paid", "paid", key="payment")

        def have_all_failed():
            return all(any(w.startswith(f"{url} has ") for w in warnings) for url in urls)

        with ThreadPoolExecutor() as pool:
            sale = pool.submit(sell)
            wait_until(lambda: sale.done() or have_all_failed(), "the payment's attempts", PATIENCE)
            trio.lines.lift_limits()
            sale.result()
        for node, tail in zip(nodes, tails, strict=True):
            steps = tail.stdout.wait_lines(2, PATIENCE)
            expect_equal(steps, ["placed", "paid"], f"the tail at node {node.number}")
            skipped = metrics.scrape(node)["weir_last_ids_skipped_total"]
            expect_equal(skipped, 0, f"skipped last ids at node {node.number}")
        finish(backlog)


# --- A backlog to fetch ---------------------------------------------------------------------------


def return_with_backlog(trio):
    """Returns when the sick member accepts plain events, so its start no longer fails /readyz."""
    trio.sick.stop(PATIENCE)
    backlog = Backlog.to_fetch(trio)
    trio.sick.start()
    backlog.wait_until(
        lambda: post(trio.sick, "/events/plain", status=None).status == 201, "a start"
    )
    return backlog


@test
def a_member_with_a_backlog_to_fetch_refuses_keyed_produces_and_the_others_go_on(folder):
    with open_trio(folder, "follower") as trio, trio.clients() as clients:
        backlog = return_with_backlog(trio)
        backlog.wait_until_flowing()
        expect_no_leader(produce_keyed(trio.sick, KeyedWriter.namespace, "key"))
        backlog.wait_for_steps(clients)
        expect_equal(finish(backlog, clients), [], "the stored keys")


@test
def a_member_that_always_lacks_the_newest_events_has_no_backlog(folder):
    with open_trio(folder, "follower") as trio, trio.clients([Plain]) as clients:
        trio.lines.rule(trio.healthy[1].number, trio.sick.number, delay=0.2)
        for key in map(str, range(20)):  # each waits for that line, so they outlast cluster_timeout
            answer = produce_keyed(trio.sick, KeyedWriter.namespace, key)
            expect(answer.status == 201, "the keyed produce was refused", answer)
            expect_equal(readiness(trio.sick), 200, "the readiness")
        for client in clients:
            client.stop()


@slow_test
def a_backlog_to_fetch_fails_readiness_only_while_a_majority_is_ready(folder):
    with open_trio(folder, "follower") as trio:
        backlog = return_with_backlog(trio)
        backlog.wait_until(lambda: readiness(trio.sick) == 503, "/readyz fails")
        expect_equal([readiness(node) for node in trio.healthy], [200, 200], "the others' /readyz")
        for other in trio.healthy:  # the second one is the importer
            with backlog.kept():
                other.stop(PATIENCE)
            backlog.wait_until(lambda: readiness(trio.sick) == 200, f"ready without {other.number}")
            with backlog.kept():
                other.start()
            backlog.wait_until(lambda: readiness(trio.sick) == 503, "/readyz fails again")
        finish(backlog)


@slow_test
def the_others_go_on_while_the_leader_has_a_backlog_to_fetch(folder):
    with open_trio(folder, "leader") as trio, trio.clients() as clients:
        expect_healthy_members_go_on(trio, clients, Backlog.to_fetch(trio), has_led=True)


@slow_test
def the_others_go_on_while_the_leader_has_large_produces_to_fetch(folder):
    with open_trio(folder, "leader") as trio, trio.clients() as clients:
        backlog = Backlog.to_fetch(trio, produce_bytes=MB)
        expect_healthy_members_go_on(trio, clients, backlog, has_led=True)


# --- Five members in two sites --------------------------------------------------------------------


@contextlib.contextmanager
def open_sites(folder):
    with Cluster(folder, 5, proxy=NarrowLines) as cluster:
        yield Sites(cluster, "follower", MBIT)


@test
def three_go_on_while_the_neighbour_of_a_far_importer_makes_keyed_produces(folder):
    with open_sites(folder) as sites, sites.clients() as clients:
        backlog = Backlog.to_send(sites)
        with backlog.kept():
            sites.write_effect()
        with sites.keyed_writer(sites.neighbour) as writer:
            backlog.wait_until(lambda: writer.statuses, "the first keyed produce has ended")
            backlog.wait_for_steps(clients)
            finish(backlog, clients, writer)


@slow_test
def three_go_on_while_a_far_pair_returns_from_a_cut_link_by_link(folder):
    """The first healthy member gets the neighbour's effect before the others have a link."""
    with open_sites(folder) as sites, sites.clients() as clients:
        first, *others = sites.cut()
        backlog = Backlog.to_send(sites)
        sites.write_effect()
        sites.lines.rejoin_pair(*first)
        for node in sites.healthy:
            backlog.wait_for_effect(node)
        for line in others:
            carried = sites.lines.carried_bytes()[line]
            sites.lines.rejoin_pair(*line)
            backlog.wait_until(
                lambda x=line, c=carried: sites.lines.carried_bytes()[x] > c, "a link"
            )
        backlog.wait_for_steps(clients)
        finish(backlog, clients)


@slow_test
def three_go_on_while_one_of_them_has_faster_lines_to_a_far_importer(folder):
    with open_sites(folder) as sites, sites.clients() as clients:
        sites.limit_far_lines(sites.healthy[1], 2 * MBIT)
        backlog = Backlog.to_send(sites)
        backlog.wait_until_flowing(4 * MB)
        backlog.wait_for_steps(clients)
        finish(backlog, clients)


@slow_test
def one_of_three_serves_after_a_restart_while_it_holds_back_an_effect_of_a_far_pair(folder):
    for name in ("stop", "kill"):
        with open_sites(os.path.join(folder, name)) as sites:
            peer, _, node = sites.healthy
            later = [kind(node, peer, sites.sick) for kind in KINDS_AFTER_RESTART]
            with sites.clients(nodes=sites.healthy[:2]) as clients:
                backlog = Backlog.to_send(sites)
                with backlog.kept():
                    sites.write_effect()
                backlog.wait_for_effect(node)
                backlog.wait_for_steps(clients)
                with backlog.kept():
                    if name == "kill":
                        node.kill()
                    else:
                        node.stop(PATIENCE)
                    node.start()
                with running(later):
                    backlog.wait_for_steps(clients + later)
                    finish(backlog, clients + later)


if __name__ == "__main__":
    main()
