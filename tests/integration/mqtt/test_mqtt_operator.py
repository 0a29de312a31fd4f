#!/usr/bin/env python3
"""An operator counts devices, lists their sessions, and deletes one."""

import json
from datetime import datetime
from typing import Any

from devices import meet
from harness.browser import Browser
from harness.cluster import Cluster
from harness.http_requests import ask
from harness.metrics import scrape
from harness.mqtt import DISCONNECT, V311, Connection, Message, Mqtt, persistent
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

NOT_FOUND, PARTIAL = 5, 9
NOT_AUTHORIZED = 0x87
ALL = ("--produce", "**", "--read", "**")


def add_token(node: Server, name: str, *rights: str) -> str:
    return str(node.weir("access", "add", name, *rights).stdout.strip())


def sessions(node: Server, **options: Any) -> dict[str, dict[str, Any]]:
    rows = node.weir("mqtt", "sessions", "-o", "json", **options).json_lines()
    by_id = {row["client_id"]: row for row in rows}
    expect_equal(len(by_id), len(rows), "the number of different client ids")
    return by_id


def wait_states(node: Server, expected: dict[str, str]) -> None:
    def states() -> dict[str, str]:
        return {client_id: row["state"] for client_id, row in sessions(node).items()}

    wait_until(lambda: states() == expected, f"the sessions {expected}")


@test
def devices_are_counted_with_and_without_tokens(folder: str) -> None:
    server = Server(folder, "--io-threads", "2")
    token = add_token(server, "doors", *ALL)

    def counts() -> dict[str, int]:
        rows = json.loads(server.weir("clients", "-o", "json").stdout)["clients"]
        return {row["token"]: row["devices"] for row in rows}

    with Mqtt(server.port), Mqtt(server.port, "a", V311, password=token):
        with Mqtt(server.port, "b", password=token):
            expect_equal(counts(), {"doors": 2, "(none)": 1})
            table = [line.split() for line in server.weir("clients").lines]
            expect({("TOKEN", "DEVICES"), ("doors", "2")} < {(r[0], r[-1]) for r in table}, table)
            listed = ask(server, "GET", "/clients").json()["clients"]
            expect_equal(sum(row["devices"] for row in listed), 3, "devices over HTTP")
            expect_equal(server.status()["devices"], 3)
            expect("(3 MQTT devices)" in server.weir("status").stdout, "the status lacks them")
            samples = scrape(server)
            expect_equal(samples['weir_connections{protocol="mqtt"}'], 3)
            expect_equal(samples['weir_token_devices{token="doors"}'], 2)
        wait_until(lambda: counts() == {"doors": 1, "(none)": 1}, "one device to go")
        server.weir("access", "remove", "doors")
        wait_until(lambda: counts() == {"(none)": 1}, "the token's device to go")
    wait_until(lambda: counts() == {"(none)": 0} and server.status()["devices"] == 0, "all to go")
    expect("MQTT" not in server.weir("status").stdout, "the status speaks of no devices")


@slow_test
def the_console_counts_devices(folder: str) -> None:
    server = Server(folder)
    with Mqtt(server.port), Mqtt(server.port), Browser(folder) as browser:
        browser.open(f"http://127.0.0.1:{server.port}/")
        browser.show_view("Overview")
        browser.wait_for(".stat", ", 2 devices")


@test
def takeovers_and_wills_are_counted(folder: str) -> None:
    server = Server(folder)
    names = [f"weir_mqtt_{name}_total" for name in ("takeovers", "wills", "missed", "skipped")]
    with Mqtt(server.port, "a", will=Message("gone")) as first, Mqtt(server.port, "a"):
        first.wait_closed()
        wait_until(lambda: [scrape(server)[name] for name in names] == [1, 1, 0, 0], "the counts")


@test
def a_list_has_the_connected_and_the_resumable_sessions(folder: str) -> None:
    server = Server(folder)
    token = add_token(server, "doors", *ALL)
    Mqtt(server.port, "visitor").disconnect()
    with persistent(server.port, "door", password=token) as door, Mqtt(server.port, "lamp"):
        before = sessions(server)["door"]
        door.subscribe("a", "b/#")
        row = sessions(server)["door"]
        expect_equal(row, before | {"filters": 2})
        expected = {"token": "doors", "actor": server.status()["node"]["actor"], "expires": None}
        expect(expected.items() <= row.items(), "a wrong row", row)
        expect_equal(row["address"], f"127.0.0.1:{door.socket.getsockname()[1]}")
        expect_equal(sessions(server)["lamp"]["token"], None)
        wait_states(server, {"door": "connected", "lamp": "connected"})
    wait_states(server, {"door": "offline"})
    row = sessions(server)["door"]
    kept = datetime.fromisoformat(row["expires"]) - datetime.fromisoformat(row["since"])
    expect_equal((kept.total_seconds(), row["filters"]), (3600, 2))
    keys = ("state", "actor", "since", "expires", "filters", "token", "address", "client_id")
    expect_equal(server.weir("mqtt", "sessions").lines[1].split(), [str(row[k]) for k in keys])


@test
def a_client_id_cannot_drive_a_terminal_or_forge_a_line(folder: str) -> None:
    server = Server(folder)
    for client_id in ('-a "b"/../*\\\u202eü', "x" * 1024):
        persistent(server.port, client_id).disconnect()
        wait_states(server, {client_id: "offline"})
        table = server.weir("mqtt", "sessions")
        expect(len(table.lines) == 2 and "\u202e" not in table.stdout, "a raw id", table)
        answer = server.weir("mqtt", "delete", "-o", "json", "--", client_id).json_lines()
        expect_equal(answer, [{"client_id": client_id, "unreached": []}])
        expect_equal(sessions(server), {})


@test
def a_deleted_session_loses_its_filters_and_its_queue(folder: str) -> None:
    server = Server(folder)
    with persistent(server.port, "door") as door:
        door.subscribe("open")
        door.disconnect()
    server.produce("/open", "queued")
    server.weir("mqtt", "delete", "door")
    said = server.weir("mqtt", "delete", "door", status=NOT_FOUND).stderr
    expect("no MQTT session" in said, "no reason", said)
    server.restart()
    with persistent(server.port, "door") as door:
        expect(not door.connack.has_session, "the session is back")
        door.subscribe("end")
        server.produce("/open", "new")
        server.produce("/end", "x")
        expect_equal(door.receive_before("end"), [])
        expect_equal(sessions(server)["door"]["filters"], 1)
    expect_equal(len(server.events("-n", "/open")), 2, "the number of events")


@test
def a_deletion_publishes_the_will_of_a_connected_client(folder: str) -> None:
    server = Server(folder)
    watcher = Mqtt(server.port)
    watcher.subscribe("status")
    with persistent(server.port, "door", will=Message("status", b"offline")):
        server.weir("mqtt", "delete", "door")
        expect_equal(watcher.receive().payload, b"offline")
    expect_equal(sessions(server), {})


@test
def a_right_with_a_wildcard_of_mqtt_is_refused_unless_it_is_literal(folder: str) -> None:
    server = Server(folder)
    for right in ("/a/#", "/+/b"):
        said = server.weir("access", "add", "t", "--read", right, status=2).stderr
        expect("MQTT" in said and "--literal" in said, "no remedy", said)
    server.weir("access", "add", "t", "--read", "/a/#", "--literal")
    server.weir("access", "add", "u", "--read", "/c++")


@test
def a_deletion_disconnects_at_any_node_and_needs_no_majority(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        for at in (1, 2):
            door = persistent(cluster[2].port, "door")
            expect(not door.connack.has_session, "the session is back")
            door.subscribe("open")
            wait_states(cluster[at], {"door": "connected"})
            cluster[at].weir("mqtt", "delete", "door")
            last = door.wait_closed()
            expect(last and last.type == DISCONNECT and last.code >= 0x80, "no reason", last)
            expect_equal([sessions(node) for node in cluster.running()], [{}] * 3)

        persistent(cluster[2].port, "door").disconnect()
        wait_states(cluster[1], {"door": "offline"})
        actors = sorted(cluster[number].status()["node"]["actor"] for number in (2, 3))
        cluster[2].stop()
        cluster[3].stop()
        answer = cluster[1].weir("mqtt", "delete", "door", "-o", "json", status=PARTIAL)
        expect_equal(sorted(answer.json_lines()[0]["unreached"]), actors)
        cluster[2].start()
        cluster[3].start()
        cluster.wait_ready()
        wait_states(cluster[2], {})


@test
def a_deletion_frees_the_client_id_for_other_rights_at_each_node(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        first = add_token(cluster[1], "first", "--read", "/a/**")
        second = add_token(cluster[1], "second", "--read", "/b/**")
        meet(*cluster.running())
        for deleter in (1, 2, 3):
            client_id = f"door{deleter}"
            persistent(cluster[1].port, client_id, password=first).disconnect()
            meet(*cluster.running())
            cluster[deleter].weir("mqtt", "delete", client_id)
            for visit, at in enumerate((2, 2, 3, 1, 2)):
                door = persistent(cluster[at].port, client_id, password=second)
                expect_equal(door.connack.has_session, visit > 0)
                door.disconnect()
            with Connection(cluster[1].port) as client:
                expect_equal(client.connect(client_id, password=first).code, NOT_AUTHORIZED)


@test
def a_monitor_lists_and_only_an_administrator_deletes(folder: str) -> None:
    server = Server(folder)
    device = {"WEIR_TOKEN": add_token(server, "doors", *ALL)}
    monitor = {"WEIR_TOKEN": add_token(server, "watch", "--monitor")}
    admin = {"WEIR_TOKEN": add_token(server, "ops", "--admin")}
    server.weir("access", "on")
    persistent(server.port, "door", password=device["WEIR_TOKEN"]).disconnect()
    expect("--monitor" in server.weir("mqtt", "sessions", env=device, status=1).stderr, "no remedy")
    for env in (device, monitor):
        said = server.weir("mqtt", "delete", "door", env=env, status=1).stderr
        expect("only administrators" in said, "no reason", said)
    expect_equal(list(sessions(server, env=monitor)), ["door"])
    server.weir("mqtt", "delete", "door", env=admin)
    for token, outcome in (("watch", "denied"), ("ops", "done")):
        line = f'mqtt-session-delete client_id="door" token="{token}" .*outcome={outcome}'
        server.process.stderr.wait_line(line)


@test
def an_earlier_format_names_the_upgrade(folder: str) -> None:
    server = Server(folder)
    server.stop()
    server.set_format(4)
    server.start()
    for words in (["sessions"], ["delete", "door"]):
        said = server.weir("mqtt", *words, status=1).stderr
        expect("weir cluster upgrade" in said, "no remedy", said)


if __name__ == "__main__":
    main()
