#!/usr/bin/env python3
"""The command line with the addresses of several nodes: it goes on when one of them dies."""

import json
import os
import shutil
import subprocess
import sys

from harness.cluster import Cluster, Member, wait_for_one_cluster
from harness.weir_test import CLI, Process, Server, Skip
from harness.weir_test import expect, expect_equal, free_port, main, run_weir, test, wait_until

NO_CONNECTION = 3


def addresses(cluster):
    return ",".join(f"127.0.0.1:{node.port}" for node in cluster.nodes.values())


def start(cluster, *arguments, **options):
    """A command that is at node 1, as long as that lives."""
    return Process([CLI, "-H", addresses(cluster), *arguments], **options)


def lines_of(first, count):
    return [f"line {n}" for n in range(first, first + count)]


@test
def a_node_may_be_named_by_its_url(folder: str) -> None:
    server = Server(folder)
    url, nowhere = f"http://127.0.0.1:{server.port}", free_port()
    run_weir("-H", url, "produce", "-n", "/a", "-d", "first")
    run_weir("produce", "-n", "/a", "-d", "second", env={"WEIR_HOST": url + "/"})
    mixed = f"http://[::1]:{nowhere},127.0.0.1:{nowhere},{url.upper()}"
    read = run_weir("consume", "-H", mixed, "-p", str(nowhere), "-n", "/a", "--output", "raw")
    expect_equal(read.stdout, "first\nsecond\n", "the events")


@test
def consume_goes_on_with_its_cursor(folder):
    with Cluster(folder, 3) as cluster:
        wanted = lines_of(0, 2000)
        consumer = start(cluster, "consume", "-t", "-n", "/a", "--output", "raw")
        cluster[2].produce_lines("/a", wanted[:1000])
        consumer.stdout.wait_count(1)
        text = "".join(line + "\n" for line in wanted[1000:]).encode()
        producer = cluster[2].weir_start(
            *("produce", "-n", "/a", "--lines", "-"), stdin=subprocess.PIPE
        )
        producer.popen.stdin.write(text)
        producer.popen.stdin.close()
        cluster[1].kill()
        expect_equal(producer.wait(), 0, "the producer")
        consumer.stderr.wait_line("connecting again")
        consumer.stderr.wait_line("connected again, continuing after c")
        consumer.stdout.wait_count(len(wanted))
        cluster[2].kill()
        wanted += lines_of(2000, 10)
        cluster[3].produce_lines("/a", wanted[2000:])
        consumer.stdout.wait_count(len(wanted))
        expect_equal(consumer.stdout.lines(), wanted, "what was printed")


def work_through(cluster, *command):
    """Events before and after the death of the node that the command is at; it prints each."""
    wanted = lines_of(0, 100)
    process = start(cluster, *command)
    cluster[2].produce_lines("/a", wanted[:50])
    process.stdout.wait_count(50, seconds=30)
    cluster[1].kill()
    process.stderr.wait_line("connected again", seconds=30)
    cluster[2].produce_lines("/a", wanted[50:])
    process.stdout.wait(
        lambda: set(wanted) <= set(process.stdout.lines()), "each event was worked on", seconds=30
    )
    expect_equal(set(process.stdout.lines()), set(wanted), "what was printed")


@test
def exec_goes_on(folder):
    with Cluster(folder, 3) as cluster:
        command = ("sh", "-c", "cat; echo")
        work_through(cluster, "exec", "--subscription", "s", "-n", "/a", "--", *command)


@test
def consumer_of_a_durable_subscription_goes_on(folder):
    with Cluster(folder, 3) as cluster:
        work_through(cluster, "consume", "--subscription", "s", "-t", "-n", "/a", "--output", "raw")


@test
def produce_sends_the_rest_to_another_node(folder):
    with Cluster(folder, 3) as cluster:
        arguments = ("produce", "-n", "/a", "--lines", "-", "--output", "json")
        producer = start(cluster, *arguments, stdin=subprocess.PIPE)
        for node, text in ((1, b"one\n"), (2, b"two\n")):
            producer.popen.stdin.write(text)
            producer.stdout.wait_count(node)
            if node == 1:
                cluster[1].kill()
                producer.stderr.wait_line("connected again, to .*:" + str(cluster[2].port))
        producer.popen.stdin.close()
        expect_equal(producer.wait(), 0, "exit status")
        actors = [int(json.loads(line)["id"][-5:]) for line in producer.stdout.lines()]
        expect_equal(actors, [1, 2], "who stored them")


@test
def one_node_is_asked_and_it_is_the_first_that_answers(folder):
    with Cluster(folder, 2) as cluster:
        nobody = f"127.0.0.1:{free_port()}"
        last = f"127.0.0.1:{cluster[2].port}"
        first = f"127.0.0.1:{cluster[1].port}"
        for hosts in ((nobody, first, last), (last, nobody, first)):
            flags = [word for host in hosts for word in ("-H", host)]
            asked = [
                run_weir(*flags, "-v", "ping"),
                run_weir("-v", "ping", env={"WEIR_HOST": ",".join(hosts)}),
            ]
            for result in asked:
                chosen = next(host for host in hosts if host != nobody)
                expect(f"connected to {chosen}\n" in result.stderr, "who answered", result)
        for words in ("produce -n /a -d x", "consume", "consume --subscription s -n** -l1 -q"):
            result = run_weir("-H", f"{nobody},{first}", *words.split())
            expect("connect" not in result.stderr, f"weir {words} names the dead node", result)
        result = run_weir("-H", nobody, "-H", nobody, "ping", status=NO_CONNECTION)
        expect(nobody in result.stderr, "the address is named", result)


# Runs a program on a network of its own, with a name server that it holds open and nobody answers.
SILENT = """
import os, socket, subprocess, sys
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
subprocess.run(["mount", "--bind", sys.argv[1], "/etc/resolv.conf"], check=True)
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 53))
server.set_inheritable(True)
os.execv(sys.argv[2], sys.argv[2:])
"""


@test
def a_silent_name_server_holds_nobody_up(folder):
    if os.getuid() != 0 or not shutil.which("unshare"):
        raise Skip("needs root and unshare, for a name server of its own")
    configuration = os.path.join(folder, "resolv.conf")
    with open(configuration, "w", encoding="utf-8") as file:
        file.write("nameserver 127.0.0.1\noptions timeout:30 attempts:5\n")
    alone = ("unshare", "--net", "--mount", sys.executable, "-c", SILENT, configuration)
    server = Server(folder, prefix=alone)
    inside = ("nsenter", "--net", "--mount", "--target", str(server.process.pid))
    ping = Process([CLI, "-H", "silent.example", "ping"], prefix=inside)
    expect_equal(ping.wait(60), NO_CONNECTION, "exit status")
    expect("no name server has answered" in ping.stderr.text(), "the cause", ping.stderr.text())
    hosts = f"silent.example,127.0.0.1:{server.port}"
    expect_equal(Process([CLI, "-H", hosts, "ping"], prefix=inside).wait(60), 0, "exit status")


@test
def status_has_all_addresses_after_restarts_without_advertise(folder):
    nodes = [Member(os.path.join(folder, name)) for name in "abc"]
    wanted = [f"127.0.0.1:{node.port}" for node in nodes]

    def shown(node):
        return [member["address"] for member in node.cluster_status()["members"]]

    for number, node in enumerate(nodes, 1):
        peers = [f"--peer-addr=127.0.0.1:{peer.port}" for peer in nodes if peer is not node]
        node.options = ["--actor-id", str(number), *peers]
        node.start()
    wait_for_one_cluster(*nodes)
    for restarted in nodes:
        restarted.restart()
        for node in nodes:
            wait_until(lambda: shown(node) == wanted, f"all addresses at port {node.port}", 30)
    for node in nodes:
        node.stop()


if __name__ == "__main__":
    main()
