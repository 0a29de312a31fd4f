#!/usr/bin/env python3
"""Nodes on ARM and x86 form a cluster, and take each other's data directories and backups.

`tests/run arm` runs this: WEIR_BUILD has the emulated programs, and WEIR_NATIVE_BUILD the others.
"""

import itertools
import os
import random
import re
import shutil
from typing import Any, NamedTuple

from harness.backups import without_points
from harness.cluster import Member, secret_env, wait_for_one_cluster
from harness.http_requests import ask
from harness.weir_test import (
    BUILD,
    Result,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    test_seed,
    wait_until,
)

SEED = test_seed(1)
LINES_COUNT = 1000
BLOB_BYTES = 3 << 20


class Machine(NamedTuple):
    name: str
    build: str

    @property
    def server(self) -> str:
        return f"{self.build}/server/weir-server"

    @property
    def cli(self) -> str:
        return f"{self.build}/client-cli/weir"


ARM = Machine("arm", BUILD)
X86 = Machine("x86", os.environ.get("WEIR_NATIVE_BUILD", ""))


class Node(Member):
    """The test's own questions go through the x86 command, which is quicker."""

    def __init__(self, folder: str, machine: Machine, env: dict[str, str] | None = None) -> None:
        super().__init__(folder, env=env)
        self.program = machine.server

    def weir(self, *arguments: str, machine: Machine = X86, **options: Any) -> Result:
        return super().weir(*arguments, program=machine.cli, **options)


class History:
    """Events of several kinds, written in rounds. Each round has its own namespaces."""

    def __init__(self) -> None:
        self.random = random.Random(SEED)
        self.lines: dict[str, list[str]] = {}
        self.blobs: dict[str, bytes] = {}
        self.taken_count = 0

    def add(self, node: Node, machine: Machine) -> None:
        """Bytes above 127 are negative in a char of x86, and positive on ARM."""

        def weir(*arguments: str, stdin: str | bytes | None = None) -> list[str]:
            return node.weir(*arguments, machine=machine, stdin=stdin, seconds=60).lines

        version = len(self.lines)
        namespace = f"/lines/{version}"
        lines = [f"{n} größer € {self.random.random()}" for n in range(LINES_COUNT)]
        options = ("--attr", "city=Zürich", "--lines", "-")
        weir("produce", "-n", namespace, *options, stdin="\n".join(lines) + "\n")
        self.lines[namespace] = lines
        expected = str(version) if version else "none"
        weir("produce", "-n", "/numbered", "--expect", expected, "-d", str(version))
        blob = self.random.randbytes(BLOB_BYTES)
        self.blobs[weir("blob", "put", "-", stdin=blob)[0]] = blob
        taken = weir("consume", "--subscription", "s", "-n", "/lines/0", "-l1", "--output", "raw")
        expect_equal(taken, [self.lines["/lines/0"][self.taken_count]], "the subscription's event")
        self.taken_count += 1

    def check(self, node: Node, machine: Machine) -> None:
        def read(namespace: str) -> list[str]:
            arguments = ("consume", "-n", namespace, "--no-reconnect", "--output", "raw")
            return node.weir(*arguments, machine=machine).lines

        for namespace, lines in self.lines.items():
            expect_equal(read(namespace), lines, namespace)
        expect_equal(read("/numbered"), [str(n) for n in range(len(self.lines))], "versions")
        for name, blob in self.blobs.items():
            got = node.weir("blob", "get", name, machine=machine, binary=True).stdout
            expect(got == blob, "a blob differs", name)
        expect(ask(node, "GET", f"/events/blobs/{name}?raw").body == blob, "HTTP's blob differs")


def expect_no_repair(node: Node) -> None:
    """A rebuilt index would hide that its files cannot be read."""
    log = node.process.stderr.text()
    expect(not re.search("rebuil|damage", log), "the node has repaired its files", log)
    expect_equal(node.alarms(), [], "alarms")


@test
def the_programs_see_an_arm_processor_and_the_chosen_page_size(folder: str) -> None:
    for program in (ARM.server, ARM.cli):
        said = run_weir("--version", program=program, env={"QEMU_SET_ENV": "LD_SHOW_AUXV=1"})
        facts = dict(re.findall(r"(?m)^(AT_\w+): +(\S+)$", said.stdout))
        expect_equal(facts["AT_PLATFORM"], "aarch64", "the processor")
        expect_equal(facts["AT_PAGESZ"], os.environ["QEMU_PAGESIZE"], "the page size")


@test
def a_mixed_cluster_replicates_both_ways_and_survives_a_kill(folder: str) -> None:
    machines = (ARM, X86, ARM)
    nodes = [Node(f"{folder}/{n}", each, secret_env(folder)) for n, each in enumerate(machines)]
    for node in nodes:
        node.start_with(*(other for other in nodes if other is not node))
    wait_for_one_cluster(*nodes)
    history = History()
    for node, client in zip(nodes, (ARM, ARM, X86), strict=True):
        history.add(node, client)
        wait_for_one_cluster(*nodes)
    for absent, present in itertools.permutations(nodes[:2]):
        absent.kill()
        present.produce("/missed", str(absent.port), options=("--replicas", "2"))
        absent.start()
        wait_for_one_cluster(*nodes)
    events = nodes[0].events()
    expect_equal(len(nodes[0].events("-n", "/missed")), 2, "events during the kills")
    for node, client in zip(nodes, (X86, ARM, ARM), strict=True):
        history.check(node, client)
        expect(node.events()[: len(events)] == events, "the members have different events")


@test
def a_data_directory_moves_both_ways_after_a_stop_and_after_a_kill(folder: str) -> None:
    for first, second in ((ARM, X86), (X86, ARM)):
        history = History()
        node = Node(f"{folder}/{first.name}", first).start()
        for old, new, end in ((first, second, node.stop), (second, first, node.kill)):
            history.add(node, old)
            events = node.events()
            end()
            node.program = new.server
            node.start()
            expect(node.events()[: len(events)] == events, f"{new.name} reads other events")
            history.check(node, new)
            expect_no_repair(node)
        history.add(node, first)
        node.stop()
        shutil.rmtree(f"{node.data}/index")
        node.program = second.server
        history.check(node.start(), second)
        node.stop()


@test
def a_backup_is_continued_verified_and_restored_by_the_other_processor(folder: str) -> None:
    for old, new in ((ARM, X86), (X86, ARM)):
        history = History()
        node = Node(f"{folder}/{old.name}", old).start()
        backups = (without_points(node.folder, "plain"), f"{node.folder}/points")
        for machine in (old, new):
            history.add(node, machine)
            for backup in backups:
                node.weir("backup", backup, machine=machine, seconds=60)
        events = node.events()
        node.stop()
        env = {"PATH": f"{os.path.dirname(new.server)}:{os.environ['PATH']}"}
        for backup in backups:
            restored = Node(f"{backup}-restored", new)
            restored.weir("backup", "--verify", backup, machine=new)
            restored.weir("restore", backup, "--data-dir", restored.data, machine=new, env=env)
            wait_until(restored.start().may_produce, "the restored node may produce")
            expect(restored.events()[: len(events)] == events, f"{backup} has other events")
            history.check(restored, new)
            restored.stop()


if __name__ == "__main__":
    if X86.build:
        print(f"# WEIR_TEST_SEED={SEED}")
        main()
    else:
        print("1..0 # SKIP it needs two builds; use tests/run arm")
