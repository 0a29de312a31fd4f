#!/usr/bin/env python3
"""Runs each row of destructive_table.py in each circumstance, and checks what is left.

All rows of a circumstance share one cluster. A test reports all its wrong cells together.
"""

import itertools
import os
import shutil
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from cluster import wait_for_one_cluster
from destructive_runs import Answer, run_command
from destructive_subjects import LIMIT, Copy, Node, Restored, Subject, World, read_texts
from destructive_table import ROWS, Row
from weir_test import Failure, expect, expect_equal, main, run_weir, test, wait_until

PATIENT = {"WEIR_CLUSTER_TIMEOUT": "20s"}  # a slow member must not count as absent
NUMBERED = ("--expect", "any", "--timeout", f"{LIMIT}s")
SUBJECT_NUMBERS = itertools.count()


@dataclass
class Trial:
    row: Row
    subject: Subject
    answers: list[Answer] = field(default_factory=list)

    def run(self, node: Node, command: str = "") -> None:
        self.answers.append(run_command(self.subject, command or self.row.command, node))

    def has_answers(self, cell: str) -> bool:
        allowed = [word.split("|") for word in cell.partition(":")[0].split()]
        orders = itertools.permutations(answer.word for answer in self.answers)
        return not set(orders).isdisjoint(itertools.product(*allowed))

    def states_in(self, cell: str) -> list[str]:
        left = cell.partition(": ")[2] or self.row.once.partition(": ")[2]
        return left.replace("untouched", self.subject.untouched).split("|")


def for_each(function: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(function, items))


def start_cluster(folder: str, name: str, *actors: int) -> list[Node]:
    nodes = [Node(os.path.join(folder, f"{name}{actor}"), env=PATIENT) for actor in actors]
    for node, actor in zip(nodes, actors):
        peers = [peer for peer in nodes if peer is not node]
        node.start_with(*peers, options=("--actor-id", str(actor)))
    first = nodes[0]
    wait_for_one_cluster(*nodes, seconds=LIMIT)
    first.weir("produce", "-n", "/kept", "-d", "k", *NUMBERED, seconds=2 * LIMIT)
    wait_until(lambda: len(first.cluster_status()["voters"]) == len(nodes), "the voters", LIMIT)
    first.weir("retention", "set", "/round", "--last", "1", "--yes")
    token = first.weir("access", "add", "admin", "--admin").lines[0]
    for node in nodes:
        node.admin_token = token
    return nodes


def start_world(folder: str, size: int) -> World:
    """The clusters have different actors, so that an id names an event in only one of them."""
    plans = [("node", *range(1, size + 1)), ("other", 7), ("hub", 8)]
    nodes, other, hub = for_each(lambda plan: start_cluster(folder, *plan), plans)
    return World(folder, nodes, other[0], hub[0])


def begin_trials(world: World) -> list[Trial]:
    trials = [Trial(row, row.subject(world, f"s{next(SUBJECT_NUMBERS)}")) for row in ROWS]
    for_each(lambda trial: trial.subject.prepare(), trials)
    return trials


def finish_preparing(trials: list[Trial], nodes: list[Node]) -> list[Trial]:
    for_each(lambda trial: trial.subject.proceed(), trials)
    expect_cells(trials, lambda row: ": untouched", nodes)
    return trials


def expect_cells(trials: list[Trial], cell_of: Callable[[Row], str], nodes: list[Node]) -> None:
    """Checks the answers since the last call, and waits until each node has the expected state."""
    nodes[0].produce("/round", "x", "y")  # a wrong policy has acted when this one has
    wait_until(lambda: read_texts(nodes[0], "/round") == "y", "a round of the policies", LIMIT)
    faults = []
    for trial in trials:
        if not trial.has_answers(cell_of(trial.row)):
            faults.append(f"{trial.row.command}: expected {cell_of(trial.row)}, {trial.answers}")
        trial.answers.clear()
    waiting = {(index, node): "" for index in range(len(trials)) for node in nodes}

    def have_all_states() -> bool:
        for index, node in list(waiting):
            trial = trials[index]
            waiting[index, node] = trial.subject.left(node)
            if waiting[index, node] in trial.states_in(cell_of(trial.row)):
                del waiting[index, node]
        return not waiting

    try:
        wait_until(have_all_states, "the states", LIMIT)
    except Failure:
        for (index, node), left in waiting.items():
            row = trials[index].row
            faults.append(f"{row.command}: expected {cell_of(row)}, {node.folder} has {left}")
    expect(not faults, "wrong cells:", *faults)


@test
def once_twice_and_with_other_options(folder: str) -> None:
    world = start_world(folder, 3)
    first, second, _ = world.nodes
    trials = finish_preparing(begin_trials(world), world.nodes)
    for_each(lambda trial: trial.run(first), trials)
    expect_cells(trials, lambda row: row.once, world.nodes)
    for_each(lambda trial: trial.run(second), trials)
    expect_cells(trials, lambda row: row.twice, world.nodes)
    for_each(lambda trial: trial.run(first, trial.row.other_options), trials)
    expect_cells(trials, lambda row: row.changed, world.nodes)


@test
def two_at_once(folder: str) -> None:
    world = start_world(folder, 3)
    trials = finish_preparing(begin_trials(world), world.nodes)
    for trial in trials:
        for_each(trial.run, world.nodes[:2])
    expect_cells(trials, lambda row: row.at_once, world.nodes)


@test
def at_a_node_of_another_cluster(folder: str) -> None:
    def cell_of(row: Row) -> str:
        return row.wrong_node if ":" in row.wrong_node else f"{row.wrong_node}: untouched"

    world = start_world(folder, 1)
    trials = finish_preparing(begin_trials(world), world.nodes)
    for_each(lambda trial: trial.run(world.other), trials)
    expect_cells(trials, cell_of, world.nodes)
    expect_equal(read_texts(world.other, "/kept"), "k", "the events of the other cluster")


@test
def with_a_member_and_the_other_end_down(folder: str) -> None:
    world = start_world(folder, 3)
    first, _, third = world.nodes
    trials = finish_preparing(begin_trials(world), world.nodes)
    for node in (third, world.hub):
        node.stop(LIMIT)
    first.weir("produce", "-n", "/kept", "-d", "k", *NUMBERED, seconds=2 * LIMIT)
    for_each(lambda trial: trial.run(first), trials)
    for node in (third, world.hub):
        wait_until(node.start().may_produce, "the restart", LIMIT)
    expect_cells(trials, lambda row: row.down, world.nodes)


def try_at_copy(world: World, start_copy: Callable[[Node], None], column: str) -> None:
    (original,) = world.nodes
    copy = Node(os.path.join(world.folder, column), env=PATIENT)
    copy.admin_token = original.admin_token
    trials = begin_trials(world)
    original.stop(LIMIT)
    start_copy(copy)
    for node in (original, copy):
        wait_until(node.may_produce, "the original and its copy", LIMIT)
    finish_preparing(trials, [original])
    for trial in trials:
        trial.subject.diverge(copy)
    for_each(lambda trial: trial.run(copy), trials)
    expect_cells(trials, lambda row: getattr(row, column), [copy])
    without_files = [trial for trial in trials if not isinstance(trial.subject, (Copy, Restored))]
    expect_cells(without_files, lambda row: ": untouched", [original])


@test
def at_a_clone(folder: str) -> None:
    def start_clone(clone: Node) -> None:
        """The node that starts later gets the higher ids, so the positions are ahead of the clone."""
        shutil.copytree(world.nodes[0].data, clone.data)
        wait_until(clone.start_with().may_produce, "the clone", LIMIT)
        world.nodes[0].start()

    world = start_world(folder, 1)
    try_at_copy(world, start_clone, "clone")


@test
def at_a_restored_cluster(folder: str) -> None:
    def start_restored(restored: Node) -> None:
        wait_until(world.nodes[0].start().may_produce, "the original", LIMIT)
        world.nodes[0].weir("backup", backup, seconds=LIMIT)
        run_weir("restore", backup, "--data-dir", restored.data, seconds=LIMIT)
        restored.start_with()

    world, backup = start_world(folder, 1), os.path.join(folder, "backup")
    try_at_copy(world, start_restored, "restored")


if __name__ == "__main__":
    main()
