#!/usr/bin/env python3
"""Runs each row of destructive_table.py in each circumstance, and checks what is left.

The rows of a circumstance share one cluster, except those that take a member out of three. A test
reports all wrong cells of a cluster together.
"""

import functools
import itertools
import os
import pathlib
import re
import shutil
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from harness.cluster import wait_for_one_cluster
from destructive_runs import Answer, run_command
from destructive_subjects import LIMIT, Copy, Node, Restored, Subject, World, read_texts
from destructive_table import HARMLESS, ROWS, Row
from harness.http_requests import ask
from harness.weir_test import (
    REDUCED,
    ROOT,
    Failure,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    wait_until,
)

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
    with ThreadPoolExecutor(2 if REDUCED else 4) as pool:
        return list(pool.map(function, items))


def start_cluster(folder: str, name: str, *actors: int, env: dict[str, str]) -> list[Node]:
    nodes = [Node(os.path.join(folder, f"{name}{actor}"), env=env) for actor in actors]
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


def serves_reads(node: Node) -> bool:
    return ask(node, "GET", "/events/kept", status=None).status == 200


def start_world(folder: str, size: int, env: dict[str, str]) -> World:
    """The clusters have different actors, so that an id names an event in only one of them."""
    (hub,) = start_cluster(folder, "hub", 8, env=env)
    return World(folder, start_cluster(folder, "node", *range(1, size + 1), env=env), hub)


def in_clusters_of_three(circumstance: Callable[[World, list[Row]], None]) -> Callable[[str], None]:
    @functools.wraps(circumstance)
    def run_groups(folder: str) -> None:
        def run_group(index: int) -> None:
            env = PATIENT if index == 0 else {}  # a refused leave waits for five timeouts
            circumstance(start_world(os.path.join(folder, str(index)), 3, env), groups[index])

        groups = [[row for row in ROWS if not row.subject.changes_members]]
        groups += [[row] for row in ROWS if row.subject.changes_members]
        for_each(run_group, range(len(groups)))

    return run_groups


def begin_trials(world: World, rows: list[Row]) -> list[Trial]:
    trials = [Trial(row, row.subject(world, f"s{next(SUBJECT_NUMBERS)}")) for row in rows]
    for_each(lambda trial: trial.subject.prepare(), trials)
    return trials


def finish_preparing(trials: list[Trial], nodes: list[Node]) -> list[Trial]:
    for_each(lambda trial: trial.subject.proceed(), trials)
    expect_cells(trials, lambda row: ": untouched", nodes)
    return trials


def describe_state(subject: Subject, node: Node) -> str:
    """A failure may be transient, so it counts as a wrong state, and is reported if it lasts."""
    try:
        return subject.left(node)
    except (Failure, OSError) as failure:
        return f"{type(failure).__name__}: {failure}"


def expect_cells(trials: list[Trial], cell_of: Callable[[Row], str], nodes: list[Node]) -> None:
    """Checks the answers since the last call, and waits until each node has the expected state."""

    def describe_fault(row: Row, actual: object) -> str:
        return f"{row.subject.__name__}, {row.command}: expected {cell_of(row)!r}, not {actual}"

    if len(trials) > 1:  # a wrong policy has acted when that of /round has
        nodes[0].produce("/round", "x", "y")
        wait_until(lambda: read_texts(nodes[0], "/round") == "y", "a round of policies", LIMIT)
    faults = []
    for trial in trials:
        if not trial.has_answers(cell_of(trial.row)):
            faults.append(describe_fault(trial.row, trial.answers))
        trial.answers.clear()
    waiting = {(index, node): "" for index in range(len(trials)) for node in nodes}

    def have_all_states() -> bool:
        for index, node in list(waiting):
            trial = trials[index]
            waiting[index, node] = describe_state(trial.subject, node)
            if waiting[index, node] in trial.states_in(cell_of(trial.row)):
                del waiting[index, node]
        return not waiting

    try:
        wait_until(have_all_states, "the states", LIMIT)
    except Failure:
        for (index, node), left in waiting.items():
            faults.append(describe_fault(trials[index].row, f"{left!r} at {node.folder}"))
    expect(not faults, "\n".join(["wrong cells:", *faults]))


@test
@in_clusters_of_three
def once_twice_and_with_other_options(world: World, rows: list[Row]) -> None:
    first, second, _ = world.nodes
    trials = finish_preparing(begin_trials(world, rows), world.nodes)
    for_each(lambda trial: trial.run(first), trials)
    expect_cells(trials, lambda row: row.once, world.nodes)
    for_each(lambda trial: trial.run(second), trials)
    expect_cells(trials, lambda row: row.twice, world.nodes)
    for_each(lambda trial: trial.run(first, trial.row.other_options), trials)
    expect_cells(trials, lambda row: row.changed, world.nodes)


@test
@in_clusters_of_three
def two_at_once(world: World, rows: list[Row]) -> None:
    trials = finish_preparing(begin_trials(world, rows), world.nodes)
    for trial in trials:
        for_each(trial.run, world.nodes[:2])
    expect_cells(trials, lambda row: row.at_once, world.nodes)


@test
def at_a_node_of_another_cluster(folder: str) -> None:
    def cell_of(row: Row) -> str:
        return row.wrong_node if ":" in row.wrong_node else f"{row.wrong_node}: untouched"

    world = start_world(folder, 1, PATIENT)
    (other,) = start_cluster(folder, "other", 7, env=PATIENT)
    trials = finish_preparing(begin_trials(world, ROWS), world.nodes)
    for_each(lambda trial: trial.run(other), trials)
    expect_cells(trials, cell_of, world.nodes)
    expect_equal(read_texts(other, "/kept"), "k", "the events of the other cluster")


@test
@in_clusters_of_three
def with_a_member_and_the_other_end_down(world: World, rows: list[Row]) -> None:
    first, _, third = world.nodes
    trials = finish_preparing(begin_trials(world, rows), world.nodes)
    for node in (third, world.hub):
        node.stop(LIMIT)
    first.weir("produce", "-n", "/kept", "-d", "k", *NUMBERED, seconds=2 * LIMIT)
    for_each(lambda trial: trial.run(first), trials)
    for node in (third, world.hub):
        wait_until(functools.partial(serves_reads, node.start()), "the restart", LIMIT)
    expect_cells(trials, lambda row: row.down, world.nodes)


def try_at_copy(world: World, start_copy: Callable[[Node], None], column: str) -> None:
    (original,) = world.nodes
    copy = Node(os.path.join(world.folder, column), env=PATIENT)
    copy.admin_token = original.admin_token
    trials = begin_trials(world, ROWS)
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
        """The node that starts later gets the higher ids, so positions are ahead of the clone."""
        shutil.copytree(world.nodes[0].data, clone.data)
        wait_until(clone.start_with().may_produce, "the clone", LIMIT)
        world.nodes[0].start()

    world = start_world(folder, 1, PATIENT)
    try_at_copy(world, start_clone, "clone")


@test
def at_a_restored_cluster(folder: str) -> None:
    def start_restored(restored: Node) -> None:
        wait_until(world.nodes[0].start().may_produce, "the original", LIMIT)
        world.nodes[0].weir("backup", backup, seconds=LIMIT)
        run_weir("restore", backup, "--data-dir", restored.data, seconds=LIMIT)
        restored.start_with()

    world, backup = start_world(folder, 1, PATIENT), os.path.join(folder, "backup")
    try_at_copy(world, start_restored, "restored")


@test
def a_transient_failure_does_not_end_the_wait_for_a_state(folder: str) -> None:
    class Stalling(Subject):
        has_failed = False

        def left(self, node: Node) -> str:
            if not self.has_failed:
                self.has_failed = True
                raise Failure("the node is busy")
            return self.untouched

    node = Node(folder)
    trial = Trial(ROWS[0], Stalling(World(folder, [node], node), "stalling"))
    expect_cells([trial], lambda row: ": untouched", [node])


def weir_commands() -> Iterable[str]:
    for command in re.findall(r"(?m)^  weir (\w+) ", run_weir("help").stdout):
        usage = run_weir(command, "--help").stdout
        actions = re.findall(rf"weir {command} \[OPTION\.\.\.\] ([a-z|]+)\s", usage)
        has_actions = len(actions) > 1
        names = "|".join(actions).split("|") if has_actions else [""]
        yield from (f"weir {command} {name}".strip() for name in names)


def http_routes() -> Iterable[str]:
    document = pathlib.Path(ROOT, "docs/openapi.yaml").read_text(encoding="utf-8")
    for path, text in re.findall(r"(?m)^  (/\S*):\n((?:(?:    .*)?\n)*)", document):
        for method in re.findall(r"(?m)^    (post|put|patch|delete):", text):
            yield f"{method.upper()} {path}"


def redis_commands() -> Iterable[str]:
    folder = pathlib.Path(ROOT, "server/frontend/resp")
    names = re.findall(r'\{"([a-z-]+)", -?\d', (folder / "commands.c").read_text(encoding="utf-8"))
    actions = re.findall(r'"xgroup\|(\w+)", \d', (folder / "xgroup.c").read_text(encoding="utf-8"))
    yield from (name.upper() for name in names if name != "xgroup")
    yield from (f"XGROUP {action.upper()}" for action in actions)


def has_row(name: str) -> bool:
    pattern = re.sub(r"/\{\w+\}", r"/[^/? ]+", name) + r"($|[ ?])"
    commands = (each for row in ROWS for each in row.command.replace("{ns}", "/ns").split("; "))
    return any(re.match(pattern, command) for command in commands)


@test
def every_command_has_a_row_or_is_harmless(_folder: str) -> None:
    names = {*weir_commands(), *http_routes(), *redis_commands()}
    harmless = {name.strip() for text in HARMLESS.values() for name in text.split(",")}
    without_row = {name for name in names if not has_row(name)}
    expect_equal(without_row - harmless, set(), "the set that destructive_table.py lacks")
    expect_equal(harmless - without_row, set(), "the set that HARMLESS lists needlessly")


if __name__ == "__main__":
    main()
