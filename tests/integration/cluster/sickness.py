"""One sick node harms no other: each sickness in each role, against all clients of the others.

Each run prints how long the clients paused. With WEIR_TEST_TIMED=1, more than 5 s is a failure.
"""

import collections
import contextlib
import itertools
import os
import random
import time

from harness.cluster import Cluster, damage_tables
from harness.data_files import copy_data, revert
from harness.redis_cluster import leader_and_followers
from harness.sick_node import (
    FOREVER, adjustable_env, cluster_on_small_disks, fill_disk, set_clock_offset, set_sync_ms,
)  # fmt: skip
from steady_clients import KINDS, PATIENCE, coordinator_of, create_subscription, place_subscription
from harness.weir_test import expect, expect_equal, slow_test, wait_until

IS_TIMED = bool(os.environ.get("WEIR_TEST_TIMED"))
RECOVERY_SECONDS = 5
STEPS = 10  # of each client, after the sickness has taken hold
OLD_EVENTS = 6000  # more than the caches hold
DAYS = 86400


# --- Clusters that can fall sick -----------------------------------------------------------------


@contextlib.contextmanager
def adjustable_cluster(folder):
    with Cluster(folder, 3, start=False) as cluster:
        for node in cluster.nodes.values():
            node.env = adjustable_env(node.folder)
        cluster.start()
        yield cluster


@contextlib.contextmanager
def cluster_with_snapshots(folder):
    """Each node has a snapshot from its previous run."""
    with adjustable_cluster(folder) as cluster:
        leader_and_followers(cluster)
        for node in cluster.nodes.values():
            node.stop(30)
            copy_data(node.data, os.path.join(node.folder, "snapshot"))
        cluster.start()
        yield cluster


@contextlib.contextmanager
def cluster_with_tables(folder):
    """Each node has old numbered events in its tables."""
    with adjustable_cluster(folder) as cluster:
        leader = leader_and_followers(cluster)[0]
        rng = random.Random(1)
        lines = "".join(rng.randbytes(1000).hex() + "\n" for _ in range(OLD_EVENTS))
        options = ("-n", "/old", "--producer", "old", "--lines", "-")
        leader.weir("produce", *options, stdin=lines, seconds=PATIENCE)
        cluster.wait_equal()
        for node in cluster.nodes.values():
            node.stop(30)
        cluster.start()
        yield cluster


def damage(node):
    """The node finds the damage when it coordinates another node's consumer of the old events."""
    damage_tables(os.path.join(node.data, "log"))
    other = next(other for other in node.cluster.running() if other is not node)
    names = (f"old{n}" for n in itertools.count())

    def create(_):
        return create_subscription(other, next(names), "/old")

    def finds_damage():
        name = place_subscription(other, node, create)
        options = ("--subscription", name, "--stop-when-empty", "--output", "raw")
        lines = other.weir("consume", *options, seconds=PATIENCE).lines
        expect_equal(len(set(lines)), OLD_EVENTS, "old events")
        return "damaged" in node.process.stderr.text()

    # On a busy machine the subscription can move to another node before it is read.
    wait_until(finds_damage, "the node reads its damaged tables", PATIENCE)


def revert_to_snapshot(node):
    node.kill()
    revert(node, os.path.join(node.folder, "snapshot"), "log", "identity")
    node.start()


def syncs_of(ms):
    return lambda node: set_sync_ms(node.env, ms)


def clock_off_by(seconds):
    return lambda node: set_clock_offset(node.env, seconds)


# `loses_roles`: the node must not lead or coordinate while it is sick.
Sickness = collections.namedtuple("Sickness", "cluster begin alarms loses_roles")
SICKNESSES = {
    "full_disk": Sickness(cluster_on_small_disks, fill_disk, {"disk_full"}, True),
    "slow_disk": Sickness(adjustable_cluster, syncs_of(1200), {"disk_slow"}, True),
    "stalled_disk": Sickness(adjustable_cluster, syncs_of(FOREVER), {"disk_slow"}, True),
    "damaged_disk": Sickness(
        cluster_with_tables, damage, {"damaged_file", "damaged_chunk", "damage_found"}, False
    ),
    "reverted_disk": Sickness(cluster_with_snapshots, revert_to_snapshot, {"copy"}, True),
    "clock_ahead": Sickness(adjustable_cluster, clock_off_by(30 * DAYS), {"clock_skew"}, False),
    "clock_behind": Sickness(adjustable_cluster, clock_off_by(-30 * DAYS), {"clock_skew"}, False),
}
ROLES = ("leader", "coordinator", "member")


# --- One run -------------------------------------------------------------------------------------


def is_named(sick, node, codes):
    """The node shows an alarm of the sick member, or has its own alarm about it."""
    status = node.cluster_status()
    [row] = [row for row in status["members"] if row["actor"] == sick.number]
    own = [alarm for alarm in status["alarms"] if f"actor {sick.number} " in alarm["text"]]
    return any(alarm["code"] in codes for alarm in own + (row["alarms"] or []))


def has_no_role(sick, clients):
    leaders = [node.cluster_status()["leader"] for node in {client.node for client in clients}]
    coordinators = [coordinator_of(c.node, c.subscription) for c in clients if c.subscription]
    return all(actor and actor != sick.number for actor in leaders + coordinators)


def wait_while_working(clients, condition, what):
    def is_met():
        for client in clients:
            client.expect_no_failure()
        return condition()

    wait_until(is_met, what, PATIENCE)


def wait_for_steps(clients, count):
    for client, goal in [(client, len(client.step_ends) + count) for client in clients]:
        wait_while_working(clients, lambda: len(client.step_ends) >= goal, f"{client.name} works")


def report(seconds):
    print("# seconds: " + ", ".join(f"{what} {value:.1f}" for what, value in seconds.items()))
    late = [what for what, value in seconds.items() if value > RECOVERY_SECONDS]
    expect(not (IS_TIMED and late), f"more than {RECOVERY_SECONDS} s", late)


def run(folder, sickness, role):
    with sickness.cluster(os.path.join(folder, "cluster")) as cluster:
        nodes = dict(zip(ROLES, leader_and_followers(cluster)))
        sick = nodes[role]
        one, two = (node for node in nodes.values() if node is not sick)
        places = ((one, two), (two, one))
        clients = [kind(*place, nodes["coordinator"]) for kind in KINDS for place in places]
        for client in clients:
            client.thread.start()
        try:
            wait_for_steps(clients, 3)
            began = time.monotonic()
            sickness.begin(sick)
            wait_while_working(clients, lambda: is_named(sick, one, sickness.alarms), "an alarm")
            seconds = {"alarm": time.monotonic() - began}
            if sickness.loses_roles:
                wait_while_working(clients, lambda: has_no_role(sick, clients), "others take over")
            wait_for_steps(clients, STEPS)
        finally:
            for client in clients:
                client.stopping.set()
        for client in clients:
            client.stop()
            seconds[client.kind] = max(seconds.get(client.kind, 0), client.longest_pause(began))
        for client in clients:
            client.check()
        expect(sick.process.is_running(), "the sick node has ended")
        report(seconds)


def add_tests(role):
    """Adds a test for each sickness of the node that has this role."""
    for name, sickness in SICKNESSES.items():

        def function(folder, sickness=sickness):
            run(folder, sickness, role)

        function.__name__ = f"{name}_at_the_{role}"
        slow_test(function)
