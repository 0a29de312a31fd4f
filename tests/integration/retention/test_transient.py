#!/usr/bin/env python3
"""The expiry of transient events, such as MQTT's QoS 0, stops no follower and needs no right."""

import json
import os
import pathlib

from harness import metrics
from harness.connectors import once, sqlite_rows
from harness.link_tools import SALES, data, link, start, wait_for
from harness.mqtt import Mqtt
from harness.small_disk import small_disk
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

MARK = ("--attr", "mqtt-transient=1")
PROJECTION = """
namespaces: ['/sales/**']
tables: [seen]
setup: CREATE TABLE seen (data text)
events:
  '*': INSERT INTO seen VALUES (:data)
"""


def expire_one(node: Server) -> None:
    node.produce("/sales/a", "missed", options=(*MARK, "--ttl", "1ms"))
    metrics.wait_for(node, {"weir_mqtt_expired_total": 1})


@test
def followers_that_were_away_go_on_without_a_word(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    file, database = pathlib.Path(folder, "seen.yaml"), os.path.join(folder, "seen.db")
    file.write_text(PROJECTION, encoding="ascii")
    sales = ("-n", "/sales/**")
    commands = (
        ("consume", *sales, "--cursor-file", os.path.join(folder, "cursor"), "--on-gone", "fail"),
        ("export", os.path.join(folder, "archive") + "/", *sales),
        ("backup", os.path.join(folder, "backup")),
    )

    def follow(*expected: str) -> None:
        results = [site.weir(*command) for command in commands]
        results.append(once(site, "project", str(file), "--to", f"sqlite:{database}"))
        linking = link(site, hub, *SALES)
        wait_for(hub, "/shop/**", list(expected))
        linking.kill()
        for text in (linking.stderr.text(), *(result.stderr for result in results)):
            expect("gone" not in text and "removed" not in text, "a follower is told", text)
        expect_equal([row[0] for row in sqlite_rows(database, "SELECT * FROM seen")], [*expected])

    site.produce("/sales/a", "one")
    site.weir("subscriptions", "create", "jobs", *sales)
    follow("one")
    expire_one(site)
    site.produce("/sales/a", "two")
    follow("one", "two")
    taken = site.weir("consume", "--subscription", "jobs", "--limit", "2", "--output", "raw")
    expect_equal((taken.lines, "gone" in taken.stderr), (["one", "two"], False))
    expect_equal(site.status()["alarms"], [])


def copy_without_right_to_trim(folder: str, site: Server, hub: Server) -> dict[str, str]:
    """Imports and links one transient event. Returns the environment of the token."""
    rights = ("--produce", "**", "--consume", "**", "--link", "shop")
    token = hub.weir("access", "add", "shop", *rights).stdout.strip()
    token_file = pathlib.Path(folder, "token")
    token_file.write_text(token, encoding="ascii")
    token_file.chmod(0o600)
    hub.weir("access", "on")
    user = {"WEIR_TOKEN": token}
    site.produce("/sales/a", "long", options=(*MARK, "--ttl", "1d"))
    hub.weir("import", "-", stdin=site.weir("export", "-").stdout, env=user)
    link(site, hub, *SALES, "--remote-token-file", str(token_file))
    wait_for(hub, "/shop/**", ["long"], env=user)
    return user


@test
def copies_into_names_with_a_policy_lose_their_expiry(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    for pattern in ("/sales/**", "/shop/**"):
        hub.weir("retention", "set", pattern, "--age", "365d", "--yes")
    user = copy_without_right_to_trim(folder, site, hub)
    event = {"attributes": {"mqtt-transient": "1", "copied-via": "x"}, "ttl_ms": 9**7, "data": "x"}
    lines = [json.dumps({"namespace": name, **event}) for name in ("/sales/b", "/free/b")]
    hub.weir("produce", "--json", "-", stdin="\n".join(lines), env=user)
    for name in ("/sales/a", "/shop/sales/a", "/sales/b", "/free/b"):
        (copy,) = hub.weir("consume", "-n", name, "--output", "json", env=user).json_lines()
        marks = (bool(copy.get("ttl_ms")), "mqtt-transient" in copy["attributes"])
        expect_equal(marks, (name == "/free/b",) * 2, name)


@test
def copies_expire_as_silently_and_need_no_right_to_trim(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    user = copy_without_right_to_trim(folder, site, hub)
    for name in ("/sales/a", "/shop/sales/a"):
        (copy,) = hub.weir("consume", "-n", name, "--output", "json", env=user).json_lines()
        expect(copy["ttl_ms"] > 0 and "mqtt-transient" in copy["attributes"], "no mark", copy)

    copied = ("produce", "-n", "/b/1", "--attr", "copied-via=x")
    hub.weir(*copied, *MARK, "--ttl", "1ms", env=user)
    wait_until(lambda: not data(hub, "/b/1", env=user), "the expiry", 30)
    hub.weir("consume", "-n", "/b/1", "--from", "@1.1", "--on-gone", "fail", env=user)
    for arguments in (
        ("produce", "-n", "/b/1", *MARK, "--ttl", "1h"),
        (*copied, "--ttl", "1h"),
        (*copied, *MARK, "--ttl", "25h"),
        (*copied, *MARK, "--ttl", "1h", "--expect", "any"),
        (*copied, *MARK, "--ttl", "1h", "--delay", "1s"),
        (*copied, *MARK, "--ttl", "1h", "--key", "k"),
        (*copied, *MARK, "--ttl", "1h", "--key", "k", "--local"),
    ):
        result = hub.weir(*arguments, env=user, status=1)
        expect("right to trim" in result.stderr, "another refusal", result)
    event = {"attributes": {"mqtt-transient": "1", "copied-via": "x"}, "ttl_ms": 1000, "data": "x"}
    part = json.dumps([{"namespace": "/b/2", "expect": "any", "events": [event]}])
    result = hub.weir("transact", "-", stdin=part, env=user, status=1)
    expect("right to trim" in result.stderr, "another refusal", result)
    part = json.dumps([{"namespace": "/b/3", "events": [event]}])
    result = hub.weir("transact", "-", "--key", "k", stdin=part, env=user, status=1)
    expect("right to trim" in result.stderr, "another refusal", result)


@test
def only_the_token_of_a_link_lets_a_copy_expire_without_the_right_to_trim(folder: str) -> None:
    node = Server(folder)
    user = {"WEIR_TOKEN": node.weir("access", "add", "t", "--produce", "**").stdout.strip()}
    for claim in ("copied-via=x", "original-id=1.1"):
        node.weir("produce", "-n", "/a", "--attr", claim, *MARK, "--ttl", "1h", env=user)
    events = node.events("-n", "/a")
    marks = [(event.get("ttl_ms"), "mqtt-transient" in event["attributes"]) for event in events]
    expect_equal(marks, [(None, False)] * 2)


@slow_test
def a_flood_of_qos_0_does_not_fill_a_small_disk(folder: str) -> None:
    disk_mb, rounds = 256, 400  # of about 1 MB each
    with small_disk(folder, disk_mb) as disk:
        node = Server(disk)
        with Mqtt(node.port) as device, Mqtt(node.port) as subscriber:
            subscriber.subscribe("flood/last")
            for i in range(rounds):
                for _ in range(250):
                    device.publish("flood/data", os.urandom(4000), qos=0)
                device.publish("flood/last", str(i), qos=0)
                device.publish("flood/kept", str(i))
                expect_equal(subscriber.receive().payload, str(i).encode())
        expect_equal(len(node.events("-n", "/flood/kept")), rounds, "events of QoS 1")
        expect("disk is full" not in node.process.stderr.text(), "the disk was full")


main()
