#!/usr/bin/env python3
"""Configurations that could found several clusters give one cluster, a refusal or an alarm."""

import json
import os
import shutil

from harness.cluster import Member, produce_is_refused, wait_for_one_cluster
from harness.weir_test import (
    SERVER,
    Process,
    Skip,
    expect,
    expect_equal,
    free_port,
    main,
    run_weir,
    test,
    wait_until,
)

NOT_EQUAL = 6
PATIENCE = 30
OWN_NAMES = 'mount -B "$1" /etc/hosts; mount -B "$2" /etc/nsswitch.conf; shift 2; exec "$@"'


class Machine(Member):
    """A node at a loopback address of its own. All machines of a test have the same port."""

    def __init__(self, folder, number, port):
        super().__init__(os.path.join(folder, str(number)))
        self.host, self.port = f"127.0.0.{number}", port
        self.hosts = os.path.join(self.folder, "hosts")

    def arguments(self):
        return [*super().arguments(), "--listen", self.host]

    def client_env(self, env=None):
        return {**super().client_env(env), "WEIR_HOST": self.host}

    def configure(self, *options):
        self.options = list(options)
        return self

    def resolve(self, name, *hosts, **others):
        """Gives the node its own files for names, so that it asks no name server."""
        if os.getuid() != 0 or not shutil.which("unshare"):
            raise Skip("needs root and unshare, for a hosts file of its own")
        entries = [*((name, host) for host in hosts), *others.items()]
        text = "".join(f"{host} {each}\n" for each, host in entries).ljust(256, "\n")
        with open(os.open(self.hosts, os.O_WRONLY | os.O_CREAT), "w", encoding="ascii") as file:
            file.write(text)  # in place, so that the file is never empty
        switch = os.path.join(self.folder, "nsswitch.conf")
        if not self.prefix:
            with open(switch, "w", encoding="ascii") as file:
                file.write("passwd: files\ngroup: files\nhosts: files\n")
        self.prefix = ("unshare", "--mount", "sh", "-ec", OWN_NAMES, "sh", self.hosts, switch)
        self.env = {"RESOLV_MULTI": "on"}
        return self

    def start(self, seconds=20):
        self.process = Process(self.arguments(), env=self.env, prefix=self.prefix)
        self.process.stderr.wait_line("ready: native", seconds)
        return self

    def wipe(self):
        self.stop()
        shutil.rmtree(self.data)
        return self


def machines(folder, count=3):
    port = free_port()
    return [Machine(folder, number, port) for number in range(1, count + 1)]


def as_peers(nodes):
    return [f"--peer-addr={node.host}" for node in nodes]


def wait_phase(node, words):
    wait_until(lambda: words in node.cluster_status()["phase"], f"the phase {words!r}", PATIENCE)


def wait_alarm(node, code):
    wait_until(lambda: node.has_alarm(code), f"the alarm {code} at {node.host}", PATIENCE)


@test
def every_address_of_a_name_is_a_peer(folder):
    nodes = machines(folder)
    for node in nodes:
        node.resolve("nodes", *(each.host for each in nodes)).configure("--peer-addr=nodes")
    for node in nodes[:2]:
        node.start()
    for node in nodes[:2]:
        wait_phase(node, "(127.0.0.3:")
        produce_is_refused(node)
    nodes[2].start()
    wait_for_one_cluster(*nodes)


@test
def a_name_that_leads_only_to_the_node_itself_may_get_more_addresses(folder):
    nodes = machines(folder)
    for node in nodes:
        node.resolve("nodes", node.host).configure("--peer-addr=nodes", "--start-wait=10m").start()
    for node in nodes:
        wait_phase(node, "leads only to this node")
    for count in (2, 3):
        for node in nodes[:count]:
            node.resolve("nodes", *(each.host for each in nodes[:count]))
        wait_for_one_cluster(*nodes[:count])
        nodes[0].produce("/a", "x")


@test
def a_new_address_of_another_cluster_is_an_alarm_while_the_name_has_it(folder):
    nodes = machines(folder, 2)
    for node in nodes:
        node.resolve("nodes", node.host).configure("--peer-addr=nodes", "--start-wait=1ms").start()
        wait_until(node.may_produce, "a node that stays alone founds a cluster", PATIENCE)
        node.produce("/a", "x")
    first, second = nodes
    first.resolve("nodes", first.host, second.host)
    wait_alarm(first, "another_cluster")
    verdict = first.weir("cluster", "verify", status=NOT_EQUAL)
    expect("another_cluster: 127.0.0.2:" in verdict.stdout, "verify does not show it", verdict)
    expect_equal(second.alarms(), [], "alarms of a node that a stranger dials")
    first.resolve("nodes", first.host)
    wait_until(lambda: not first.alarms(), "the alarm ends with the address", PATIENCE)


@test
def addresses_on_which_a_machine_does_not_listen_hold_nobody_up(folder):
    first, second = machines(folder, 2)
    first.resolve("second", second.host, "127.0.0.9").configure("--peer-addr=second", "-A1")
    second.resolve("first", "::1", first.host).configure("--peer-addr=first", "--advertise=second")
    wait_for_one_cluster(first.start(), second.start())
    first.wipe().configure("--peer-addr=second")
    second.wipe().configure("--peer-addr=first", "-A1")
    wait_for_one_cluster(first.start(), second.start())


@test
def a_name_at_which_only_one_node_answers_counts_as_one_machine(folder):
    nodes = machines(folder, 2)
    for node in nodes:
        node.resolve("first", nodes[0].host, "127.0.0.9", second=nodes[1].host)
        node.configure("--peer-addr=first", "--peer-addr=second", "--start-wait=1ms").start()
    wait_for_one_cluster(*nodes)


@test
def a_node_does_not_found_a_cluster_while_it_is_the_only_answer_of_a_name(folder):
    first, second = machines(folder, 2)
    for node in (first, second):
        node.resolve("nodes", first.host, second.host)
        node.configure("--peer-addr=nodes", "--start-wait=1ms")
    wait_phase(first.start(), "(127.0.0.2:")
    produce_is_refused(first)
    wait_for_one_cluster(first, second.start())


@test
def the_first_node_may_be_its_own_peer_with_the_hosts_file_of_debian(folder):
    (node,) = machines(folder, 1)
    node.resolve("first", "127.0.1.1").configure("--peer-addr=first", "--advertise=first")
    wait_until(node.start().may_produce, "the node founds a cluster", PATIENCE)


@test
def copies_of_a_node_that_waited_for_its_peers_found_no_clusters(folder):
    first, second = machines(folder, 2)
    first.configure(*as_peers([first, second])).start().stop()
    shutil.copytree(first.data, second.data, symlinks=True)
    first.start()
    second.configure(*as_peers([first, second])).start()
    for node in (first, second):
        wait_phase(node, "a copy of this node's data directory")
        produce_is_refused(node)
    wait_for_one_cluster(first, second.wipe().start())


@test
def a_copied_advertise_that_is_the_only_peer_is_refused(folder):
    first, second = machines(folder, 2)
    for node in (first, second):
        node.start().stop()  # as a package does
        node.configure(f"--advertise={first.host}", *as_peers([first]))
    wait_phase(second.start(), "both a peer and advertise")
    first.start().produce("/a", "x")
    expect_equal(second.process.wait(PATIENCE), 1, "exit status")
    second.process.stderr.wait_line("weir-server: advertise is .* set advertise to this node's")
    second.configure(*as_peers([first])).start()
    wait_for_one_cluster(first, second)


@test
def the_first_node_may_be_its_own_peer_by_name(folder):
    first, second = machines(folder, 2)
    for node in (first, second):
        node.resolve("first", first.host).configure("--peer-addr=first", "--peer-addr=first")
    first.options += ["--advertise=first", "--start-wait=10m"]
    first.start().produce("/a", "x")
    wait_for_one_cluster(first, second.start())


@test
def machines_from_an_image_with_an_unused_node_wait_for_each_other(folder):
    nodes = machines(folder)
    nodes[0].start().stop()
    for node in nodes[1:]:
        shutil.copytree(nodes[0].data, node.data, symlinks=True)
    for node in nodes:
        node.configure(*as_peers(nodes), "--start-wait=1ms")
    wait_phase(nodes[0].start(), "waiting for 127.0.0.2:")
    wait_for_one_cluster(nodes[0], nodes[1].start(), nodes[2].start())


@test
def a_backup_that_is_restored_on_every_machine_is_an_alarm(folder):
    nodes, backup = machines(folder), os.path.join(folder, "backup")
    nodes[0].start().produce("/a", "saved")
    nodes[0].weir("backup", backup)
    nodes[0].wipe()
    for node in nodes:
        path = {"PATH": os.path.dirname(SERVER)}
        said = run_weir("restore", backup, "--data-dir", node.data, env=path)
        expect("on one machine only" in said.stderr, "restore does not say it", said)
        node.configure(*as_peers(nodes)).start()
    for node in nodes:
        wait_alarm(node, "restored_alone")
        verdict = node.weir("cluster", "verify", status=NOT_EQUAL)
        expect("empty data directories" in verdict.stdout, "verify names no remedy", verdict)
    verdict = json.loads(nodes[0].weir("cluster", "verify", "-ojson", status=NOT_EQUAL).stdout)
    expect_equal((verdict["equal"], verdict["alarm"]["code"]), (False, "restored_alone"))
    wait_alarm(nodes[0].restart(), "restored_alone")
    nodes[2].configure().restart()
    expect_equal(nodes[2].alarms(), [], "alarms of a trial without peers")
    nodes[2].configure(*as_peers(nodes))
    for node in nodes[1:]:
        node.wipe()
    wait_for_one_cluster(nodes[0], nodes[1].start(), nodes[2].start())
    expect_equal([event["data"] for event in nodes[2].events("-n", "/a")], ["saved"], "events")


def retire_first(folder):
    """Returns a first node without peers, which has left and still runs, and the two others."""
    nodes = machines(folder)
    first, *others = nodes
    first.start().produce("/a", "old")
    for node in others:
        node.configure(*as_peers(nodes)).start()
    wait_for_one_cluster(*nodes)
    first.weir("cluster", "leave", "--yes", seconds=60)
    wait_for_one_cluster(*others)
    return first, others


@test
def the_retired_first_node_joins_when_it_is_started_empty(folder):
    first, others = retire_first(folder)
    first.wipe().start()
    wait_for_one_cluster(first, *others)
    expect_equal([event["data"] for event in first.events("-n", "/a")], ["old"], "events")


@test
def both_sides_have_an_alarm_if_it_took_events_before(folder):
    first, others = retire_first(folder)
    address = first.host
    first.wipe().host = "127.0.0.9"  # so that nobody dials it before the produce
    first.start().produce("/a", "new")
    first.host = address
    for restarted in ([first], [*others, first]):
        for node in restarted:
            node.restart()
        for node in (first, *others):
            wait_alarm(node, "another_cluster")
    first.wipe().start()
    wait_for_one_cluster(first, *others)


if __name__ == "__main__":
    main()
