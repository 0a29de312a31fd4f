#!/usr/bin/env python3
"""deploy/rolling-restart, with an ssh that leads to nodes of this test."""

import json
import os
import socketserver
import sys
import threading

from harness.cluster import Cluster
from harness.released import Programs
from harness.weir_test import ROOT, SERVER, Process, Server, expect, expect_equal, main
from harness.weir_test import slow_test, test

SCRIPT = os.path.join(ROOT, "deploy", "rolling-restart")
SSH = f"""#!{sys.executable}
import json, socket, sys
with socket.socket(socket.AF_UNIX) as test:
    test.connect(%r)
    test.sendall(json.dumps(sys.argv[-2:]).encode() + b"\\n")
    status, stdout, stderr = json.loads(test.makefile().read())
sys.stdout.write(stdout)
sys.stderr.write(stderr)
sys.exit(status)
"""


class Machines(socketserver.ThreadingUnixStreamServer):
    """node1, node2, ..., where `restart` is done by the function of that name, and noted."""

    def __init__(self, folder, cluster, restart):
        os.makedirs(folder, exist_ok=True)
        self.cluster, self.restart, self.restarted = cluster, restart, []
        self.path = os.path.join(folder, "bin")
        os.mkdir(self.path)
        path = os.path.join(folder, "ssh.socket")
        with open(os.path.join(self.path, "ssh"), "w", encoding="utf-8",
                  opener=lambda p, f: os.open(p, f, 0o700)) as file:  # fmt: skip
            file.write(SSH % path)
        super().__init__(path, Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def answer(self, host, command):
        node = self.cluster[int(host.removeprefix("node"))]
        if command == "restart":
            self.restarted.append(host)
            return self.restart(node)
        build = os.path.dirname(os.path.dirname(node.program))
        weir = os.path.join(build, "client-cli", "weir")  # of the node's version
        result = node.weir(*command.split()[1:], status=None, program=weir)
        return result.status, result.stdout, result.stderr

    def run(self, *options, hosts=("node1", "node2", "node3")):
        """The exit status of the script, its output and its errors."""
        command = (SCRIPT, "--command", "restart", *options, *hosts)
        script = Process(command, env={"PATH": f"{self.path}:{os.environ['PATH']}"})
        status = script.wait(60)
        self.shutdown()
        self.server_close()
        return status, script.stdout.lines(), script.stderr.text()


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        answer = self.server.answer(*json.loads(self.rfile.readline()))
        self.wfile.write(json.dumps(answer).encode())


@slow_test
def nodes_are_upgraded_one_after_the_other(folder):
    with Cluster(folder, 3, start=False) as cluster:
        for node in cluster.nodes.values():
            node.program = Programs().server
        cluster.start()

        def restart(node):
            expect(all(other.may_produce() for other in cluster.nodes.values()), "one is not ready")
            node.stop()
            cluster[node.number % 3 + 1].produce_lines("/a", map(str, range(1000)))
            node.program = SERVER
            node.start()
            return 0, "", ""

        status, lines, errors = Machines(folder, cluster, restart).run()
        expect_equal((status, errors), (0, ""), "how it ended")
        names = ("node1", "node2", "node3")
        wanted = [f"{name}: {what}" for name in names for what in ("restarting", "ready")]
        expect_equal(lines, wanted, "what it said")
        cluster.wait_equal()


def check_stop(folder, restart, *words):
    """That nothing is restarted after node2."""
    with Cluster(folder, 3) as cluster:
        machines = Machines(folder, cluster, restart)
        status, _, errors = machines.run("--timeout", "3")
        expect_equal((status, machines.restarted), (1, ["node1", "node2"]), errors)
        expect(all(word in errors for word in words), "it says something else", errors)


@test
def a_restart_that_fails_ends_it(folder):
    answers = {1: (0, "", ""), 2: (5, "", "no such unit\n")}
    check_stop(folder, lambda node: answers[node.number], "node2: `restart`", "no such unit")


@test
def a_node_that_does_not_come_back_ends_it(folder):
    def restart(node):
        node.stop()
        if node.number == 1:
            node.start()
        return 0, "", ""

    check_stop(folder, restart, "node2 is not ready after 3 s", "cannot connect")


def restart_node(node):
    node.restart()
    return 0, "", ""


def check_question(folder, cluster, cause):
    """That the nodes 1 and 2 are restarted only with --yes."""
    hosts = ("node1", "node2")
    machines = Machines(os.path.join(folder, "asks"), cluster, restart_node)
    status, _, errors = machines.run("--timeout", "2", hosts=hosts)
    expect_equal((status, machines.restarted), (1, []), errors)
    expect(cause in errors and "--yes" in errors, "it says something else", errors)
    machines = Machines(os.path.join(folder, "sure"), cluster, restart_node)
    status, _, errors = machines.run("--yes", hosts=hosts)
    expect_equal((status, machines.restarted), (0, list(hosts)), errors)


@test
def it_asks_if_another_voter_is_down(folder):
    with Cluster(folder, 3, "--start-wait", "100ms") as cluster:
        cluster[1].produce("/a", "numbered", options=("--key", "k"))
        cluster.wait_equal()
        cluster[3].stop()
        asked = cluster[1].weir("cluster", "retire", "2", "--force", status=2)
        expect("no majority without it" in asked.stderr, "retire does not say it", asked)
        check_question(folder, cluster, "actor 3 is down")


@test
def it_asks_with_two_voters(folder):
    with Cluster(folder, 2) as cluster:
        cluster[1].produce("/a", "numbered", options=("--key", "k"))
        cluster.wait_equal()
        check_question(folder, cluster, "only two voters")


@test
def a_new_alarm_ends_it(folder):
    os.mkdir(os.path.join(folder, "stranger"))
    stranger = Server(os.path.join(folder, "stranger"))
    stranger.produce("/a", "an empty node would join")

    def restart(node):
        if node.number == 2:
            node.options.append(f"--peer-addr=127.0.0.1:{stranger.port}")
        node.restart()
        return 0, "", ""

    check_stop(folder, restart, "node2 is not ready after 3 s", "a different cluster")


if __name__ == "__main__":
    main()
