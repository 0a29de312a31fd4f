#!/usr/bin/env python3
"""A message of QoS 2 is stored once, although its device changes nodes in mid-exchange."""

from devices import meet, retained, stored
from harness import mqtt
from harness.cluster import Cluster
from harness.mqtt import V5, Message, Mqtt, persistent
from harness.weir_test import expect_equal, main, test, wait_until

PACKET_ID = 7


def send(device, topic, is_repeat, retain=False):
    message = Message(topic, b"open", 2, retain, dup=is_repeat, id=PACKET_ID)
    device.send(mqtt.encode_publish(V5, message))
    answer = device.answer(mqtt.PUBREC)
    expect_equal((answer.id, answer.code), (PACKET_ID, 0), "PUBREC")


def begin(node, name, **options):
    """Leaves an exchange open, as if the device had missed PUBREC."""
    device = persistent(node.port, name)
    send(device, name, False, **options)
    return device


def repeat(node, name, **options):
    device = persistent(node.port, name)
    send(device, name, True, **options)
    expect_equal(device.release(PACKET_ID).code, 0, "the code of PUBCOMP")
    return device


def wait_for_copies(node, name, count):
    wait_until(lambda: len(stored(node, f"/{name}")) >= count, f"{count} copies of {name}", 60)


def wait_for_decisions(cluster, node, other):
    """A new message that looks like a repeat is published after the node's earlier decisions."""
    name = f"probe{len(stored(node, '/probe*'))}"
    device = begin(other, name)
    meet(*cluster.running())
    cluster.proxy.part([other.number], [n.number for n in cluster.running() if n is not other])
    device.release(PACKET_ID)
    repeat(node, name).disconnect()
    cluster.proxy.heal()
    wait_for_copies(node, name, 2)
    meet(*cluster.running())


@test
def a_failover_after_a_kill_stores_one_copy(folder):
    with Cluster(folder, 3) as cluster:
        nodes = killed, second, third = cluster.running()
        names = ("stays", "leaves", "moves-twice", "starts-clean", "returns")
        devices = {name: begin(killed, name) for name in names}
        meet(*nodes)
        killed.kill()
        send(persistent(third.port, "moves-twice"), "moves-twice", True)
        meet(second, third)
        devices = {name: repeat(second, name) for name in names}
        devices["leaves"].disconnect()
        meet(second, third)
        Mqtt(third.port, "starts-clean", session_expiry=60).disconnect()
        second.kill()
        killed.start()
        second.start()
        cluster.wait_ready()
        persistent(killed.port, "returns").publish("returns", "next", qos=2)
        for node in (second, third):
            wait_for_decisions(cluster, node, killed)
        for name in names:
            expect_equal(stored(second, f"/{name}").count("open"), 1, f"the copies of {name}")
        expect_equal(second.weir("mqtt", "sessions").stdout.count("stays"), 1, "listed sessions")


@test
def an_equal_message_with_a_reused_packet_id_survives_a_cut(folder):
    with Cluster(folder, 3) as cluster:
        nodes = alone, second, third = cluster.running()
        names = ("stays", "leaves", "moves-twice", "starts-clean", "returns", "arrived", "lamp")
        devices = {name: begin(alone, name, retain=name == "lamp") for name in names}
        meet(*nodes)
        cluster.proxy.part([1], [2, 3])
        for device in devices.values():
            device.release(PACKET_ID)  # its next message is equal, and the first attempt is lost
        send(devices["arrived"], "arrived", False)
        send(persistent(third.port, "moves-twice"), "moves-twice", True)
        meet(second, third)
        devices = {name: repeat(second, name, retain=name == "lamp") for name in names}
        devices["leaves"].disconnect()
        devices["lamp"].publish("lamp", "closed", retain=True)
        Mqtt(second.port, "starts-clean").disconnect()
        persistent(alone.port, "returns").disconnect()
        second.kill()
        second.start()
        cluster.proxy.heal()
        for name in names:
            wait_for_copies(second, name, 3 if name == "lamp" else 2)
        second.kill()
        second.start()
        cluster.wait_ready()
        wait_for_decisions(cluster, second, alone)
        for name in names:
            expect_equal(stored(second, f"/{name}").count("open"), 2, f"the copies of {name}")
        expect_equal(retained(second, "lamp"), {"lamp": "closed"})


if __name__ == "__main__":
    main()
