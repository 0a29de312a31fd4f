#!/usr/bin/env python3
"""MQTT with many devices, many filters and many messages of QoS 0."""

import os
import resource

from devices import add_token, meet, payloads, pending, retained, stored
from harness import mqtt
from harness.cluster import Cluster
from harness.connectors import Connector, once, sqlite_rows
from harness.mqtt import Connection, Message, Mqtt, persistent
from harness.sick_node import adjustable_env, set_clock_offset
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import (
    REDUCED,
    Server,
    Skip,
    expect,
    expect_equal,
    main,
    slow_test,
    wait_until,
)

DEVICES = 500 if REDUCED else 10_000
BATCH = 250  # the requests that are open at a time
HOUR = 3600


def batches(items, size=BATCH):
    return [items[start : start + size] for start in range(0, len(items), size)]


def encode_subscribe(text):
    """At QoS 1, with the packet id 256 and no properties."""
    return mqtt.frame(mqtt.SUBSCRIBE, b"\1\0\0" + mqtt.string(text) + b"\1", 2)


def publish_all(client, values, **options):
    for batch in batches(list(values.items())):
        for topic, payload in batch:
            client.send_publish(topic, payload, **options)
        expect_equal({client.answer(mqtt.PUBACK).code for _ in batch}, {0}, "the codes of PUBACK")


def connect_all(nodes, is_first):
    """Each device announces itself. The first time, it also subscribes and sends a reading."""
    devices = []
    for batch in batches(range(DEVICES)):
        for n in batch:
            device = Connection(nodes[n % len(nodes)].port, timeout=60)
            will = Message(f"status/{n}", b"offline", retain=True)
            device.send(mqtt.encode_connect(str(n), clean=False, will=will, session_expiry=HOUR))
            device.send_publish(f"status/{n}", "online", retain=True)
            if is_first:
                device.send_publish(f"readings/{n}", str(n))
                device.send(encode_subscribe(f"commands/{n}"))
            devices.append(device)
        for device in devices[batch.start :]:
            connack = device.answer(mqtt.CONNACK)
            expect((connack.code, connack.has_session) == (0, not is_first), "CONNACK", connack)
            for kind in (mqtt.PUBACK, mqtt.PUBACK, mqtt.SUBACK) if is_first else (mqtt.PUBACK,):
                answer = device.answer(kind)
                expect(max([answer.code, *answer.codes]) < 0x80, "refused", answer)
    return devices


@slow_test
def devices_move_to_other_nodes_after_a_kill_and_lose_nothing(folder):
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files_max < DEVICES * 3 // 2:
        raise Skip("needs a higher limit of open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    # On a loaded machine, a node would stop waiting for the second copy.
    with Cluster(folder, 3, start=False, env={"WEIR_DEFAULT_REPLICAS": "2"}) as cluster:
        for node in cluster.nodes.values():
            node.memory = 512
        cluster.start()
        doomed, *survivors = cluster.running()
        devices = connect_all([doomed], is_first=True)
        publish_all(Mqtt(doomed.port), {f"commands/{n}": "unread" for n in range(DEVICES)})
        doomed.kill()
        for device in devices:
            device.close()
        meet(*survivors)
        publish_all(Mqtt(survivors[0].port), {f"commands/{n}": "queued" for n in range(DEVICES)})

        devices = connect_all(survivors, is_first=False)
        for n, device in enumerate(devices):
            got = [(m.topic, m.payload) for m in (device.receive(), device.receive())]
            expect_equal(got, [(f"commands/{n}", b"unread"), (f"commands/{n}", b"queued")])
        meet(*survivors)
        readings = sorted(map(int, stored(survivors[1], "/readings/*")))
        expect(readings == list(range(DEVICES)), "readings are lost or doubled", len(readings))
        states = list(retained(survivors[0], "status/+").values())
        expect_equal(states.count("online"), DEVICES, "the devices that are online")


def subscribe_like_home_assistant(client, patterns, topics):
    """Returns the messages of each subscription identifier."""
    got = {}
    for number, filters in enumerate([[text] for text in patterns] + batches(topics, 500), 1):
        client.subscribe(*filters, subscription_ids=[number])
    for message in pending(client):
        got.setdefault(*message.properties["subscription_ids"], []).append(message.topic)
    return {number: sorted(found) for number, found in got.items()}


@slow_test
def a_client_with_70_patterns_and_5000_topics_gets_every_retained_value(folder):
    node = Server(folder)
    patterns = [f"home/kind{n}/{parts}/config" for n in range(35) for parts in ("+", "+/+")]
    configs = [text.replace("+", "x") for text in patterns]
    topics = [f"vendor{n % 20}/room{n % 97}/device{n}/state" for n in range(5000)]
    unwanted = ["home/kind1/x/state", "vendor1/room1/other", "secret/room1/device1/state"]
    values = dict.fromkeys(configs + topics + unwanted, "on")
    writer = Mqtt(node.port)
    publish_all(writer, values, retain=True)
    groups = [[topic] for topic in configs] + batches(topics, 500)
    expected = {number: sorted(group) for number, group in enumerate(groups, 1)}
    folders = ["home", *(f"vendor{n}" for n in range(20))]
    token = add_token(node, "home", *(f"--read=/{name}/**" for name in folders))
    clients = [Mqtt(node.port, receive_max=20), Mqtt(node.port, password=token)]
    for client in clients:
        got = subscribe_like_home_assistant(client, patterns, topics)
        expect(got == expected, "values are missing or doubled", [len(g) for g in got.values()])
    publish_all(writer, values)
    for client in clients:
        got = [message.topic for message in pending(client)]
        expect(got == configs + topics, "messages are missing, doubled or out of order", len(got))


def send_megabyte(writer, reader, number):
    """Returns how many of the messages have come. A node may evict one before it is read."""
    sent = [os.urandom(16 * 1024) for _ in range(64)]
    for payload in sent:
        writer.publish("flood", payload, qos=0)
    writer.publish("kept", str(number))
    got = [message.payload for message in reader.receive_before("kept")]
    expect(got == [payload for payload in sent if payload in got], "wrong messages", number)
    return len(got)


@slow_test
def a_flood_of_qos_0_passes_through_a_member_with_a_small_disk(folder):
    disk_mb, flood_mb = 64, 96
    with small_disk(folder, disk_mb) as disk:
        os.symlink(disk, os.path.join(folder, "node2"))
        with Cluster(folder, 2) as cluster:
            large, small = cluster.running()
            writer, reader = Mqtt(large.port), Mqtt(small.port)
            reader.subscribe("flood", "kept")
            counts = [send_megabyte(writer, reader, number) for number in range(flood_mb)]
            expect(all(map(sum, batches(counts, 8))), "the subscriber has got nothing", counts)
            expect_equal(stored(small, "/kept"), [str(number) for number in range(flood_mb)])
            wait_until(small.may_produce, "the small member takes events", 30)


@slow_test
def a_full_node_still_delivers_to_its_sessions(folder):
    with small_disk(folder, 64) as disk:
        node = Server(disk)
        device = persistent(node.port, "device")
        device.subscribe("commands")
        device.disconnect()
        node.produce("/commands", "queued")
        fill_with_file(node, disk)
        for options in ({"clean": True}, {"clean": False, "will": Message("will")}):
            with Connection(node.port) as refused:
                expect_equal(refused.connect("device", **options).code, 0x88, f"CONNACK: {options}")
        device = persistent(node.port, "device")
        device.subscribe("commands")
        expect_equal(device.receive().payload, b"queued")
        for packet in (encode_subscribe("new"), mqtt.encode_publish(mqtt.V5, Message("a", id=1))):
            device = persistent(node.port, "device")
            device.send(packet)
            last = device.answer(mqtt.DISCONNECT)
            expect(last.code == 0x97 and "space" in last.reason, "a wrong refusal", last)
        os.remove(os.path.join(disk, "filler"))
        wait_until(lambda: node.weir("produce", "-n", "/a", status=None).status == 0, "space", 30)
        device = persistent(node.port, "device")
        device.publish("commands", "new")
        expect_equal(payloads(pending(device))[-1], "new")


@slow_test
def a_full_node_gives_a_client_id_to_one_connection(folder):
    with small_disk(folder, 64) as disk:
        node = Server(disk, "--io-threads", "3")
        device = persistent(node.port, "device")
        other = persistent(node.port, "other")
        fill_with_file(node, disk)
        for _ in range(4):  # only the first connection has a record
            old, device = device, persistent(node.port, "device")
            expect_equal(old.wait_closed().code, 0x8E, "the code for the old connection")
            device.ping()
        other.ping()


@slow_test
def the_default_expiry_spares_policies_and_stops_no_follower(folder):
    env = adjustable_env(folder)
    with Cluster(folder, 2, env=env) as cluster:  # a lone node would doubt its clock
        node = cluster[1]
        node.weir("retention", "set", "/sensors/kept", "--age", "7d", "--yes")

        def project(name):
            return (
                "project",
                "-n",
                "/sensors/*",
                "--to",
                f"sqlite:{folder}/{name}",
                "--name",
                name,
            )

        def rows(name):
            found = sqlite_rows(f"{folder}/{name}", "SELECT data FROM weir_events ORDER BY id")
            return [row[0] for row in found]

        device = Mqtt(node.port)
        device.publish("sensors/a", "first")
        once(node, *project("paused"))
        cursor = node.status()["cursor"]
        running = Connector(node, *project("running"))
        device.publish("sensors/a", "expires", qos=0)
        device.publish("sensors/value", "retained", qos=0, retain=True)
        device.publish("sensors/kept", "kept", qos=0)
        device.publish("sensors/a", "QoS 1")
        wait_until(lambda: len(rows("running")) == 5, "the running projection has all events", 60)
        set_clock_offset(env, 25 * HOUR)
        left = ["first", "kept", "QoS 1"]
        wait_until(lambda: stored(node, "/sensors/*") == left, "the expiry", 60)

        for name in ("paused", "new"):
            once(node, *project(name))
            expect_equal(rows(name), left, f"the rows of the {name} projection")
        read = ("consume", "-n", "/sensors/*", "--from", cursor, "--on-gone", "fail")
        expect_equal(node.weir(*read, "--output", "raw").lines, left[1:])
        device.publish("sensors/a", "last")
        wait_until(lambda: rows("running")[-1] == "last", "the running projection goes on", 60)
        running.stop()
        expect_equal(retained(node, "sensors/+"), {"sensors/value": "retained"})


if __name__ == "__main__":
    main()
