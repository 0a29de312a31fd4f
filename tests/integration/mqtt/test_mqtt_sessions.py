#!/usr/bin/env python3
"""MQTT's sessions and wills at one node, also across its restarts."""

import dataclasses
import os
import socket
import time

from devices import payloads, pending, retained, stored
from harness import metrics, mqtt
from harness.mqtt import V5, V311, Connection, Message, Mqtt, persistent
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import Server, expect, expect_equal, main, test

DAY = 24 * 3600


def will(name, **properties):
    return Message(f"status/{name}", b"offline", properties=properties)


def watch_status(node):
    watcher = Mqtt(node.port)
    watcher.subscribe("status/+")
    return watcher


@test
def a_persistent_session_misses_nothing_across_a_restart_and_a_kill(folder):
    node = Server(folder)
    node.produce("/commands/door", "before it subscribed")
    versions = {"old": V311, "new": V5}
    for name, version in versions.items():
        device = persistent(node.port, name, version=version)
        expect(not device.connack.has_session, "a new client has a session")
        device.subscribe("commands/#", "dropped")
        device.unsubscribe("dropped")
        device.disconnect()
    for end in (node.stop, node.kill):
        with Mqtt(node.port) as writer:
            writer.publish("commands/door", "1")
            writer.publish("dropped", "unsubscribed")
            writer.publish("commands/door", "QoS 0 is not queued", qos=0)
            writer.publish("commands/lamp", "2", qos=2)
        end()
        node.start().produce("/commands/door", "3")
        for name, version in versions.items():
            device = persistent(node.port, name, version=version)
            expect(device.connack.has_session, f"the session of {name} is gone")
            expect_equal(payloads(pending(device)), ["1", "2", "3"], f"the queue of {name}")
            device.disconnect()


@test
def unacknowledged_messages_come_again_until_a_clean_start(folder):
    node = Server(folder)
    device = persistent(node.port, "device")
    device.subscribe("a")
    node.produce("/a", "1", "2", "3")
    device.receive()
    sent = [device.receive(acknowledge=False) for _ in "23"]
    device.disconnect()
    device = persistent(node.port, "device")
    repeats = [device.receive(acknowledge=False) for _ in sent]
    expect_equal(repeats, [dataclasses.replace(message, dup=True) for message in sent])
    node.kill()
    device = persistent(node.start().port, "device")
    expect_equal(payloads([device.receive(acknowledge=False) for _ in sent]), ["2", "3"])
    device.disconnect()
    for is_clean in (True, False):
        device = persistent(node.port, "device", clean=is_clean)
        expect_equal(device.connack.has_session, not is_clean, "the flag of CONNACK")
        device.publish("a", "4")
        expect_equal(pending(device), [], "the messages after a clean start")
        device.disconnect()


@test
def subscribing_again_at_qos_0_keeps_the_queue(folder):
    node = Server(folder)
    device = persistent(node.port, "device")
    device.subscribe("a")
    device.disconnect()
    node.produce("/a", "1", "2", "3")
    device = persistent(node.port, "device", receive_max=1)
    device.subscribe("a", qos=0)
    expect_equal(payloads(pending(device)), ["1", "2", "3"])


@test
def a_message_of_qos_2_is_stored_once_across_a_kill(folder):
    node = Server(folder)

    def send(device, payload, is_repeat):
        device.send(mqtt.encode_publish(V5, Message("a", payload, 2, dup=is_repeat, id=7)))
        answer = device.answer(mqtt.PUBREC)
        expect_equal((answer.id, answer.code), (7, 0), "PUBREC")

    device = persistent(node.port, "device")
    send(device, b"first", False)
    send(device, b"first", True)
    node.kill()
    device = persistent(node.start().port, "device")
    send(device, b"first", True)
    expect_equal(device.release(7).code, 0, "the code of PUBCOMP")
    expect_equal(device.release(7).code, 0x92, "the code for an unknown packet id")
    send(device, b"second", True)  # as if its first attempt had been lost
    expect_equal(stored(node, "/a"), ["first", "second"])


@test
def messages_and_sessions_expire(folder):
    node = Server(folder, env=adjustable_env(folder))
    granted = persistent(node.port, "eternal", session_expiry=2**32 - 1).connack.properties
    expect_equal(granted["session_expiry"], 30 * DAY, "the longest expiry")
    for name, seconds in (("brief", 600), ("lasting", DAY), ("ended", DAY)):
        device = persistent(node.port, name, session_expiry=seconds)
        device.subscribe("a/+", options=mqtt.RETAINED_NEVER)
        device.disconnect(**({"session_expiry": 0} if name == "ended" else {}))
    with Mqtt(node.port) as writer:
        writer.publish("a/1", "stale", retain=True, expiry=600)
        node.produce("/a/3", "stale", options=("--attr", "mqtt-expiry=10m"))
        writer.publish("a/2", "fresh", retain=True, expiry=DAY)
    node.stop()
    set_clock_offset(node.env, 1000)
    node.start()
    for name in ("brief", "ended"):
        device = persistent(node.port, name)
        expect(not device.connack.has_session and not pending(device), f"{name} has survived")
    queued = pending(persistent(node.port, "lasting"))
    expect_equal(payloads(queued), ["fresh"])
    expect(0 < queued[0].properties["expiry"] <= DAY - 1000, "the remaining time", queued)
    expect_equal(retained(node, "a/+"), {"a/2": "fresh"})


@test
def a_will_is_published_unless_the_client_says_goodbye(folder):
    node = Server(folder)
    watcher = watch_status(node)
    for version in (V311, V5):
        Mqtt(node.port, "polite", version, will=will("polite")).disconnect()
        Mqtt(node.port, "lost", version, will=will("lost")).close()
        expect_equal(watcher.receive().topic, "status/lost")
    last = Message("status/asked", b"bye", 2, True, {"content_type": "a/b", "user": [("a", "b")]})
    Mqtt(node.port, will=last).disconnect(0x04)
    expect_equal(watcher.receive().properties, last.properties, "the will's properties")
    expect_equal(pending(watcher), [], "further wills")
    expect_equal(retained(node, "status/+"), {"status/asked": "bye"})


@test
def a_will_of_qos_0_obeys_a_policy_that_is_set_while_its_client_is_connected(folder):
    node = Server(folder)
    watcher = watch_status(node)
    devices = [Mqtt(node.port, will=Message(f"status/{n}", b"offline", 0)) for n in ("a", "b")]
    node.weir("retention", "set", "/status/a", "--age", "30d", "--yes")
    for device in devices:
        device.close()
        watcher.receive()
    lives = [event.get("ttl_ms") for event in node.events("-n", "/status/*")]
    expect_equal(lives, [None, DAY * 1000], "the times to live")


@test
def a_goodbye_counts_although_the_client_does_not_wait_for_the_end(folder):
    node = Server(folder, "--io-threads", "4")
    for _ in range(8):
        with Mqtt(node.port, "device", will=will("device")) as device:
            device.subscribe("a")
            device.send_publish("a")
            device.socket.recv(1, socket.MSG_PEEK)  # unread bytes turn the close into a reset
            device.send_publish("a")
            device.send(mqtt.frame(mqtt.DISCONNECT))
        if not os.environ.get("WEIR_TEST_TIMED"):  # a successor waits for only 300 ms
            metrics.wait_for(node, {'weir_connections{protocol="mqtt"}': 0})
    Mqtt(node.port, "device").disconnect()
    expect_equal(stored(node, "/status/*"), [])


@test
def a_silent_client_is_dropped_and_a_delayed_will_waits(folder):
    node = Server(folder)
    watcher, began = watch_status(node), time.monotonic()
    silent = Mqtt(node.port, "silent", keep_alive=1, will=will("silent"))
    persistent(node.port, "delayed", will=will("delayed", will_delay=1)).close()
    persistent(node.port, "expired", session_expiry=1, will=will("expired", will_delay=DAY)).close()
    topics = [watcher.receive().topic]
    expect(time.monotonic() - began > 0.99, "a will has come early", topics)
    topics += [watcher.receive().topic for _ in range(2)]
    expect_equal(sorted(topics), ["status/delayed", "status/expired", "status/silent"])
    expect_equal(silent.wait_closed().code, 0x8D, "the code for a silent client")


@test
def a_return_cancels_a_delayed_will_but_a_clean_start_publishes_it(folder):
    node = Server(folder)
    watcher = watch_status(node)
    for is_clean, expected in ((False, []), (True, ["offline"])):
        persistent(node.port, "device", will=will("device", will_delay=3000)).close()
        persistent(node.port, "device", clean=is_clean).disconnect(session_expiry=0)
        expect_equal(payloads(pending(watcher)), expected, f"the wills if clean is {is_clean}")


@test
def a_second_connection_takes_over_and_offline_comes_before_online(folder):
    node = Server(folder)
    watcher = watch_status(node)
    first = persistent(node.port, "device", will=will("device"))
    first.subscribe("a")
    second = Connection(node.port)
    online = mqtt.encode_publish(V5, Message("status/device", b"online", id=1))
    second.send(mqtt.encode_connect("device", clean=False, session_expiry=60) + online)
    expect(second.answer(mqtt.CONNACK).has_session, "the session is gone")
    second.answer(mqtt.PUBACK)
    expect_equal(first.wait_closed().code, 0x8E, "the code for the first connection")
    expect_equal(payloads(pending(watcher)), ["offline", "online"])
    node.produce("/a", "x")
    expect_equal(payloads(pending(second)), ["x"])


@test
def clients_without_an_id_get_different_ones(folder):
    node = Server(folder)
    clients = [Mqtt(node.port, session_expiry=60) for _ in range(2)]
    names = [client.connack.properties["assigned_id"] for client in clients]
    expect(all(names) and names[0] != names[1], "the assigned ids", names)
    expect(persistent(node.port, names[0]).connack.has_session, "the session is gone")
    clients[1].ping()
    with Connection(node.port, V311) as old:
        expect_equal(old.connect(clean=False).code, 2, "the code for a session without an id")


@test
def the_wills_of_a_killed_node_are_published_once_at_its_next_start(folder):
    node = Server(folder)
    Mqtt(node.port, "polite", will=will("polite")).disconnect()
    with Mqtt(node.port, "device", will=will("device")):
        node.kill()
    node.start().weir("consume", "-n", "/status/device", "--tail", "--limit", "1")
    Mqtt(node.restart().port, "device").disconnect()
    expect_equal(stored(node, "/status/*"), ["offline"])


if __name__ == "__main__":
    main()
