#!/usr/bin/env python3
"""weir export and weir import: from cluster to cluster, whole and once."""

import json
import os
import random
import resource
import signal

from harness.archives import NO_ERASURES
from harness.weir_test import (
    ENVIRONMENT,
    SERVER,
    Server,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    test_seed,
    wait_until,
)

OK, FAILED = 0, 1
ORIGINS = ("original-cluster", "original-id", "original-time")


def servers(folder):
    for name in ("from", "to"):
        os.makedirs(os.path.join(folder, name))
    return [Server(os.path.join(folder, name)) for name in ("from", "to")]


def read(path):
    """The events and the marks of an export."""
    with open(path, encoding="utf-8") as file:
        lines = [json.loads(line) for line in file]
    return [x for x in lines if "mark" not in x], [x for x in lines if "mark" in x]


def originals(server):
    """What was imported, as it was before, by its old id; each is there once."""
    events, new_ids = {}, {}
    for event in server.events():
        attributes = event["attributes"]
        old = {key: attributes.pop(key) for key in ORIGINS}
        new_ids[event["id"]] = old["original-id"]
        parent = event["parent"] and new_ids[event["parent"]]
        expect(old["original-id"] not in events, "stored twice", event)
        events[old["original-id"]] = {
            **event, "id": old["original-id"], "timestamp": old["original-time"],
            "parent": parent, "attributes": attributes or None,
        }  # fmt: skip
    return events


def expect_copied(exported, server):
    """All events of the file, with their order in each namespace."""
    copies = originals(server)
    expect_equal(len(copies), len(exported), "events that were copied")
    for event in exported:
        expect_equal(copies[event["id"]], event, "event")
    expect_equal(list(copies), [event["id"] for event in exported], "order")


@test
def everything_is_kept(folder):
    source, target = servers(folder)
    root = source.produce("/a", "question", options=("--attr", "colour=red"))[0]
    source.produce("/b/c", "answer", options=("-P", root))
    source.weir("produce", "-n", "/bytes", "--file", "/bin/true")
    source.weir("produce", "-n", "/empty")
    path = os.path.join(folder, "events")
    expect_equal(source.weir("export", path).stderr, "weir: 4 events exported\n", "last words")
    exported, marks = read(path)
    expect_equal(exported, source.events(), "what consume shows")
    # A cursor mark saves the progress whenever the export has to wait for the node.
    kinds = [m["mark"] for m in marks if m["mark"] != "cursor"]
    expect_equal(kinds, ["export", "reads", "erasures", "end"], "marks")
    ended = target.weir("import", path)
    expect_equal(ended.stderr, "weir: 4 events imported, 0 were there already\n", "last words")
    expect_copied(exported, target)
    for server in (source, target):
        server.stop()


@test
def both_go_on_with_what_is_new(folder):
    source, target = servers(folder)
    path = os.path.join(folder, "events")
    for number in range(3):
        parents = [event["id"] for event in source.events("-l", "1")]
        source.produce("/a", str(number), options=[x for p in parents for x in ("-P", p)])
        source.weir("export", path)
        with open(path, encoding="utf-8") as file:
            ended = target.weir("import", "-", stdin=file.read())
        expect(ended.stderr.startswith("weir: 1 event imported"), "only what is new", ended)
    expect_copied(source.events(), target)
    for server in (source, target):
        server.stop()


@test
def a_copy_of_a_copy_keeps_its_origin(folder):
    source, target = servers(folder)
    os.makedirs(os.path.join(folder, "third"))
    third = Server(os.path.join(folder, "third"))
    full = [x for n in range(63) for x in ("--attr", f"{n}=x")]
    source.produce("/a", "one")
    source.produce("/full", "two", options=full)
    paths = [os.path.join(folder, name) for name in ("first", "second")]
    source.weir("export", paths[0])
    said = target.weir("import", paths[0]).stderr
    expect("weir: 1 event has no room for all attributes" in said, "what has no room", said)
    target.weir("export", paths[1], "-n", "/a")
    for imported in (1, 0):
        said = third.weir("import", paths[1]).stderr
        expect(f"{imported} event" in said, "not once", said)
    said = third.weir("import", paths[0]).stderr
    expect("1 were there already" in said, "the first cluster is not remembered", said)
    copies = [server.events("-n", "/a")[0]["attributes"] for server in (target, third)]
    expect_equal(copies[1], {**copies[1], **copies[0]}, "origin")
    for server in (source, target, third):
        server.stop()


@test
def an_export_continues_wherever_it_was_cut(folder):
    seed = test_seed(18)
    chance = random.Random(seed)
    server = Server(folder)
    server.produce_lines("/a", [f"line {n}" for n in range(300)])
    path = os.path.join(folder, "events")
    server.weir("export", path)
    server.produce_lines("/b", [f"line {n}" for n in range(300)])
    server.weir("export", path)
    with open(path, "rb") as file:
        whole = file.read()
    first = whole.index(b"\n") + 1
    for length in (0, first, len(whole), *(chance.randrange(first, len(whole)) for _ in range(9))):
        with open(path, "wb") as file:
            file.write(whole[:length])
        server.weir("export", path)
        expect_equal(read(path)[0], server.events(), f"what was cut at {length} (seed {seed})")
    server.stop()


@test
def an_interrupted_import_stores_nothing_twice(folder):
    """The command and the node are killed in the middle, by turns, and a node that stood still."""
    source, target = servers(folder)
    source.produce_lines("/a", [f"line {n}" for n in range(60000)], seconds=120)
    path = os.path.join(folder, "events")
    source.weir("export", path)
    with open(path, encoding="utf-8") as file:
        lines = file.readlines()
    for number in range(6):
        # Each round gets a longer part, so that a fast import leaves work for the next round.
        part = os.path.join(folder, f"part{number}")
        with open(part, "w", encoding="utf-8") as file:
            file.writelines(lines[: 9000 * (number + 1)])
        before = target.status()["events"]
        importer = target.weir_start("import", part)
        wait_until(lambda b=before: target.status()["events"] > b, "more events")
        if number % 3 == 0:
            importer.kill()
        elif number % 3 == 1:
            target.process.signal(signal.SIGSTOP)  # with much that it has not read yet
            importer.kill()
            target.process.signal(signal.SIGCONT)
        else:
            target.kill()
            target.start()
            importer.signal(signal.SIGINT)
            importer.wait()
    ended = target.weir("import", path, seconds=120)
    expect("events imported" in ended.stderr, "the rest comes at the end", ended)
    expect_copied(source.events(), target)
    for server in (source, target):
        server.stop()


@test
def an_import_outlives_its_node(folder):
    source, target = servers(folder)
    source.produce_lines("/a", [f"line {n}" for n in range(60000)], seconds=120)
    path = os.path.join(folder, "events")
    source.weir("export", path)
    importer = target.weir_start("import", path)
    wait_until(lambda: target.status()["events"] > 0, "events")
    target.kill()
    target.start()
    expect_equal(importer.wait(120), OK, "exit")
    expect_copied(source.events(), target)
    for server in (source, target):
        server.stop()


def make_node(folder, name, path):
    """A node with what was exported to that file."""
    parent = os.path.join(folder, name)
    env = {"PATH": f"{os.path.dirname(SERVER)}:{ENVIRONMENT['PATH']}"}
    arguments = ("import", path, "--data-dir", os.path.join(parent, "data"))
    os.mkdir(parent)
    run_weir(*arguments, env=env)
    expect_equal(os.listdir(parent), ["data"], "what is left there")
    ended = run_weir(*arguments, env=env, status=FAILED)
    expect("nothing was restored" in ended.stderr, "a directory in use is refused", ended)
    expect_equal(os.listdir(parent), ["data"], "what is left there")
    return Server(parent)


@test
def a_new_node_has_the_same_ids(folder):
    node = Server(folder)
    path = os.path.join(folder, "events")
    root = node.produce("/a", "question", options=("--attr", "colour=red"))[0]
    node.produce("/b/c", *map(str, range(200)), options=("-P", root))
    node.restart()  # ids skip ahead
    node.produce_lines("/d", [f"line {n}" * 500 for n in range(100)])
    node.weir("produce", "-n", "/bytes", "--file", "/bin/true")
    for name in ("second", "third"):  # whose events have two actors
        node.weir("export", path)
        copy = make_node(folder, name, path)
        expect_equal(copy.events(), node.events(), "events")
        copy.produce("/a", "later", name)
        expect_equal([event["data"] for event in copy.events()[-2:]], ["later", name], "the end")
        os.remove(path)
        node.stop()
        node = copy
    node.weir("export", path, "-n", "/b/**")
    children = make_node(folder, "children", path)
    expect_equal(children.events(), node.events("-n", "/b/**"), "events whose parent is missing")
    for server in (node, children):
        server.stop()


@test
def a_full_disk_is_named_and_the_export_continues(folder):
    server = Server(folder)
    server.produce_lines("/a", [f"line {n}" for n in range(3000)])
    path = os.path.join(folder, "events")
    limit = resource.RLIMIT_FSIZE
    before = resource.getrlimit(limit)
    resource.setrlimit(limit, (100000, before[1]))
    try:
        ended = server.weir("export", path, status=FAILED)
    finally:
        resource.setrlimit(limit, before)
    expect(f"cannot write to {path}: File too large" in ended.stderr, "which file", ended)
    expect("the same command continues it" in ended.stderr, "what to do", ended)
    server.weir("export", path)
    expect_equal(read(path)[0], server.events(), "what is there at the end")
    server.stop()


@test
def what_cannot_be_right_is_refused(folder):
    source, target = servers(folder)
    source.produce("/a", "x")
    path = os.path.join(folder, "events")
    other = os.path.join(folder, "other")
    source.weir("export", path)
    chosen = os.path.join(folder, "chosen")
    source.weir("export", chosen, "-n", '/"é/**')
    source.weir("export", chosen, "-n", '/"é/**')
    with open(path, encoding="utf-8") as file:
        lines = file.readlines()
    with open(other, "w", encoding="utf-8") as file:
        file.writelines(lines[1:])
    for server, arguments, words in (
        (source, ("import", path), "exported from this cluster"),
        (target, ("import", other), "weir produce --json"),
        (target, ("import", folder), "Is a directory"),
        (target, ("export", path), "another name"),
        (source, ("export", other), "not an export"),
        (source, ("export", chosen), "other namespaces"),
        (source, ("export", chosen, "-n", "/a"), "other namespaces"),
        (source, ("export", chosen, "-n", '/"é/**', "-n", "/a"), "other namespaces"),
        (source, ("export", path, "-n", "/a"), "other namespaces"),
        (source, ("export", folder), "Is a directory"),
        (source, ("export", "/dev/null"), "weir export -"),
    ):
        ended = server.weir(*arguments, status=FAILED)
        expect(words in ended.stderr, f"{arguments} is refused", ended)
    with open(other, "w", encoding="utf-8") as file:
        file.writelines(lines[:4])
    ended = target.weir("import", other, status=FAILED)
    expect("not complete" in ended.stderr, "the missing end is noticed", ended)
    expect_equal(len(target.events()), 1, "events that were there are imported")
    with open(other, "w", encoding="utf-8") as file:
        file.writelines([*lines, lines[0].replace("-", "+"), *lines[1:]])
    for options in ((), ("--data-dir", os.path.join(folder, "new"))):
        ended = target.weir("import", other, *options, status=FAILED)
        expect("line 6: the export of another cluster" in ended.stderr, "joined files", ended)
    for command in ("export", "import"):
        expect("missing file" in run_weir(command, status=2).stderr, "usage")
    for server in (source, target):
        server.stop()


def token(server, name, *rights):
    """The environment of a client with a new token."""
    return {"WEIR_TOKEN": server.weir("access", "add", name, *rights).stdout.strip()}


@test
def an_export_continues_only_with_the_same_rights(folder):
    server = Server(folder)
    for namespace in ("/orders/1", "/stock", "/other"):
        server.produce(namespace, "old")
    both = ("--consume", "/orders/**", "--consume", "/stock")
    shop, admin = token(server, "shop", *both), token(server, "admin", "--admin")
    part, whole, chosen = (os.path.join(folder, name) for name in ("part", "whole", "chosen"))
    server.weir("export", part, env=shop)
    server.weir("export", whole, env=admin)
    server.weir("export", chosen, "-n", "/stock", env=shop)
    server.produce("/stock", "new")

    def expect_refused(path, env):
        before = read(path)
        said = server.weir("export", path, env=env, status=FAILED).stderr
        expect("other rights" in said and "same command" not in said, "the reason", said)
        expect_equal(read(path), before, "the file")

    expect_refused(part, admin)
    expect_refused(whole, shop)
    for rights in ((*both, "--consume", "/other"), both[:2]):
        server.weir("access", "change", "shop", *rights)
        expect_refused(part, shop)
    server.weir("export", part, env=token(server, "rotated", *both[2:], *both[:2]))
    expect_equal(read(part)[0], server.events("-n", "/orders/**", "-n", "/stock"), "same rights")
    server.weir("export", whole)
    expect_equal(read(whole)[0], server.events(), "without a token")
    server.weir("export", chosen, "-n", "/stock", env=admin)
    expect_equal(read(chosen)[0], server.events("-n", "/stock"), "with -n, rights do not matter")
    server.stop()


@test
def an_export_that_does_not_record_its_rights_continues(folder):
    """Version 0.2.0 wrote such files."""
    server = Server(folder)
    shop = token(server, "shop", "--consume", "/orders/**")
    path = os.path.join(folder, "events")
    for _ in range(2):
        server.produce("/orders/1", "paid")
        server.weir("export", path, env=shop)
        with open(path, encoding="utf-8") as file:
            lines = [line for line in file if '"mark":"reads"' not in line]
        with open(path, "w", encoding="utf-8") as file:
            file.writelines(lines)
    expect_equal(read(path)[0], server.events(), "events")
    server.stop()


@test
def an_import_stops_if_it_reconnects_with_other_rights(folder):
    source, target = servers(folder)
    path, pipe = os.path.join(folder, "events"), os.path.join(folder, "pipe")
    source.produce("/b", "imported before")
    source.weir("export", path)
    target.weir("import", path)
    source.produce("/a", "new")
    source.weir("export", path)
    with open(path, "rb") as file:
        lines = file.readlines()
    shop = token(target, "shop", "--produce", "**", "--consume", "/a")
    os.mkfifo(pipe)
    with open(pipe, "r+b", buffering=0) as feed:
        importer = target.weir_start("import", pipe, env=shop)
        feed.write(lines[0] + NO_ERASURES + lines[-2])
        wait_until(lambda: len(target.events()) == 2, "the event of /a")
        target.weir("access", "change", "shop", "--produce", "**", "--consume", "**")
        target.restart()
        importer.stderr.wait_line("connecting again")
        feed.write(b"".join(lines))
        importer.stderr.wait_line("rights of the token have changed")
    expect_equal(importer.wait(), FAILED, "exit")
    target.weir("import", path, env=shop)
    expect_copied(source.events(), target)
    for server in (source, target):
        server.stop()


@test
def children_that_lose_their_parent_are_counted(folder):
    source, target = servers(folder)
    parent = source.produce("/parents", "question")[0]
    child = source.produce("/children", "one", "two", options=("-P", parent))[0]
    source.produce("/children", "grandchild", options=("-P", child))
    said = []
    for name in ("children", "parents", "children"):
        path = os.path.join(folder, name)
        source.weir("export", path, "-n", f"/{name}")
        said.append(target.weir("import", path).stderr)
    expect("2 events have lost their parent" in said[0], "the count", said)
    expect("parent" not in said[1] + said[2], "a warning without a loss", said)
    for server in (source, target):
        server.stop()


if __name__ == "__main__":
    main()
