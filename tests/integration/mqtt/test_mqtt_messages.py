#!/usr/bin/env python3
"""MQTT's messages at one node: they are events, and keep their order, QoS and properties."""

from devices import payloads, pending, retained, stored
from harness import mqtt
from harness.mqtt import V5, V311, Message, Mqtt
from harness.weir_test import Server, expect, expect_equal, main, test

PROPERTIES = {
    "format": 1,
    "content_type": "application/json",
    "response_topic": "replies/7",
    "correlation": b"\x00\xff",
    "user": [("z", "1"), ("a", "2"), ("z", "3"), ("", "4"), ("mqtt-qos", "0"), ("$ttl", "1")],
}


@test
def a_message_is_an_event_and_an_event_is_a_message(folder):
    node = Server(folder)
    for version in (V311, V5):
        device = Mqtt(node.port, "door7", version)
        device.subscribe("commands/7/#")
        device.publish("readings/7/temp", f"-18.{version}")
        for name in ("/commands/7/c++", "/commands/8/door", "/commands/7/door", "/commands/7"):
            node.produce(name, "open")
        got = [(m.topic, m.payload, m.qos) for m in pending(device)]
        expect_equal(got, [("commands/7/door", b"open", 1), ("commands/7", b"open", 1)])
        device.disconnect()
    expect_equal(stored(node, "/readings/7/temp"), ["-18.4", "-18.5"])


@test
def messages_of_every_qos_keep_their_order_and_arrive_with_qos_1_at_most(folder):
    node = Server(folder)
    for version in (V311, V5):
        readers = [Mqtt(node.port, version=version) for _ in range(3)]
        granted = [reader.subscribe("a/+", qos=qos)[0] for qos, reader in enumerate(readers)]
        expect_equal(granted, [0, 1, 1], "the granted QoS")
        writer = Mqtt(node.port, version=version)
        sent = [(f"a/{n % 4}", bytes([n, 0, 255]), n % 3) for n in range(12)]
        for topic, payload, qos in sent:
            writer.publish(topic, payload, qos)
        for reader, most in zip(readers, granted, strict=True):
            got = [(m.topic, m.payload, m.qos) for m in pending(reader)]
            expect_equal(got, [(topic, payload, min(qos, most)) for topic, payload, qos in sent])


@test
def filters_match_as_the_standard_says(folder):
    node = Server(folder)
    topics = ["a", "a/", "/a", "a/b", "a/.b", "a//c", "a/b/c", "a/*", "a/[b]", "é/\\", "$SYS/a"]
    matches = {
        "#": topics[:-1],
        "+": ["a"],
        "+/+": ["a/", "/a", "a/b", "a/.b", "a/*", "a/[b]", "é/\\"],
        "a/+/c": ["a//c", "a/b/c"],
        "a/b/#": ["a/b", "a/b/c"],
        "/#": ["/a"],
        "a/*": ["a/*"],
        "a/[b]": ["a/[b]"],
        "é/\\": ["é/\\"],
        "$SYS/#": [],
    }
    readers = {text: Mqtt(node.port) for text in matches}
    for text, reader in readers.items():
        reader.subscribe(text)
    writer = Mqtt(node.port)
    for topic in topics:
        writer.publish(topic, "x", retain=True)
    for text, reader in readers.items():
        expect_equal([m.topic for m in pending(reader)], matches[text], f"the messages of {text}")
        expect_equal(set(retained(node, text)), set(matches[text]), f"the values of {text}")
    expect_equal(readers["+"].unsubscribe("+", "unknown"), [0, 0x11], "the codes of UNSUBACK")
    writer.publish("a")
    expect_equal(pending(readers["+"]), [], "the messages after UNSUBSCRIBE")


@test
def no_topic_reaches_the_names_of_weir(folder):
    node = Server(folder)
    device = Mqtt(node.port, "device", will=Message("$weir/retained/will", b"x", retain=True))
    device.subscribe("$weir/#", "+/sessions/#", "+/retained/#")
    device.publish("$weir/retained/forged", "x", retain=True)
    device.publish("$SYS/load", "x", qos=2)
    device.publish("real", "x", retain=True)
    Mqtt(node.port, "other", session_expiry=60).disconnect()
    expect_equal(pending(device), [], "the messages of weir's own names")
    Mqtt(node.port, "device").disconnect()  # which makes the will due
    expect_equal(retained(node, "#"), {"real": "x"})
    names = [event["namespace"] for event in node.events()]
    expect_equal([name for name in names if not name.startswith("/marker/")], ["/real"])


@test
def the_last_retained_value_stays_until_it_is_cleared_or_removed(folder):
    node = Server(folder)
    writer = Mqtt(node.port)
    writer.publish("lamps/1", "off", retain=True)
    writer.publish("lamps/1", "on", qos=0, retain=True)
    writer.publish("lamps/1", "not retained")
    for topic in ("lamps/2", "lamps/3", "lamps/4"):
        writer.publish(topic, "on", retain=True)
    writer.publish("lamps/2", "", retain=True)
    node.weir("rm", "--namespace", "/lamps/3", "--yes")
    node.kill()
    reader = Mqtt(node.start().port, version=V311)
    reader.subscribe("lamps/+")
    got = sorted((m.topic, m.payload, m.qos, m.retain) for m in pending(reader))
    expect_equal(got, [("lamps/1", b"on", 0, True), ("lamps/4", b"on", 1, True)])


@test
def properties_pass_unchanged_and_are_attributes(folder):
    node = Server(folder)
    live, old, late = Mqtt(node.port), Mqtt(node.port, version=V311), Mqtt(node.port)
    live.subscribe("a")
    old.subscribe("a")
    Mqtt(node.port).publish("a", "{}", retain=True, **PROPERTIES)
    late.subscribe("a")
    expect_equal(live.receive().properties, PROPERTIES, "the message's properties")
    expect_equal(late.receive().properties, PROPERTIES, "the retained value's properties")
    expect_equal(old.receive().payload, b"{}", "the payload in 3.1.1")
    expect_equal(len(node.events("-n", "/a", "--attr", "a=2")), 1, "events with the attribute")
    node.produce("/a", "x", options=("--attr", "content-type=text/plain", "--attr", "unit=K"))
    expect_equal(live.receive().properties, {"content_type": "text/plain", "user": [("unit", "K")]})


@test
def subscription_options_are_obeyed(folder):
    node = Server(folder)
    other, client = Mqtt(node.port), Mqtt(node.port, "client")
    other.publish("a", "old", retain=True)
    for options, expected in (
        (mqtt.RETAINED_IF_NEW, ["old"]),
        (mqtt.RETAINED_IF_NEW, []),
        (mqtt.RETAINED_NEVER, []),
        (0, ["old"]),
    ):
        client.subscribe("a", options=options)
        expect_equal(payloads(pending(client)), expected, f"the values with the options {options}")
    client.subscribe("b", options=mqtt.NO_LOCAL | mqtt.RETAIN_AS_PUBLISHED)
    for topic in "ab":
        client.publish(topic, "own", retain=True)
        other.publish(topic, "other", retain=True)
    got = [(m.topic, m.payload, m.retain, m.properties) for m in pending(client)]
    expected = [("a", b"own", False, {}), ("a", b"other", False, {}), ("b", b"other", True, {})]
    expect_equal(got, expected)


@test
def overlapping_filters_give_one_copy_with_all_identifiers(folder):
    client = Mqtt(Server(folder).port)
    client.subscribe("a/#", qos=0, subscription_ids=[7])
    client.subscribe("a/+", qos=1, subscription_ids=[268_435_455])
    client.publish("a/b")
    client.publish("a/b/c")
    got = [(m.qos, sorted(m.properties["subscription_ids"])) for m in pending(client)]
    expect_equal(got, [(1, [7, 268_435_455]), (0, [7])])


@test
def a_client_gets_no_more_and_no_larger_messages_than_it_allows(folder):
    node = Server(folder)
    client, witness = Mqtt(node.port, receive_max=2, packet_bytes_max=100), Mqtt(node.port)
    client.subscribe("a")
    witness.subscribe("a")
    node.produce("/a", "0", "x" * 100, "1", "2", "3", "4")
    expect_equal(len(pending(witness)), 6, "the messages without such limits")
    unacknowledged = [client.receive(acknowledge=False) for _ in range(2)]
    for number in range(3):
        client.ping()
        expect(not client.inbox, "a third unacknowledged message has come", client.inbox)
        client.acknowledge(unacknowledged[number])
        unacknowledged.append(client.receive(acknowledge=False))
    expect_equal(payloads(unacknowledged), list("01234"))


if __name__ == "__main__":
    main()
