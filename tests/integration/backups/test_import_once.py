#!/usr/bin/env python3
"""weir import takes every event that weir can store, and stores none twice without saying so."""

import base64
import json
import os
import random
import signal
import struct
import subprocess

from harness.archives import NO_ERASURES
from harness.cluster import Cluster
from harness.released import extract
from harness.weir_test import ENVIRONMENT, SERVER, Server, expect, expect_equal, main, run_weir
from harness.weir_test import test, test_seed, wait_until
from harness.wire import R_PRODUCED, Connection, event, id_key, pack

FAILED, SKIPPED = 1, 8
WITH_SERVER = {"PATH": f"{os.path.dirname(SERVER)}:{ENVIRONMENT['PATH']}"}
MARKS = ("original-cluster", "original-id", "original-time", "original-parent")
OTHER = "00000000-0000-0000-0000-00000000000"


def node(folder, name, *command):
    """A new node; the command makes its directory."""
    parent = os.path.join(folder, name)
    os.mkdir(parent)
    if command:
        run_weir(*command, "--data-dir", os.path.join(parent, "data"), env=WITH_SERVER)
    return Server(parent)


def export(server):
    """Continues the node's export, and returns its path."""
    path = os.path.join(server.folder, "export.json")
    server.weir("export", path)
    return path


def restored(folder, name, source):
    backup = os.path.join(folder, f"{name}.backup")
    source.weir("backup", backup)
    return node(folder, name, "restore", backup)


def data_of(server):
    return [each["data"] for each in server.events()]


def written(cluster, *events):
    """An export of events given as (id, data, other keys), all at the same time."""
    usual = {"namespace": "/a", "timestamp": "2026-01-01T00:00:00.000Z"}
    lines = [
        {"mark": "export", "cluster": f"{OTHER}{cluster}"},
        *({"id": own, **usual, "data": data, **dict(*more)} for own, data, *more in events),
        {"mark": "end", "cursor": "@9.1"},
    ]
    return "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)


@test
def events_that_kept_their_ids_are_recognised(folder):
    source = node(folder, "source")
    parent = source.produce("/a", "1", "2", "3")[-1]
    targets = [node(folder, "made", "import", export(source)), restored(folder, "restored", source)]
    source.produce("/a", "4", options=("-P", parent))
    for target in targets:
        ended = target.weir("import", export(source))
        expect_equal(data_of(target), ["1", "2", "3", "4"], "events")
        expect_equal(ended.stderr, "weir: 1 event imported, 3 were there already\n", "last words")
        expect_equal(target.events()[-1]["parent"], parent, "parent")


@test
def no_sequence_of_copies_stores_an_event_twice(folder):
    """Copies of copies in any order, also back into the cluster that had the events first."""
    seed = test_seed(25)
    print(f"# seed {seed}")
    chance = random.Random(seed)
    held = {node(folder, name): set() for name in "ab"}
    steps = ["import"] * 9 + ["restore", "data-dir"]
    chance.shuffle(steps)
    for number, step in enumerate(steps):
        source, target = chance.sample(list(held), 2)
        source.produce("/a", str(number))
        held[source].add(str(number))
        if step == "import":
            target.weir("import", export(source))
        elif step == "restore":
            target = restored(folder, step, source)
        else:
            target = node(folder, step, "import", export(source))
        held[target] = held.get(target, set()) | held[source]
        expect_equal(sorted(data_of(target)), sorted(held[target]), f"events after step {number}")


@test
def the_same_id_in_another_cluster_is_another_event(folder):
    target = Server(folder)
    later = {"timestamp": "2026-01-01T00:00:00.001Z"}
    others = [("x", later), ("y", {}), ("x", {"attributes": {"k": "v"}})]
    for cluster, (data, more) in enumerate([("x", {}), *others]):
        target.weir("import", "-", stdin=written(cluster, ("3.1", data, more)))
    expect_equal(data_of(target), ["x", "x", "y", "x"], "events")
    ended = target.weir("import", "-", stdin=written(0, ("3.1", "edited")), status=SKIPPED)
    expect("1 event was skipped" in ended.stderr, "the same cluster and id, other data", ended)


@test
def an_event_that_was_stored_again_is_the_same_event(folder):
    def was(value):
        return {"attributes": {"was": value}, "timestamp": "2026-01-02T00:00:00.000Z"}

    old_id = {"base64": base64.b64encode(struct.pack(">QH", 200, 2)).decode()}
    first, again = ("200.2", "x"), ("300.1", "x", was(old_id))
    own = [(f"{n}.1", "own", was("2026-01-01")) for n in (301, 302)]  # also ten bytes
    for name, files in (("a", [[first], [again, *own]]), ("b", [[again, first, first, *own]])):
        target = node(folder, name)
        for events in files:
            target.weir("import", "-", stdin=written(1, *events))
        expect_equal(data_of(target), ["x", "own", "own"], f"events in {name}")
    arguments = ("import", "-", "--data-dir", os.path.join(folder, "new"))
    ended = run_weir(*arguments, stdin=written(1, first, again), env=WITH_SERVER)
    expect("1 event is twice in the export" in ended.stderr, "both ids are kept", ended)


@test
def a_released_import_of_an_event_with_its_own_original_id_is_recognised(folder):
    """0.2.0 took such an event for a copy, and recorded its id in copied-id, without a time."""
    target = Server(folder)
    marks = ("original-id=order 7", f"copied-id={3:020}{1:05}", f"copied-cluster={OTHER}1")
    target.produce("/a", "x", options=[f"--attr={mark}" for mark in marks])
    own = {"attributes": {"original-id": "order 7"}}
    ended = target.weir("import", "-", stdin=written(1, ("3.1", "x", own)))
    expect_equal(ended.stderr, "weir: 0 events imported, 1 were there already\n", "last words")


@test
def events_without_room_for_marks_are_not_stored_again(folder):
    target = Server(folder)
    full = {"attributes": {str(n): "x" for n in range(64)}}
    events = [("1.1", "same", full), ("2.1", "same", full), ("3.1", "same", full)]
    target.weir("import", "-", stdin=written(1, *events[:2]))
    ended = target.weir("import", "-", stdin=written(1, *events), status=SKIPPED)
    expect("2 events were skipped" in ended.stderr, "what is not certain", ended)
    expect_equal(len(target.events()), 3, "events")


THREE = written(1, ("1.1", "one"), ("2.1", "two"), ("3.1", "three"))
WAITING = "another run of this import stores events; waiting"


def begin_import(server, text=THREE):
    """Starts an import that stores the first event, and returns a function that feeds the rest."""
    lines = text.encode().splitlines(keepends=True)
    process = server.weir_start("import", "-", stdin=subprocess.PIPE)
    process.popen.stdin.write(lines[0] + NO_ERASURES + lines[1])

    def finish():
        process.popen.stdin.write(b"".join(lines[2:]))
        process.popen.stdin.close()
        return process.wait(60)

    return process, finish


def file_with(folder, text):
    path = os.path.join(folder, "export.json")
    with open(path, "w", encoding="ascii") as file:
        file.write(text)
    return path


@test
def imports_of_other_patterns_do_not_wait_and_report_doubles(folder):
    head, rest = THREE.split("\n", 1)
    other = f'{head}\n{{"mark":"pattern","pattern":"/a"}}\n{rest}'
    with Cluster(folder, 2) as cluster:
        slow, finish = begin_import(cluster[1])
        wait_until(cluster[2].events, "the first event")
        cluster[2].weir("import", "-", stdin=other)
        expect_equal(finish(), FAILED, "exit")
        expect("2 events are now stored twice" in slow.stderr.text(), "why", slow.stderr.text())
        cluster[1].weir("import", "-", stdin=THREE)  # old doubles do not fail later imports


@test
def runs_that_start_together_at_different_nodes_store_each_event_once(folder):
    texts = [str(number) for number in range(1, 1001)]
    path = file_with(folder, written(1, *((f"{text}.1", text) for text in texts)))
    with Cluster(folder, 3) as cluster:
        runs = [each.weir_start("import", path) for each in cluster.running() * 2]
        for run in runs:
            expect(run.wait(60) == 0, "an import has failed", run.stderr.text())
        cluster.wait_equal()
        expect_equal(data_of(cluster[1]), texts, "events")


@test
def a_second_run_waits_while_the_first_lives(folder):
    """The first one idles for longer than its claim would last without renewals."""
    target = Server(folder)
    _, finish = begin_import(target)
    wait_until(target.events, "the first event")
    second = target.weir_start("import", file_with(folder, THREE))
    second.stderr.wait_line(WAITING, 30)
    wait_until(lambda: len(target.events("-n", "/$weir/imports")) >= 7, "renewals", 60)
    expect_equal(data_of(target), ["one"], "events so far")
    expect_equal((finish(), second.wait(30)), (0, 0), "exits")
    second.stderr.wait_line("0 events imported, 3 were there")
    expect_equal(data_of(target), ["one", "two", "three"], "events")


@test
def a_frozen_run_is_overtaken_and_then_skips_what_the_other_has_stored(folder):
    """To the second run it looks like one that was killed on another machine."""
    target = Server(folder)
    first, finish = begin_import(target)
    wait_until(target.events, "the first event")
    first.signal(signal.SIGSTOP)
    target.weir("import", "-", stdin=THREE, seconds=60)
    first.signal(signal.SIGCONT)
    expect_equal(finish(), 0, "exit")
    expect_equal(data_of(target), ["one", "two", "three"], "events")


@test
def nobody_waits_for_a_run_that_was_killed_on_this_machine(folder):
    target = Server(folder)
    first, _ = begin_import(target)
    wait_until(target.events, "the first event")
    first.kill()
    ended = target.weir("import", "-", stdin=THREE)
    expect(WAITING not in ended.stderr, "it has waited", ended)
    expect_equal(data_of(target), ["one", "two", "three"], "events")


@test
def a_missing_member_may_have_the_events(folder):
    text = written(1, ("1.1", "one"))
    with Cluster(folder, 2) as cluster:
        cluster[2].stop()
        ended = cluster[1].weir("import", "-", stdin=text, status=FAILED)
        expect("member 2 cannot be reached" in ended.stderr, "why", ended)
        expect_equal(data_of(cluster[1]), [], "events")
        cluster[1].weir("import", "-", "--force", stdin=text)
        expect_equal(data_of(cluster[1]), ["one"], "events")


@test
def a_token_must_read_what_it_imports(folder):
    target = Server(folder)
    tokens = []
    for name, reads in (("some", ("--consume", "/c/**", "--consume", "/a")), ("none", ())):
        ended = target.weir("access", "add", name, "--produce", "/**", *reads)
        tokens.append({"WEIR_TOKEN": ended.stdout.strip()})
    target.weir("access", "on")
    text = written(1, ("1.1", "one"), ("2.1", "two", {"namespace": "/b"}))
    ended = target.weir("import", "-", stdin=text, env=tokens[0], status=FAILED)
    expect("line 3: " in ended.stderr and "--consume" in ended.stderr, "why", ended)
    ended = target.weir("import", "-", "--force", stdin=text, env=tokens[0])
    expect("1 event imported, 1 were there" in ended.stderr, "what was stored", ended)
    ended = target.weir("import", "-", "--force", stdin=text, env=tokens[1], status=FAILED)
    expect("needs --consume" in ended.stderr, "the missing right is not named", ended)


@test
def a_released_export_is_recognised_in_its_restored_backup(folder):
    old = extract("b3eeece", os.path.join(folder, "old"), "members")
    path = os.path.join(old, "export.json")
    target = node(folder, "restored", "restore", os.path.join(old, "backup"))
    with open(os.path.join(old, "admin.token"), encoding="ascii") as file:
        ended = target.weir("import", path, env={"WEIR_TOKEN": file.read().strip()})
    expect(ended.stderr.startswith("weir: 0 events imported"), "what was stored", ended)


@test
def blank_lines_are_ignored(folder):
    text = "\n" + written(1, ("1.1", "one")).replace("\n", " \r\n\n") + "\t\n"
    target = Server(folder)
    target.weir("import", "-", stdin=text)
    expect_equal(data_of(target), ["one"], "events")
    run_weir("import", "-", "--data-dir", os.path.join(folder, "new"), stdin=text, env=WITH_SERVER)


# --- whatever weir stores ----------------------------------------------------------------------

PRINTABLE = 'a/.* "\\:é\u2028\ufeff\uffff\U0010ffff'
ANY = [*PRINTABLE, "\0", "\1", "\0010", "\\u0000", "\n", "\r", "\x7f", "\x85"]
SPECIAL_KEYS = [*MARKS, "copied-id", "was", "base64", "mark", "P"]


def random_text(chance, pieces, longest):
    """1 to `longest` bytes; often exactly the most."""
    text = "".join(chance.choices(pieces, k=chance.randint(1, 6)))
    return text + "x" * (longest - len(text.encode())) if chance.random() < 0.1 else text


def random_value(chance):
    return chance.choice(
        ["", random_text(chance, ANY, 300), chance.randbytes(chance.randrange(20)), "7.1"]
    )


def random_event(chance, ids):
    attributes = ["p", id_key(chance.choice(ids))] if chance.random() < 0.4 else []
    keys = [*chance.sample(SPECIAL_KEYS, 2), *(random_text(chance, ANY, 255) for _ in range(9))]
    is_large = chance.random() < 0.1
    count = chance.choice([0, 1, 3, 5, 61, 62, 63, 64]) - is_large
    while len(attributes) < 2 * count:
        attributes += [chance.choice(keys), random_value(chance)]
    if is_large:  # up to the limit of 64 KiB, or just below
        room = 65536 - len(pack([*attributes, "k", ""])) - 2 - chance.choice([0, 1, 40, 80, 130])
        attributes += ["k", "\0" * room]
    data = random_value(chance)
    data = data.encode() if isinstance(data, str) else data
    return event(random_text(chance, PRINTABLE, 1024), data, attributes or None)


def without_marks(copy, original, new_ids):
    """The copy as the original would be printed."""
    attributes = copy["attributes"] or {}
    for key in MARKS:
        values, own = attributes.get(key), (original["attributes"] or {}).get(key)
        if values is not None and own is None:
            del attributes[key]
        elif values != own:  # the application's own values come first
            attributes[key] = values[0] if len(values) == 2 else values[:-1]
    expect_equal(copy["parent"], new_ids.get(original["parent"]), "parent")
    new_ids[original["id"]] = copy["id"]
    kept = {key: original[key] for key in ("id", "timestamp", "parent")}
    return {**copy, **kept, "attributes": attributes or None}


@test
def whatever_is_stored_can_be_exported_and_imported(folder):
    seed = test_seed(4)
    print(f"# seed {seed}")
    chance = random.Random(seed)
    source, target = node(folder, "source"), node(folder, "target")
    ids = ["0000000000000099999900007"]  # a parent that does not exist
    with Connection(source) as connection:
        largest = [event("/large", byte * (1 << 20)) for byte in (b"\0", b"\xff")]
        for events in (largest, *([None] * 30 for _ in range(10))):
            reply = connection.produce(*(each or random_event(chance, ids) for each in events))
            expect_equal(reply[0], R_PRODUCED, f"reply {reply}")
            counter, actor = struct.unpack(">QH", reply[3])
            ids.append(f"{counter:020}{actor:05}")

    def events_of(server):  # str.splitlines would split at U+2028
        printed = server.weir("consume", "--output", "json", binary=True).stdout
        return [json.loads(line) for line in printed.splitlines()]

    originals = events_of(source)
    expect_equal(len(originals), 302, "events")
    made = node(folder, "made", "import", export(source))
    expect(events_of(made) == originals, "the events of a new directory differ")
    made.weir("import", export(source))
    target.weir("import", export(source))
    for path in (export(source), export(made)):
        target.weir("import", path, status=SKIPPED)  # some have no room for marks
    source.weir("import", export(target), status=SKIPPED)
    for server in (source, made, target):
        expect_equal(len(events_of(server)), 302, server.folder)
    new_ids = {}
    for copy, original in zip(events_of(target), originals):
        expect_equal(without_marks(copy, original, new_ids), original, "event")


if __name__ == "__main__":
    main()
