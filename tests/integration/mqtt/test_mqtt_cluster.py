#!/usr/bin/env python3
"""MQTT devices move between the nodes of a cluster, through cuts and crashes."""

import contextlib
import itertools
import shutil

from devices import meet, payloads, pending, receive_pending, retained, stored
from harness.backups import run_restore
from harness.cluster import Cluster, Member
from harness.mqtt import V311, Connection, Message, Mqtt, encode_connect, persistent
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

UNAVAILABLE, TAKEN_OVER = 0x88, 0x8E
DISCONNECTED = (AssertionError, EOFError, ConnectionError)  # with DISCONNECT, or without


class Device:
    """Announces itself after each CONNECT, and has the will "offline", as Zigbee2MQTT does."""

    def __init__(self, node, name):
        self.name, self.topic, self.received = name, f"status/{name}", set()
        self.connect(node)

    def connect(self, node):
        self.node = node
        will = Message(self.topic, b"offline", retain=True)
        self.client = persistent(node.port, self.name, will=will)
        with contextlib.suppress(*DISCONNECTED):  # which `catch_up` notices
            self.client.publish(self.topic, "online", retain=True)

    def move(self, node):
        """Returns the old connection, of which the old node has not heard anything."""
        old = self.client
        self.connect(node)
        return old

    def catch_up(self):
        """Connects again if the node disconnects it, as it does for a will that comes late."""

        def has_caught_up():
            try:
                self.received.update(m.payload.decode() for m in receive_pending(self.client))
            except DISCONNECTED:
                self.connect(self.node)
                return False
            return True

        wait_until(has_caught_up, f"the device {self.name} stays connected", 30)


class Observer:
    """Keeps the last message of each topic, as a dashboard does."""

    def __init__(self, node, text):
        self.client, self.values = Mqtt(node.port), {}
        self.client.subscribe(text)

    def shown(self):
        self.values.update((m.topic, m.payload.decode()) for m in pending(self.client))
        return {topic: value for topic, value in self.values.items() if value}


def expect_commands(client, expected):
    """Repeats are allowed after a move, but the first copies of one node keep their order."""
    expect_equal(list(dict.fromkeys(payloads(pending(client)))), expected, "the commands")


@test
def a_session_moves_to_another_node_with_its_queue(folder):
    with Cluster(folder, 2) as cluster:
        nodes = cluster.running()
        device = Device(nodes[0], "door")
        device.client.subscribe("commands/#")
        for turn, node in enumerate([nodes[1], nodes[0], nodes[1]]):
            node.produce("/commands/door", f"sent {turn}", f"queued {turn}")
            expect_equal(device.client.receive(acknowledge=False).payload, b"sent %d" % turn)
            meet(*nodes)
            old = device.move(node)
            expect(device.client.connack.has_session, "the session is gone")
            expect_equal(old.wait_closed().code, TAKEN_OVER, "the code for the old connection")
            got = payloads(pending(device.client))
            expect_equal(got[-2:], [f"sent {turn}", f"queued {turn}"], "the unacknowledged")
        meet(*nodes)
        expect_equal(stored(nodes[0], "/status/door"), ["online", *["offline", "online"] * 3])
        device.client.disconnect()
        meet(*nodes)
        returned = persistent(nodes[0].port, "door")
        expect_equal(pending(returned), [], "the messages that another node has delivered")
        returned.disconnect()
        Mqtt(nodes[0].port, "door").disconnect()
        meet(*nodes)
        expect(not persistent(nodes[1].port, "door").connack.has_session, "a discarded session")


@test
def a_node_that_is_cut_off_serves_and_the_sides_merge_afterwards(folder):
    with Cluster(folder, 3) as cluster:
        nodes = alone, other, third = cluster.running()
        observers = [Observer(node, "lamps/+") for node in nodes]
        device = persistent(other.port, "device")
        device.subscribe("commands/old")
        for name in ("here", "there", "both", "cleared"):
            device.publish(f"lamps/{name}", "before", retain=True)
        device.disconnect()
        meet(*nodes)
        cluster.proxy.part([1], [2, 3])

        device = persistent(alone.port, "device")
        expect(device.connack.has_session, "the node that is cut off has no session")
        device.subscribe("commands/here")
        writers = {"here": Mqtt(alone.port, "a", session_expiry=60), "there": Mqtt(other.port)}
        writers["here"].publish("commands/old", "local", qos=2)
        expect_commands(device, ["local"])
        device.disconnect()
        device = persistent(other.port, "device")
        device.subscribe("commands/there")
        device.disconnect()
        for side, writer in writers.items():
            writer.publish(f"commands/{side}", side)
            writer.publish(f"lamps/{side}", side, retain=True)
            writer.publish("lamps/both", side, retain=True)
        writers["here"].publish("lamps/cleared", "", retain=True)
        writers["there"].publish("commands/old", "far")
        expect_equal(retained(alone, "lamps/here"), {"lamps/here": "here"})

        cluster.proxy.heal()
        meet(*nodes)
        device = persistent(third.port, "device")
        expect_equal(set(payloads(pending(device))) - {"local"}, {"here", "there", "far"})
        for name in ("old", "here", "there"):
            writers["here"].publish(f"commands/{name}", name)
        meet(*nodes)
        expect_commands(device, ["old", "here", "there"])
        newest = stored(third, "/lamps/both")[-1]
        values = {"lamps/here": "here", "lamps/there": "there", "lamps/both": newest}
        for node, observer in zip(nodes, observers, strict=True):
            expect_equal(retained(node, "lamps/+"), values, f"the values at node {node.number}")
            wait_until(lambda o=observer: o.shown() == values, "a subscriber has the newest values")


def expect_online(devices, nodes, observers):
    online = {device.topic: "online" for device in devices}

    def are_online():
        for device in devices:
            device.catch_up()
        meet(*nodes)
        views = [retained(node, "status/+") for node in nodes] + [o.shown() for o in observers]
        return all(view == online for view in views)

    wait_until(are_online, "all devices are online everywhere", 30)


@test
def no_device_stays_offline_after_a_cut(folder):
    with Cluster(folder, 2) as cluster:
        nodes = first, second = cluster.running()
        observers = [Observer(node, "status/+") for node in nodes]
        dropped, unnoticed = Device(first, "dropped"), Device(first, "unnoticed")
        meet(*nodes)
        cluster.proxy.part([1], [2])
        abandoned = unnoticed.move(second)
        dropped.move(second).close()
        wait_until(lambda: observers[0].shown()["status/dropped"] == "offline", "the late will")
        cluster.proxy.heal()
        expect_equal(abandoned.wait_closed().code, TAKEN_OVER, "the code for the old connection")
        expect_online([dropped, unnoticed], nodes, observers)


@test
def a_node_that_returns_publishes_only_the_wills_of_devices_that_have_not(folder):
    with Cluster(folder, 2) as cluster:
        nodes = crashing, other = cluster.running()
        moved, lost = Device(crashing, "moved"), Device(crashing, "lost")
        meet(*nodes)
        crashing.kill()
        moved.move(other)
        crashing.start()
        wait_until(lambda: retained(other, "status/+")[lost.topic] == "offline", "the will", 30)
        expect_equal(stored(other, "/status/lost"), ["online", "offline"])
        lost.move(other)
        expect_online([moved, lost], nodes, [])
        expect_equal(stored(other, "/status/lost"), ["online", "offline", "online"])


def expect_will(node, device):
    expected = ["online", "offline"]
    wait_until(lambda: stored(node, f"/{device.topic}") == expected, "the will is published", 30)


@test
def the_wills_of_a_retired_node_are_published_even_by_a_member_without_mqtt(folder):
    with Cluster(folder, 2) as cluster:
        survivor, lost = cluster.running()
        survivor.env = {"WEIR_MQTT": "off"}
        wait_until(survivor.restart().may_produce, "the node is back", 30)
        device = Device(lost, "device")
        meet(survivor, lost)
        lost.kill()
        survivor.weir("cluster", "retire", "2", "--force", "--yes", seconds=60)
        expect_will(survivor, device)


@test
def a_node_with_an_old_disk_publishes_the_wills_that_it_fetches(folder):
    with Cluster(folder, 2) as cluster:
        other, reverted = cluster.running()
        reverted.freeze()
        shutil.copytree(reverted.data, f"{folder}/old", ignore=shutil.ignore_patterns("socket"))
        reverted.thaw()
        device = Device(reverted, "device")
        meet(other, reverted)
        reverted.kill()
        shutil.rmtree(reverted.data)
        shutil.move(f"{folder}/old", reverted.data)
        reverted.start()
        expect_will(other, device)


@test
def a_restored_node_publishes_the_wills_of_the_backup(folder):
    server, location = Server(folder), f"{folder}/backup"
    device = Device(server, "device")
    server.weir("backup", location)
    node = Member(f"{folder}/restored")
    run_restore(location, node.data)
    wait_until(node.start().may_produce, "a cluster is founded")
    expect_will(node, device)
    expect("connected" not in node.weir("mqtt", "sessions").stdout, "it counts as connected")


@test
def devices_roam_through_five_members_in_two_sites(folder):
    with Cluster(folder, 5) as cluster:
        nodes, sites = cluster.running(), ([1, 2, 3], [4, 5])
        for pair in itertools.product(*sites):
            for source, target in (pair, pair[::-1]):
                cluster.proxy.rule(source, target, delay=0.02)
        observers = [Observer(cluster[site[0]], "status/+") for site in sites]
        devices = [Device(node, str(node.number)) for node in nodes]
        for device in devices:
            device.client.subscribe("commands")
        meet(*nodes)
        sent = set()
        for turn, is_cut in enumerate((False, True, True, False)):
            if is_cut:
                cluster.proxy.part(*sites)
            else:
                cluster.proxy.heal()
                meet(*nodes)
            for node in nodes:
                with Mqtt(node.port) as writer:
                    writer.publish("commands", f"{turn} at {node.number}")
                sent.add(f"{turn} at {node.number}")
            for device in devices:
                device.move(nodes[(device.node.number + 1) % 5]).close()
                expect(device.client.connack.has_session, f"the session of {device.name} is gone")
                device.catch_up()
            for site in sites if is_cut else [cluster.nodes]:
                meet(*(cluster[number] for number in site))
        expect_online(devices, nodes, observers)
        for device in devices:
            device.catch_up()
            expect_equal(device.received, sent, f"the commands of device {device.name}")


@test
def a_starting_node_gives_a_device_of_311_no_refusal_that_it_could_take_as_final(folder):
    with Cluster(folder, 2, "--start-wait=5m") as cluster:
        cluster.proxy.part([1], [2])
        node = cluster[2].restart()
        old = Connection(node.port, V311)
        old.send(encode_connect("old", V311, clean=False))
        expect_equal(old.wait_closed(), None, "the answer in 3.1.1")
        node.process.stderr.wait_line('client "old": this node has just started')
        with Connection(node.port) as new:
            connack = new.connect("new", clean=False, session_expiry=60)
        expect(connack.code == UNAVAILABLE and "just started" in connack.reason, "MQTT 5", connack)


if __name__ == "__main__":
    main()
