#!/usr/bin/env python3
"""MQTT's retained copies and records: who gets them, and how they are erased and restored."""

import os
import random

from harness.backups import run_restore
from harness.cluster import Cluster, Member
from harness.data_files import contents, found_in
from harness.http_requests import ask
from harness.mqtt import Mqtt, persistent
from harness.resp_client import Error, Resp
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

COPY = "/$weir/retained/a/b"
RECORDS = "/$weir/sessions/**"


def secret(seed):
    return random.Random(seed).randbytes(32).hex()


def retain(node, *values):
    with Mqtt(node.port) as client:
        for topic, payload in values:
            client.publish(topic, payload, retain=True)


def retained(node):
    """The values that a new subscriber gets."""
    with Mqtt(node.port) as client:
        client.subscribe("#")
        client.publish("end")
        return {message.topic: message.payload.decode() for message in client.receive_before("end")}


@test
def no_other_protocol_gets_a_record_and_no_pattern_a_copy(folder):
    server, client_id = Server(folder), secret(1)
    tail = server.weir_start("consume", "--tail", "--output", "json")
    persistent(server.port, client_id).disconnect()
    retain(server, ("a/b", "value"))
    server.produce("/last", "x")
    tail.stdout.wait_line("/last")
    server.weir("subscriptions", "create", "system", "-n", "/$weir/**")
    exported = server.weir("export", "-").stdout
    http_events = ask(server, "GET", "/events").body.decode()
    for text in (tail.stdout.text(), exported, http_events, server.weir("namespaces").stdout):
        expect("/a/b" in text and "/$weir/retained" not in text, "a copy is there", text)
        expect("/$weir/sessions" not in text, "a record is there", text)
    system = server.weir("consume", "-n", "/$weir/**", "--output", "json").json_lines()
    names = {event["namespace"] for event in system}
    expect(COPY in names and not any("/sessions/" in name for name in names), "names", names)
    expect("/sessions/" not in server.weir("namespaces", "/$weir/**").stdout, "a record is listed")
    for command in (("consume",), ("subscriptions", "create", "records")):
        expect(server.weir(*command, "-n", RECORDS, status=None).status != 0, "allowed", command)
    ask(server, "GET", "/events?namespace=" + RECORDS, status=401)
    with Resp(server.port) as redis:
        expect(not any(b"/$" in key for key in redis.call("KEYS", "*")), "a key of the system")
        found = redis.call("SCAN", 0, "MATCH", "/$weir/sessions/*", "COUNT", 1000)
        expect(isinstance(found, Error) or found[1] == [], "SCAN finds a record", found)
        expect(isinstance(redis.call("XADD", COPY, "*", "a", "b"), Error), "XADD writes a copy")


@test
def rm_now_takes_the_bytes_of_copies_out_of_every_member(folder):
    with Cluster(folder, 2) as cluster:
        node, other = cluster[1], cluster[2]
        values = {topic: secret(topic) for topic in ("one", "name", "tree/.a", "a/.kept")}
        retain(other, ("one", "older"))
        retain(node, *values.items())
        cluster.wait_equal()
        node.weir("retention", "set", "/tree/**", "--age", "1s", "--yes")
        wait_until(lambda: not node.events("-n", "/tree/**"), "the original is gone", 30)
        event = node.events("-n", "/one")[-1]
        for target in ((event["id"],), ("--namespace", "/name"), ("--tree", "/tree")):
            result = node.weir("rm", *target, "--now", "--yes", "--output", "json", seconds=60)
            other.weir("rm", "--wait", result.json_lines()[0]["removal"], seconds=60)
        for member in (node, other):
            expect_equal(retained(member), {"a/.kept": values["a/.kept"]})
            gone = [values["one"], values["name"], values["tree/.a"]]
            expect_equal(found_in(contents(member.data), gone), [], "the bytes in the files")


@test
def a_restored_node_has_the_values_and_sessions(folder):
    server, location = Server(folder), os.path.join(folder, "backup")
    persistent(server.port, "device").disconnect()
    retain(server, ("a/b", "old"), ("a/c", "other"))
    server.weir("backup", location)
    retain(server, ("a/b", "new"))
    server.weir("backup", location)
    node = Member(os.path.join(folder, "restored"))
    run_restore(location, node.data)
    wait_until(node.start().may_produce, "a cluster is founded")
    expect_equal(retained(node), {"a/b": "new", "a/c": "other"})
    with persistent(node.port, "device") as client:
        expect(client.connack.has_session, "the session is lost")
    wait_until(lambda: len(node.events("-n", COPY)) == 1, "the old value is removed")


@test
def a_value_that_is_stored_again_after_a_retirement_stays_retained(folder):
    with Cluster(folder, 3) as cluster:
        first, holder, lost = cluster[1], cluster[2], cluster[3]
        first.stop()
        retain(lost, ("a/b", "value"))
        wait_until(lambda: holder.events("-n", COPY), "the holder has the value")
        holder.stop()
        lost.stop()
        wait_until(first.start().may_produce, "node 1 produces alone", 60)
        first.weir("cluster", "retire", "3", "--force", "--yes", seconds=60)
        holder.start()
        wait_until(lambda: first.events("-n", "/a/b"), "the message is stored again", 60)
        expect_equal(retained(first), {"a/b": "value"})


if __name__ == "__main__":
    main()
