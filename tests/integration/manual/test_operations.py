#!/usr/bin/env python3
"""Runs the commands of the manual's pages for operators as they stand there, on machines a, b, c
and d: each a network namespace with an /etc and a /var/lib of its own."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
from functools import partial

from harness.cluster import secret_env
from harness.machines import Network
from harness.pages import examples, examples_in, expect_printed, read_page
from harness.weir_test import ENVIRONMENT, ROOT, SERVER, expect, expect_equal, main, test
from harness.weir_test import wait_until

NODES = ("node1", "node2", "node3")

EXAMPLES = os.path.join(ROOT, "deploy", "examples")
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def section(page: str, title: str) -> str:
    return read_page(page).split(f"\n## {title}\n")[1].split("\n## ")[0]


def blocks(page, title=None):
    """The blocks of code of a page, or of one of its sections, each as its lines."""
    text = section(page, title) if title else read_page(page)
    return [block.splitlines() for _, block in BLOCK.findall(text)]


def start(machines, lines):
    """Each line on the machine that it names."""
    names = [re.search(r"# on (\w)$", line).group(1) for line in lines]
    return {name: machines[name].start(line) for name, line in zip(names, lines)}


def all_are_equal(machine, others):
    """Whether so many other members have answered, and are equal."""
    ended = machine.run("weir cluster verify", status=None)
    return ended.returncode == 0 and f"{others} of {others} other members" in ended.stdout


def prints(machine, command, expected):
    """Whether the example prints its lines. A new cluster needs a moment until it is healthy."""
    try:
        expect_printed(command, machine.run(command).stdout.rstrip("\n"), expected)
    except AssertionError as difference:
        print(f"# {difference!r}")
        return False
    return True


def actor_of(machine) -> int:
    return json.loads(machine.run("weir cluster status -o json").stdout)["node"]["actor"]


def without_questions(line):
    return line.partition("#")[0] + "--yes"


@test
def a_cluster_is_started_extended_and_reduced_by_the_commands_of_the_page(folder):
    with Network(folder, "abcd") as machines:
        prepare, configuration, starts, _ = blocks("install.md", "A first cluster")
        for machine in machines.values():
            machine.run(prepare[0])
            machine.write("weir/weir.yaml", "\n".join(configuration))
        machines["a"].run(prepare[1])
        secret = os.path.join(machines["a"].folder, "etc", "weir", "secret")
        for name in "bcd":
            shutil.copy2(secret, os.path.join(machines[name].folder, "etc", "weir"))
        nodes = start(machines, starts)
        wait_until(lambda: all_are_equal(machines["a"], 2), "a cluster of three", 60)
        for command, expected in examples_in(section("install.md", "A first cluster")):
            wait_until(partial(prints, machines["a"], command, expected), command, 60)
        first, second, third = sorted("abc", key=lambda name: actor_of(machines[name]))
        for command, expected in examples("operations.md"):
            wait_until(partial(prints, machines[first], command, expected), command, 60)
        start(machines, blocks("operations.md", "Adding a node")[0])
        wait_until(lambda: all_are_equal(machines["d"], 3), "a fourth member", 60)
        leave, retire = blocks("operations.md", "Removing a node")[0]
        machines[second].run(without_questions(leave))
        nodes[second].kill()
        nodes[third].kill()
        machines["d"].run(without_questions(retire))
        wait_until(lambda: all_are_equal(machines[first], 1), "a cluster of two", 60)
        machines[third].run("rm -r /var/lib/weir/weir-data")
        start(machines, [line for line in starts if line.endswith(third)])
        wait_until(lambda: all_are_equal(machines[first], 2), "a replacement of the same name", 60)


@test
def one_line_starts_three_nodes_on_a_machine(folder: str) -> None:
    [line] = blocks("install.md", "From a release")[1]
    with Network(folder, "a") as machines:
        script = shlex.quote(line + "; wait")
        machines["a"].start(f"unshare --pid --fork --kill-child bash -c {script}")
        wait_until(lambda: all_are_equal(machines["a"], 2), "a cluster of three", 60)


def in_var_lib(command):
    return command.replace(" /backup/", " /var/lib/backup-")


@test
def a_backup_is_made_checked_and_tried_by_the_commands_of_the_page(folder):
    """With tokens and TLS, as in production."""
    with Network(folder, ("node1", "node2", "other")) as machines:
        backup, remote, [follow], cron, trial = blocks("backups.md")[:5]
        machine, other = machines["node1"], machines["other"]
        authority, certificate, (install, serve), [ping], _ = blocks("access.md", "Encryption")
        machine.write("weir/weir.yaml", "data_dir: /var/lib/weir-data\nlisten: ['*']\n")
        for command in (authority, certificate):
            machine.run("OPENSSL_CONF=/dev/null " + "\n".join(command))
        machine.run(install)
        machine.start(serve).stderr.wait_line("^ready")
        other.run("cat > ca.pem <<END\n" + machine.run("cat ca.pem").stdout + "END\n")
        other.run(ping)
        machine.run("weir produce -n /orders/7 -d paid")
        token = machine.run("weir access add admin --admin").stdout
        machine.run("weir access on")
        for command in [*backup, cron[0].partition("root ")[2], trial[0]]:
            machine.run("set -e; " + in_var_lib(command))
        machine.start(in_var_lib(follow)).stderr.wait_line("following: ")
        machine.start(in_var_lib(trial[1])).stderr.wait_line("^ready")
        expect("/orders/7" in machine.run(in_var_lib(trial[2])).stdout, "the event is missing")
        other.run(f"echo {token.strip()} > admin.token")
        other.run(in_var_lib(remote[0]))
        other.run(in_var_lib(backup[1]))


@test
def the_drop_in_of_the_page_has_the_lines_of_the_unit(_):
    with open(os.path.join(ROOT, "deploy/systemd/weir-server.service"), encoding="utf-8") as unit:
        offered = re.findall(r"^#((?:LoadCredential|Environment)=.*)", unit.read(), re.M)
    [drop_in] = blocks("install.md", "Running it as a service")
    expect_equal([line for line in drop_in if "=" in line], offered)


@test
def the_examples_for_three_machines_are_valid(folder):
    """Also where the secret comes from somewhere else, as with systemd."""
    env = {**ENVIRONMENT, **secret_env(folder)}
    for name in NODES:
        command = (SERVER, "--config", os.path.join(EXAMPLES, f"{name}.yaml"), "--check-config")
        ended = subprocess.run(
            command, env=env, stdin=subprocess.DEVNULL, capture_output=True,
            text=True, timeout=20, check=False,
        )  # fmt: skip
        expect_equal((ended.returncode, ended.stderr), (0, ""), name)


@test
def the_examples_for_three_machines_make_a_cluster(folder):
    with Network(folder, NODES) as machines:
        prepare = blocks("install.md", "A first cluster")[0]
        for machine in machines.values():
            machine.run(prepare[0])
            installed = machine.start("weir-server --data-dir /var/lib/weir/weir-data")
            installed.stderr.wait_line("^ready")  # as the package starts it
            installed.signal(signal.SIGTERM)
            expect_equal(installed.wait(), 0, "exit")
        machines["node1"].run(prepare[1])
        weir = [os.path.join(machine.folder, "etc", "weir") for machine in machines.values()]
        for name, machine, place in zip(NODES, machines.values(), weir):
            if name != "node1":
                shutil.copy2(os.path.join(weir[0], "secret"), place)
            shutil.copy(os.path.join(EXAMPLES, f"{name}.yaml"), os.path.join(place, "weir.yaml"))
            machine.start("weir-server --config /etc/weir/weir.yaml")
        wait_until(lambda: all_are_equal(machines["node1"], 2), "a cluster of three", 60)
        produce = "weir -H node2 produce -n /a -d x"
        produces = lambda: machines["node2"].run(produce, status=None).returncode == 0
        wait_until(produces, "node2 may produce", 60)


if __name__ == "__main__":
    main()
