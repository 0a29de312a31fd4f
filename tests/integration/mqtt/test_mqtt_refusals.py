#!/usr/bin/env python3
"""What a node refuses to MQTT clients, and how it says so: packets, features, tokens and places."""

import os
import ssl
import sys

from devices import add_token, payloads, pending, retained, stored
from harness import mqtt
from harness.certificates import Authority
from harness.http_requests import ask
from harness.machines import Network
from harness.mqtt import V5, V311, Connection, Message, Mqtt, frame, persistent, string
from harness.weir_test import Server, expect, expect_equal, main, test

NOT_AUTHORIZED = 0x87
SENSOR = ("--produce", "/readings/7/**", "--read", "/commands/7/**")


def publish(topic, **properties):
    return mqtt.encode_publish(V5, Message(topic, properties=properties, id=1))


# What a connected client sends, and the codes with which the node may end the connection.
BAD_PACKETS = {
    "a reserved type": (frame(0), (0x81, 0x82)),
    "a length of five bytes": (b"\x30\xff\xff\xff\xff\x7f", (0x81,)),
    "the head of a huge packet": (b"\x30\xff\xff\xff\x7f", (0x95,)),
    "QoS 3": (frame(mqtt.PUBLISH, string("a") + b"\0\1\0", 6), (0x81,)),
    "a topic that is cut short": (frame(mqtt.PUBLISH, b"\0\x09a"), (0x81,)),
    "a topic that is not UTF-8": (publish(b"\xff"), (0x81,)),
    "a wildcard in a topic": (publish("a/+"), (0x82, 0x90)),
    "a topic alias": (publish("a", topic_alias=1), (0x94,)),
    "a second CONNECT": (mqtt.encode_connect("again"), (0x82,)),
    "SUBSCRIBE without a filter": (frame(mqtt.SUBSCRIBE, b"\0\1\0", 2), (0x81, 0x82)),
    "a packet that only servers send": (frame(mqtt.PINGRESP), (0x81, 0x82)),
}


def connack(node, version=V5, **options):
    with Connection(node.port, version) as connection:
        return connection.connect("sensor", **options)


def refusal(client, topic, payload="x", **properties):
    client.send_publish(topic, payload, **properties)
    answer = client.answer(mqtt.PUBACK)
    expect(answer.code >= 0x80 and answer.reason, "not refused with a reason", answer)
    return answer.code


def secured(folder):
    node = Server(folder)
    sensor = add_token(node, "sensor", *SENSOR)
    app = add_token(node, "app", "--produce", "**", "--read", "**")
    node.weir("access", "on")
    node.client_env = lambda env: Server.client_env(node, {"WEIR_TOKEN": app, **(env or {})})
    return node, sensor, app


def administer(node, *arguments):
    node.weir("--socket", os.path.join(node.data, "socket"), *arguments, env={"WEIR_TOKEN": ""})


@test
def a_bad_packet_ends_only_its_connection_with_a_reason(folder):
    node = Server(folder)
    bystander = Mqtt(node.port)
    bystander.subscribe("#")
    for what, (packet, codes) in BAD_PACKETS.items():
        client = Mqtt(node.port, will=Message("will", what.encode()))
        client.send(packet)
        last = client.wait_closed()
        expect(last and last.type == mqtt.DISCONNECT, f"no DISCONNECT for {what}", last)
        expect(last.code in codes and last.reason, f"a wrong answer to {what}", last)
        expect_equal(payloads([bystander.receive()]), [what], "the will")
    old = Mqtt(node.port, version=V311)
    old.send(frame(0))
    expect_equal(old.wait_closed(), None, "the last packet in 3.1.1")
    expect_equal(pending(bystander), [])


@test
def a_message_beyond_the_limits_of_events_is_refused(folder):
    node = Server(folder, env={"WEIR_MAX_EVENT_BYTES": "4096"})
    client = Mqtt(node.port)
    refusal(client, "a" * 1009)
    refusal(client, "a", "x" * 4097)
    refusal(client, "a", user=[("a", "b")] * 65)
    client.publish("a" * 1008, "x" * 4096, retain=True)
    expect_equal(retained(node, "#"), {"a" * 1008: "x" * 4096})
    expect_equal(stored(node, "/a"), [])


@test
def missing_features_are_refused_as_the_standard_says(folder):
    node = Server(folder)
    for version, codes in ((V5, [0x9E, 1, 0x8F]), (V311, [0x80, 1, 0x80])):
        client = Mqtt(node.port, version=version)
        expect_equal(client.try_subscribe("$share/group/a", "a", "a/#/b").codes, codes)
    announced = connack(node).properties
    expect(announced["has_shared"] == 0 and not announced.get("topic_alias_max"), "", announced)
    expect_equal(connack(node, authentication_method="SCRAM-SHA-1").code, 0x8C, "the code for AUTH")
    with Connection(node.port, V311) as old:
        old.send(frame(mqtt.CONNECT, string("MQIsdp") + b"\3\2\0\0" + string("old")))
        expect_equal(old.wait_closed(), mqtt.Packet(mqtt.CONNACK, code=1), "the answer to MQTT 3.1")
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Protocol": "mqtt"}
    ask(node, "GET", "/mqtt", None, upgrade, status=404)


@test
def mqtt_needs_format_5_and_can_be_turned_off(folder):
    node = Server(folder)
    node.stop()
    node.set_format(4)
    answer = connack(node.start())
    expect(answer.code >= 0x80 and "weir cluster upgrade" in answer.reason, "no remedy", answer)
    node.weir("cluster", "upgrade", "--yes")
    Mqtt(node.port).publish("a")
    node.env = {"WEIR_MQTT": "off"}
    with Connection(node.restart().port) as client:
        client.send(mqtt.encode_connect())
        answer = client.wait_closed()
    expect(answer and answer.code >= 0x80 and "mqtt" in answer.reason, "no remedy", answer)


@test
def devices_can_use_tls(folder):
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("localhost", "DNS:localhost")
    node = Server(folder, "--tls-certificate", certificate, "--tls-key", key)
    trusted = ssl.create_default_context(cafile=authority.file)
    for version in (V311, V5):
        client, payload = Mqtt(node.port, version=version, tls=trusted), os.urandom(300_000)
        client.subscribe("a")
        client.publish("a", payload)
        expect(client.receive().payload == payload, "the payload has changed")


@test
def the_password_is_a_token_whose_rights_hold(folder):
    node, token, app = secured(folder)
    for options in ({}, {"password": "wrong"}, {"password": token, "will": Message("other")}):
        expect(connack(node, **options).code in (0x86, NOT_AUTHORIZED), "accepted", options)
        expect(connack(node, V311, **options).code in (4, 5), "accepted in 3.1.1", options)
    writer = Mqtt(node.port, password=app)
    for topic in ("commands/7", "commands/7/door", "commands/8/door"):
        writer.publish(topic, "open", retain=True)
    sensor = Mqtt(node.port, password=token)
    answer = sensor.try_subscribe("commands/7/#", "commands/+/door", "#", "readings/7/temp")
    expect_equal(answer.codes, [1, *[NOT_AUTHORIZED] * 3], "the codes of SUBACK")
    writer.publish("commands/7", "secret")
    expect_equal([m.topic for m in pending(sensor)], ["commands/7/door"])

    topics = ("readings/7/a", "readings/8/a", "readings/7/b")
    messages = [Message(t, t.encode(), retain=True, id=n) for n, t in enumerate(topics, 1)]
    sensor.send(b"".join(mqtt.encode_publish(V5, message) for message in messages))
    expect_equal([sensor.answer(mqtt.PUBACK).code for _ in topics], [0, NOT_AUTHORIZED, 0])
    sensor.publish("readings/7/a", "QoS 0 needs no right to trim", qos=0)
    sensor.publish("readings/7/b", "", retain=True)
    old = Mqtt(node.port, version=V311, password=token)
    old.send_publish("readings/8/a")
    expect_equal(old.wait_closed(), None, "the answer to a refused message in 3.1.1")
    expected = ["readings/7/a", "readings/7/b", "QoS 0 needs no right to trim", ""]
    expect_equal(stored(node, "/readings/**"), expected)
    expect_equal(retained(node, "readings/#", password=app), {"readings/7/a": "readings/7/a"})


@test
def a_removed_token_ends_its_connections_without_their_wills(folder):
    node, token, app = secured(folder)
    sensor = Mqtt(node.port, "sensor", password=token, will=Message("readings/7/will", b"x"))
    sensor.subscribe("commands/7/#")
    administer(node, "access", "remove", "sensor")
    node.produce("/commands/7/door", "secret")
    last = sensor.wait_closed()
    expect(last and last.code == NOT_AUTHORIZED and not sensor.inbox, "", last, sensor.inbox)
    Connection(node.restart().port).connect("sensor", password=app)  # an open will would be due
    expect_equal(stored(node, "/readings/**"), [])


@test
def a_stranger_cannot_take_over_a_session_but_an_equal_token_can(folder):
    node = Server(folder)
    token, equal = (add_token(node, name, *SENSOR) for name in ("sensor", "renewed"))
    stranger = add_token(node, "stranger", "--read", "/commands/8/**")
    sensor = persistent(node.port, "sensor")
    sensor.subscribe("commands/7/door", "commands/7/safe")
    sensor.disconnect()
    node.weir("access", "on")
    expect(connack(node, password=stranger).code >= 0x80, "it has taken a session without a token")
    sensor = persistent(node.port, "sensor", password=token)
    expect(sensor.connack.has_session, "a token that may read all filters has no session")
    for is_connected in (True, False):
        for is_clean in (True, False):
            expect(connack(node, password=stranger, clean=is_clean).code >= 0x80, "accepted")
        if is_connected:
            sensor.ping()
            sensor.disconnect()
    persistent(node.port, "sensor", password=equal).disconnect()
    markers = ("--produce", "/marker/**", "--read", "/marker/**")
    administer(node, "access", "change", "renewed", "--read", "/commands/7/door", *markers)
    for name in ("safe", "door"):
        administer(node, "produce", "-n", f"/commands/7/{name}", "-d", name)
    expect_equal(payloads(pending(persistent(node.port, "sensor", password=equal))), ["door"])


def let_sensor_read(node, *patterns):
    reads = [word for pattern in (*patterns, "/marker/**") for word in ("--read", pattern)]
    administer(node, "access", "change", "sensor", "--produce", "/marker/**", *reads)


@test
def a_filter_without_its_right_keeps_its_messages_until_the_right_returns(folder):
    node, token, app = secured(folder)
    writer = Mqtt(node.port, password=app)

    def resume(expected, **options):
        sensor = persistent(node.port, "sensor", password=token, **options)
        expect_equal(payloads(pending(sensor)), expected)
        return sensor

    def send(number):
        for name in ("door", "lamp", "safe"):
            writer.publish(f"commands/7/{name}", f"{name} {number}")

    sensor = resume([])
    sensor.subscribe("commands/7/door", "commands/7/lamp", "commands/7/safe")
    sensor.disconnect()
    let_sensor_read(node, "/commands/7/lamp")
    for number in (1, 2):
        send(number)
        sensor = resume([f"lamp {number}"])
        expect_equal(sensor.try_subscribe("commands/7/door").codes, [NOT_AUTHORIZED])
        sensor.disconnect()
    sensor = resume([])
    expect_equal(sensor.unsubscribe("commands/7/safe"), [0], "the code of UNSUBACK")
    sensor.disconnect()
    let_sensor_read(node, "/commands/7/**")
    sensor = resume(["door 1", "door 2"])

    let_sensor_read(node)
    expect_equal(sensor.wait_closed().code, NOT_AUTHORIZED, "the code when a right goes")
    send(3)
    sensor = resume([])
    let_sensor_read(node, "/commands/7/**")
    expect("connect again" in sensor.wait_closed().reason, "no remedy when a right returns")
    resume(["door 3", "lamp 3"]).disconnect()

    let_sensor_read(node)
    send(4)
    resume([]).disconnect()
    resume([], clean=True).disconnect()
    let_sensor_read(node, "/commands/7/**")
    resume([])


@test
def a_suspended_filter_keeps_the_retained_values_that_it_is_owed(folder):
    node, token, app = secured(folder)
    Mqtt(node.port, password=app).publish("commands/7/door", "open", retain=True)
    sensor = persistent(node.port, "sensor", password=token)
    sensor.subscribe("commands/7/#")
    sensor.receive(acknowledge=False)
    sensor.disconnect()
    for right, expected in (("/commands/7/door", []), ("/commands/7/**", ["open"])):
        let_sensor_read(node, right)
        sensor = persistent(node.port, "sensor", password=token)
        expect_equal(payloads(pending(sensor)), expected)
        sensor.disconnect()


@test
def other_machines_need_tokens_or_an_open_node(folder):
    with Network(folder, "ab") as machines:
        serve = "weir-server --data-dir /var/lib/weir --listen '*'"

        def connect(**options):
            script = (
                "import socket; s = socket.create_connection(('a', 3000));"
                f"s.sendall(bytes.fromhex('{mqtt.encode_connect(**options).hex()}'));"
                "print(s.recv(9999).hex())"
            )
            answer = bytes.fromhex(machines["b"].run(f'{sys.executable} -c "{script}"').stdout)
            reader = mqtt.Reader(answer[1:])
            return mqtt.decode(V5, answer[0], reader.take(reader.value("varint")))

        node = machines["a"].start(f"env WEIR_HTTP=open WEIR_REDIS=open {serve}")
        node.stderr.wait_line("^ready: ")
        answer = connect()
        expect(answer.code >= 0x80 and "mqtt: open" in answer.reason, "no remedy", answer)
        token = machines["a"].run("weir access add sensor --read '/**' -q").stdout.strip()
        machines["a"].run("weir access on")
        expect(connect().code >= 0x80, "a client without a token is accepted")
        expect_equal(connect(password=token).code, 0, "the code with a token")
        machines["a"].run("weir access off")
        expect(connect().code >= 0x80, "a client is accepted when access is off again")
        node.kill()
        machines["a"].start(f"env WEIR_MQTT=open {serve}").stderr.wait_line("^ready: ")
        expect_equal(connect().code, 0, "the code of an open node")


if __name__ == "__main__":
    main()
