#!/usr/bin/env python3
"""Real MQTT clients publish, subscribe and resume their sessions, and mosquitto bridges both ways.

The programs in mqtt_clients/ check the messages themselves. They print "restart", and print "done"
when they have reconnected by themselves and got the command that waited in their session.
"""

import os
import re
import subprocess

from devices import add_token, payloads, pending, stored
from harness.certificates import Authority
from harness.cluster import Cluster
from harness.mqtt import Mqtt, persistent
from harness.pages import Section, examples, read_page
from harness.weir_test import (
    ROOT,
    SLOWNESS,
    Process,
    Server,
    expect,
    expect_equal,
    free_port,
    main,
    test,
)

CLIENTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "mqtt_clients")
PAHO = os.path.join(ROOT, "build-paho-mqtt")
VERSIONS = ("mqttv311", "mqttv5")


def secured(folder, *options):
    node = Server(folder, *options)
    token = add_token(node, "app", "--produce", "**", "--read", "**")
    node.weir("access", "on")
    return node, token


def run_library(folder, installed, *program, env=None):
    expect(os.path.isdir(installed), f"{installed} is missing: run deploy/install-deps --tests")
    node, token = secured(folder)
    clients = [Process([*program, str(node.port), token, level], env) for level in "45"]
    for client in clients:
        client.stdout.wait_line("^restart$", 60)
    node.kill()
    node.start().weir("produce", "-n", "/commands/door", "-d", "open", env={"WEIR_TOKEN": token})
    for client in clients:
        client.stdout.wait_line("^done$", 60)
        expect_equal(client.wait(), 0, "the client's exit status")


@test
def paho_works(folder):
    program = ("/usr/bin/python3", os.path.join(CLIENTS, "paho_client.py"))
    run_library(folder, PAHO, *program, env={"PYTHONPATH": PAHO})


@test
def mqtt_js_works(folder):
    modules = os.path.join(CLIENTS, "node_modules")
    run_library(folder, modules, "node", os.path.join(CLIENTS, "mqtt_js.mjs"))


@test
def the_commands_of_mosquitto_work_with_tls_and_a_token(folder):
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("localhost", "IP:127.0.0.1")
    node, token = secured(folder, "--tls-certificate", certificate, "--tls-key", key)

    def run(program, version, *arguments, password=token, stdin=""):
        address = ("-h", "127.0.0.1", "-p", str(node.port), "--cafile", authority.file)
        words = [program, *address, "-V", version, "-u", "app", "-P", password, *arguments]
        ended = subprocess.run(
            words, input=stdin, capture_output=True, text=True, timeout=30 * SLOWNESS, check=False
        )
        expect((ended.returncode == 0) == (password == token), "a wrong exit status", ended)
        return ended.stdout.splitlines()

    for version in VERSIONS:
        session = ("-c", "-i", version, "-q", "1", "-t", f"{version}/#")
        run("mosquitto_sub", version, *session, "-E")
        lines = [str(number) for number in range(100)]
        run("mosquitto_pub", version, "-q", "1", "-t", version, "-l", stdin="\n".join(lines) + "\n")
        expect_equal(run("mosquitto_sub", version, *session, "-C", "100"), lines, "the queue")
        run("mosquitto_pub", version, "-q", "2", "-t", f"{version}/a", "-r", "-m", "on")
        value = run("mosquitto_sub", version, "-t", f"{version}/+", "-C", "1", "-F", "%t %r %p")
        expect_equal(value, [f"{version}/a 1 on"], "the retained value")
        run("mosquitto_pub", version, "-t", "a", "-m", "refused", password="wrong")


@test
def the_examples_of_the_manual_print_what_it_shows(folder):
    count = 0
    with Cluster(folder, 3) as cluster:
        ports = {3000 + index: node.port for index, node in enumerate(cluster.running())}
        for heading in re.findall(r"^## (.*)", read_page("mqtt.md"), re.MULTILINE):
            with Section("mqtt.md", heading, folder, ports) as section:
                if section.examples:
                    section.run_examples()
                count += len(section.examples)
    expect(0 < count == len(examples("mqtt.md")), f"only {count} examples have run")


def start_bridge(folder, node, protocol):
    port, path = free_port(), os.path.join(folder, "mosquitto.conf")
    with open(path, "w", encoding="ascii") as file:
        file.write(
            f"listener {port} 127.0.0.1\nallow_anonymous true\n"
            f"connection weir\naddress 127.0.0.1:{node.port}\nbridge_protocol_version {protocol}\n"
            f"topic {protocol}/# both 1\n"
        )
    Process(["/usr/sbin/mosquitto", "-c", path]).stderr.wait_line(" running$")
    return port


@test
def a_bridge_copies_in_both_directions_without_a_loop(folder):
    node = Server(folder)
    for protocol in ("mqttv311", "mqttv50"):
        near = persistent(node.port, protocol)
        near.publish(f"{protocol}/ready", "ready", retain=True)
        far = Mqtt(start_bridge(folder, node, protocol))
        sides = {"near": near, "far": far}
        for client in sides.values():
            client.subscribe(f"{protocol}/#")
            expect_equal(client.receive().payload, b"ready")  # so the bridge has subscribed
        sent = ["near 0", "far 0", "near 1", "far 1", "near 2", "far 2"]
        for text in sent:  # an echo would come before the next message in its direction
            side, qos = text.split()
            sides[side].publish(f"{protocol}/{side}", text, int(qos), retain=True)
            for client in sides.values():
                expect_equal(client.receive().payload.decode(), text, f"a message of {protocol}")
        expect_equal(stored(node, f"/{protocol}/*"), ["ready", *sent])
        for client in sides.values():
            client.subscribe(f"{protocol}/+")
            expect_equal(sorted(payloads(pending(client))), ["far 2", "near 2", "ready"])


if __name__ == "__main__":
    main()
