#!/usr/bin/env python3
"""A continued export records what `weir rm` took, and imports and replays skip those events."""

import gzip
import json
import os
import signal
import subprocess
from pathlib import Path

from harness.archives import LIMIT, all_lines, keys, lines_of, wait_archived
from harness.backups import add_point, run_restore
from harness.cluster import Cluster
from harness.released import Programs
from harness.s3_server import S3Server
from harness.weir_test import (
    Server,
    expect,
    expect_equal,
    main,
    run_weir,
    slow_test,
    test,
    wait_until,
)

FAILED, GONE = 1, 12
CUSTOMERS = ("-n", "/c/**")
HEAD = {"mark": "export", "cluster": "00000000-0000-0000-0000-000000000001"}
END = {"mark": "end", "cursor": "@9.1"}


def node_in(folder: str, name: str, start: bool = True) -> Server:
    os.mkdir(os.path.join(folder, name))
    return Server(os.path.join(folder, name), start=start)


def setting(folder: str, name: str = "export.json") -> tuple[Server, Server, str]:
    source = node_in(folder, "source")
    source.produce("/c/42", "ada")
    source.produce("/c/7", "bob")
    return source, node_in(folder, "target"), os.path.join(folder, name)


def erase(node: Server, *what: str) -> None:
    node.weir("rm", *(what or ("-n", "/c/42")), "--yes")


def data_of(node: Server) -> list[str]:
    return [event["data"] for event in node.events()]


def erased_names(lines: list[dict]) -> list[str]:
    return [line["pattern"] for line in lines if line.get("mark") == "erased"]


def erased_in(path: str) -> list[str]:
    return erased_names([json.loads(line) for line in Path(path).read_bytes().splitlines()])


def text_of(*lines: dict) -> str:
    return "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)


def event(own: str, name: str = "/a", year: int = 2020) -> dict:
    return {"id": own, "namespace": name, "timestamp": f"{year}-01-01T00:00:00.000Z", "data": own}


def replay(archive: str, *options: str, **more) -> list[str]:
    command = ("consume", "--archive", archive, "--archive-only", "-o", "raw")
    return run_weir(*command, *options, **more).lines


# --- Files ---------------------------------------------------------------------------------------


@test
def an_erased_customer_does_not_come_back(folder: str) -> None:
    source, target, path = setting(folder)
    source.weir("export", path)
    erase(source)
    source.produce("/c/42", "later")
    for _ in range(2):
        source.weir("export", path)
    said = target.weir("import", path).stderr
    expect_equal(data_of(target), ["bob", "later"])
    expect("1 erased at the source (see --with-removed)" in said, "no count", said)
    expect_equal(erased_in(path), ["/c/42"], "marks")
    target.weir("import", path, "--with-removed")
    expect_equal(data_of(target), ["bob", "later", "ada"])
    said = target.weir("import", path).stderr
    expect("still has 1 event that the source has erased" in said, "no remark", said)
    expect_equal(data_of(target), ["bob", "later", "ada"], "an import removes nothing")


@test
def each_form_of_rm_takes_only_its_events(folder: str) -> None:
    source, target, path = setting(folder)
    mails = source.produce("/c/mail", "m1", "m2", "m3")
    logs = source.produce("/c/log", "l1", "l2", "l3")
    for name in ("/c/42/orders/1", "/c/42/.draft", "/c/420", "/other"):
        source.produce(name, name)
    source.produce("/c/42/account", "numbered", options=("--expect", "0"))
    source.weir("export", path, *CUSTOMERS)
    erase(source, mails[1])
    erase(source, "-n", "/c/log", "--before", logs[1])
    erase(source, "-n", "/c/log", "--before", logs[2], "--now")  # supersedes the one before
    erase(source, "--tree", "/c/42")
    erase(source, "-n", "/other")
    source.restart()
    source.weir("export", path, *CUSTOMERS)
    expect("/other" not in erased_in(path), "a namespace that is not exported is named")
    kept = ["bob", "m1", "m3", "l3", "/c/420"]
    target.weir("import", path)
    expect_equal(data_of(target), kept)
    new = node_in(folder, "new", start=False)
    said = run_weir("import", path, "--data-dir", new.data).stderr
    expect("were erased at the source" in said, "no count", said)
    new.start()
    expect_equal(data_of(new), kept)


@test
def a_new_export_names_no_earlier_erasure(folder: str) -> None:
    source, _, path = setting(folder)
    erase(source)
    archive = os.path.join(folder, "archive/")
    for location in (path, path, archive, archive):
        source.weir("export", location)
    expect_equal(erased_in(path) + erased_names(all_lines(archive)), [])


@test
def a_pipe_may_have_the_erasure_after_its_events(folder: str) -> None:
    source, target, path = setting(folder)
    source.produce_lines("/c/42", ["x" * 1000] * 400)
    stream = source.weir("export", "-").stdout
    Path(path).write_text(stream, encoding="utf-8")
    erase(source)
    source.weir("export", path)
    text = Path(path).read_text(encoding="utf-8")
    no_room = {"TMPDIR": os.path.join(folder, "missing")}
    said = target.weir("import", "-", stdin=text, env=no_room, status=FAILED).stderr
    expect("TMPDIR" in said, "no remedy", said)
    with open(path, "rb") as file:
        expect_equal(target.weir_start("import", "-", stdin=file, env=no_room).wait(), 0)
    target.weir("import", "-", stdin=text)
    target.weir("import", "/dev/stdin", stdin=text)
    expect_equal(data_of(target), ["bob"])
    said = target.weir("import", "-", stdin=stream + text, status=FAILED).stderr
    expect("import joined exports from a file" in said, "no remedy", said)


@test
def a_new_export_is_imported_as_it_comes(folder: str) -> None:
    source, target, _ = setting(folder)
    lines = source.weir("export", "-").lines
    running = target.weir_start("import", "-", stdin=subprocess.PIPE)
    running.popen.stdin.write("".join(line + "\n" for line in lines[:-1]).encode())
    wait_until(lambda: data_of(target) == ["ada", "bob"], "the events before the end", LIMIT)
    running.popen.stdin.write(b"{\n")
    running.popen.stdin.close()
    expect_equal(running.wait(), FAILED)
    running.stderr.wait_line(f"line {len(lines)}:")


@test
def marks_take_ranges_and_times_and_must_be_sound(folder: str) -> None:
    target = Server(folder)
    erased = {"mark": "erased", "pattern": "/a"}
    events = [event(f"{n}.1") for n in range(1, 6)]
    events += [event("3.2"), event("4.2", year=2022), event("2.3"), event("6.1", "/b")]
    marks = [erased | {"at": "2.1-3.1"}, erased | {"at": "5.1-9.1"}]
    marks.append(erased | {"at": "1.2-9.2", "detail": "2021-01-01T00:00:00.000Z"})
    marks += [erased | {"at": f"{2 * n}.4-{2 * n}.4"} for n in range(1, 2000)]
    for damage in ({"at": "3.1-2.1"}, {"at": "1.1-2.2"}, {"at": "1.1-2.1", "detail": "x"}, {}):
        text = text_of(HEAD, *events, erased | damage, END)
        said = target.weir("import", "-", stdin=text, status=FAILED).stderr
        expect("line 11: the mark of an erasure is damaged" in said, "no cause", said)
    expect_equal(data_of(target), [])
    target.weir("import", "-", stdin=text_of(HEAD, *events, event("8.4"), *marks, END))
    expect_equal(data_of(target), ["1.1", "4.1", "4.2", "2.3", "6.1"])


@test
def a_limited_token_learns_only_of_its_own_namespaces(folder: str) -> None:
    source, target, path = setting(folder)
    source.produce("/secret", "x")
    env = {"WEIR_TOKEN": source.weir("access", "add", "copy", "--read", "/c/**").lines[0]}
    source.weir("export", path, env=env)
    erase(source)
    erase(source, "-n", "/secret")
    said = source.weir("export", path, env=env).stderr
    expect("does not record" not in said, "the removals are refused", said)
    expect_equal(erased_in(path), ["/c/42"], "marks")
    seen = source.weir("consume", "-n", "/$weir/removals", "-o", "json", env=env)
    expect_equal(len(seen.lines), 1, "removals that the token reads")
    source.weir("consume", "-n", "/$weir/*", env=env, status=FAILED)
    target.weir("import", path)
    expect_equal(data_of(target), ["bob"])


@test
def another_member_continues_the_export(folder: str) -> None:
    target, path = node_in(folder, "target"), os.path.join(folder, "export.json")
    with Cluster(folder, 2) as cluster:
        for number in (1, 2):
            cluster[number].produce("/c/42", "ada")
        cluster[1].produce("/c/7", "bob")
        cluster.wait_equal()
        cluster[1].weir("export", path)
        erase(cluster[1])
        cluster[2].weir("export", path)
    target.weir("import", path)
    expect_equal(data_of(target), ["bob"])


# --- Archives ------------------------------------------------------------------------------------


@test
def an_archive_outlives_policies_and_times_to_live(folder: str) -> None:
    source, target, archive = setting(folder, "archive/")
    following = source.weir_start("export", archive, "--follow", "--every", "20ms")
    wait_archived(archive, 2)
    source.produce("/short", "short", options=("--ttl", "2s"))
    wait_archived(archive, 3)
    source.weir("retention", "set", "/c/7", "--age", "1s", "--yes")
    wait_until(lambda: data_of(source) == ["ada"], "the events expire", LIMIT)
    erase(source)
    wait_until(lambda: erased_names(all_lines(archive)), "the mark", LIMIT)
    following.signal(signal.SIGTERM)
    following.wait()
    expect_equal(erased_names(all_lines(archive)), ["/c/42"])
    expect_equal(replay(archive), ["bob", "short"])
    expect_equal(replay(archive, "--with-removed"), ["ada", "bob", "short"])
    expect_equal(replay(archive, "--on-gone", "fail", status=GONE), [])
    expect_equal(replay(archive, "--on-gone", "fail", "-n", "/c/7"), ["bob"])
    target.weir("import", archive)
    expect_equal(data_of(target), ["bob"])


@test
def only_the_files_with_erasures_are_fetched_twice(folder: str) -> None:
    source, target, _ = setting(folder)
    with S3Server() as s3:
        archive, env = s3.url("a"), s3.env()
        for step in ("a", "b", "erase", "c", "d"):
            if step == "erase":
                erase(source)
            else:
                source.produce("/c/7", step)
            source.weir("export", archive, env=env)
        fetches = [s3.inject(lambda _: None, "GET", rf"0{n}\.json", 100) for n in (2, 3, 4)]
        expect_equal(replay(archive, env=env), ["bob", "a", "b", "c", "d"])
        expect_equal([fetch.hits for fetch in fetches], [1, 2, 1], "fetches")
        target.weir("import", archive, env=env)
    expect_equal(data_of(target), ["bob", "a", "b", "c", "d"])


@test
def a_missing_file_hides_no_earlier_erasure(folder: str) -> None:
    source, target, archive = setting(folder, "archive/")
    source.weir("export", archive)
    for name in ("/c/42", "/c/8"):
        source.produce("/c/8", "eve")
        erase(source, "-n", name)
        source.weir("export", archive)
    source.produce("/c/7", "last")
    source.weir("export", archive)
    expect_equal(erased_names(lines_of(archive, keys(archive)[2])), ["/c/8"])
    os.remove(os.path.join(archive, keys(archive)[2]))
    expect_equal(replay(archive), ["bob", "eve", "last"])
    joined = b"".join(gzip.decompress(Path(archive, key).read_bytes()) for key in keys(archive))
    target.weir("import", "-", stdin=joined)
    expect_equal(data_of(target), ["bob", "eve", "last"])


@test
def a_restored_cluster_erases_the_events_of_its_ancestor(folder: str) -> None:
    source, target, archive = setting(folder, "archive/")
    backup = os.path.join(folder, "backup")
    source.weir("export", archive)
    add_point(source, backup)
    source.produce("/c/42", "lost")
    source.produce("/c/9", "mistake")
    source.weir("export", archive)
    erase(source, "-n", "/c/9")
    source.weir("export", archive)
    restored = node_in(folder, "restored", start=False)
    run_restore(backup, restored.data)
    restored.start()
    erase(restored)
    restored.produce("/c/9", "new")
    restored.weir("export", archive, "--take-over", "--yes", "--allow-duplicates")
    restored.weir("export", archive)
    expect_equal(replay(archive), ["bob", "new"])
    target.weir("import", archive)
    expect_equal(data_of(target), ["bob", "new"])


# --- The last release ----------------------------------------------------------------------------


@slow_test
def the_runs_of_the_last_release_are_made_up_for(folder: str) -> None:
    old = Programs().weir
    source = node_in(folder, "source")
    for number, name in enumerate(("old.json", "old/", "new.json", "new/")):
        location, options = os.path.join(folder, name), ("-n", f"/c{number}/**")
        is_old = name.startswith("old")
        for customer in ("ada", "bob", "eve"):
            source.produce(f"/c{number}/{customer}", customer)
        # The last release refuses a new export whose pattern depends on the rule for dots.
        options = options if is_old else ("-n", "**")
        source.weir("export", location, *options, **({"program": old} if is_old else {}))
        erase(source, "-n", f"/c{number}/ada")
        source.weir("export", location, *options)
        erase(source, "-n", f"/c{number}/eve")
        for data, more in (("one", {"program": old}), ("two", {}), ("three", {"program": old})):
            source.produce(f"/c{number}/bob", data)
            source.weir("export", location, *options, **more)
        target = node_in(folder, f"target{number}")
        target.weir("import", location)
        found = [each["data"] for each in target.events("-n", f"/c{number}/**")]
        expect_equal(found, ["bob", "one", "two", "three"], name)
        target.weir("import", location, program=old)
        expect_equal(len(target.events("-n", f"/c{number}/**")), 6, "events of the old import")
        target.stop()


main()
