#!/usr/bin/env python3
"""Archives in directories: `weir export`, `weir import` and `weir consume --archive`."""

import datetime
import gzip
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

from harness.archives import LIMIT, all_lines, data_of, events_of, keys, lines_of, wait_archived
from harness.pages import Section
from harness.weir_test import CLI, ENVIRONMENT, ROOT, SERVER, Server, expect, expect_equal
from harness.weir_test import free_port, main, run_weir, test, wait_until

USAGE, CANNOT_CONNECT, NOT_FOUND, NOT_CURRENT, GONE = 2, 3, 5, 9, 12
CLICKS = ("-n", "/clicks/**")
CLUSTER = "0a0a0a0a-0a0a-4a0a-8a0a-0a0a0a0a0a0a"
WITH_SERVER = {"PATH": f"{os.path.dirname(SERVER)}:{ENVIRONMENT['PATH']}"}


def setting(folder):
    return Server(folder), os.path.join(folder, "archive") + "/"


def node_in(folder, name):
    os.mkdir(os.path.join(folder, name))
    return Server(os.path.join(folder, name))


def export_each(server, archive, *data):
    """One file for each event."""
    for text in data:
        server.produce("/clicks/a", text)
        server.weir("export", archive, *CLICKS)


def replay(server, archive, *options, **more):
    return server.weir("consume", "--archive", archive, "--output", "raw", *options, **more)


def says(result, *texts):
    for text in texts:
        expect(text in result.stderr, f"it does not say '{text}'", result)


def remove(server, name="/clicks/a"):
    server.weir("rm", "--namespace", name, "--yes")


def day_of(days_ago):
    return str(datetime.datetime.now(datetime.timezone.utc).date() - datetime.timedelta(days_ago))


def node_with_times(folder, *times, last_name="/clicks/a"):
    """A node whose events have these timestamps, and their position from 1 as data."""
    lines = [{"mark": "export", "cluster": CLUSTER}]
    for i, time in enumerate(times, 1):
        lines.append({"id": f"{i}.1", "namespace": "/clicks/a", "timestamp": time, "data": str(i)})
    lines[-1]["namespace"] = last_name
    lines.append({"mark": "end", "cursor": f"@{len(times)}.1"})
    text = "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)
    run_weir("import", "-", "--data-dir", os.path.join(folder, "data"), stdin=text, env=WITH_SERVER)
    return setting(folder)


def produce_every_form(server):
    parent = server.produce("/clicks/a", "plain", '{"url": "/a"}', "", "line\nbreak \x01 é")[0]
    server.produce("/clicks/b", "child", options=("--parent", parent, "--attr", "k=v"))
    server.produce('/clicks/"q"', "list", options=("--attr", "k=1", "--attr", "k=v", "--ttl", "9d"))
    server.produce("/clicks/n", "one", "two", options=("--expect", "any", "--attr", "a=b"))
    binary = {"k": {"base64": "/w=="}}
    line = {"namespace": "/clicks/b", "data_base64": "/wAB", "attributes": binary}
    server.weir("produce", "--json", "-", stdin=json.dumps(line))
    server.produce("/other", "not archived")
    return parent


# --- Writing -------------------------------------------------------------------------------------


@test
def an_archive_continues_and_is_imported(folder):
    server, archive = setting(folder)
    says(server.weir("export", archive, *CLICKS), "0 events exported", "no event matches")
    produce_every_form(server)
    says(server.weir("export", archive, *CLICKS), "9 new events exported")
    server.produce("/clicks/n", "three", options=("--expect", "2"))
    server.weir("export", archive, *CLICKS)
    before = keys(archive)
    server.produce("/other", "moves only the cursor")
    server.weir("export", archive, *CLICKS)
    is_new_day = lines_of(archive, keys(archive)[-1])[-2]["at"] > before[-1]
    expect(keys(archive) == before or is_new_day, "a file without events", keys(archive))
    expect_equal(events_of(archive), server.events(*CLICKS))

    def contents(node):
        names = ("namespace", "data", "data_base64", "number")
        return sorted(str([event.get(name) for name in names]) for event in node.events(*CLICKS))

    target = node_in(folder, "target")
    with gzip.open(os.path.join(archive, keys(archive)[1]), "rt") as file:
        target.weir("import", "-", stdin=file.read())  # each file is a whole export
    target.weir("import", archive.rstrip("/"))
    says(target.weir("import", archive), "0 events imported, 10 were there already")
    expect_equal(contents(target), contents(server))


def modes_in(archive):
    paths = pathlib.Path(archive).rglob("*")
    return {(path.is_dir(), path.stat().st_mode & 0o777) for path in paths}


@test
def new_exports_are_private_and_existing_ones_keep_their_modes(folder):
    server, archive = setting(folder)
    file, prepared = pathlib.Path(folder, "events.json"), pathlib.Path(folder, "prepared")
    os.umask(0o022)
    prepared.mkdir()
    for location in archive, f"{prepared}/":
        export_each(server, location, "a", "b")
        expect_equal(modes_in(location), {(True, 0o700), (False, 0o600)}, location)
    expect_equal(os.stat(archive).st_mode & 0o777, 0o700, "the archive's mode")
    server.weir("export", str(file))
    expect_equal(file.stat().st_mode & 0o777, 0o600, "the file's mode")

    old, shared = node_with_times(tempfile.mkdtemp(dir=folder), f"{day_of(3)}T10:00:00.000Z")
    old.weir("export", shared, *CLICKS)
    subprocess.run(["chmod", "-R", "g+rX", shared, file], check=True)
    export_each(old, shared, "c", "d")
    expect(len({os.path.dirname(key) for key in keys(shared)} - {""}) > 1, "no new folder")
    expect_equal(modes_in(shared), {(True, 0o750), (False, 0o640)}, "the shared archive")
    server.produce("/clicks/a", "e")
    server.weir("export", str(file))
    expect_equal(file.stat().st_mode & 0o777, 0o640, "the shared file's mode")


@test
def events_lie_in_the_folder_of_their_day_or_a_later_one(folder):
    days = (9, 9, 5, 7, 2, -400, 3)
    server, archive = node_with_times(folder, *(f"{day_of(d)}T12:00:00.000Z" for d in days))
    server.weir("export", archive)
    events = events_of(archive)
    expect_equal(events, server.events())
    files = [data_of(e for e in lines_of(archive, key) if "id" in e) for key in keys(archive)]
    expect_equal(files, [["1", "2"], ["3", "4"], ["5"], ["6", "7"]])
    folders = [key[4:14] for key in keys(archive)]
    expect_equal(folders[:3], [events[i]["timestamp"][:10] for i in (0, 2, 4)])
    expect(day_of(1) <= folders[3] <= day_of(0), "a clock that is ahead chose the day", folders)

    # --since skips the folders that are over a day older, so their damage does not matter.
    with open(os.path.join(archive, keys(archive)[0]), "wb") as file:
        file.write(b"damaged")
    since = events[2]["timestamp"]
    expect_equal(replay(server, archive, "--since", since).lines, ["3", "5", "6", "7"])

    # A lifecycle rule takes the oldest objects. Only a cursor that needs them gets a notice.
    shutil.rmtree(os.path.join(archive, "day=" + folders[0]))
    os.remove(os.path.join(archive, "_start"))
    server.produce("/clicks/a", "8")
    server.weir("export", archive)
    result = replay(server, archive, "--on-gone", "fail")
    expect_equal(result.lines, list("345678"))
    says(result, "begins with file 2")
    says(replay(server, archive, "--from", "@1.1", "--on-gone", "fail", status=GONE), "missing")
    cursor = lines_of(archive, keys(archive)[0])[-1]["cursor"]
    expect_equal(replay(server, archive, "--from", cursor, "--on-gone", "fail").lines, list("5678"))
    new = ("--data-dir", os.path.join(folder, "new"))
    result = run_weir("import", archive, *new, env=WITH_SERVER)
    expect_equal(result.stderr.count("begins with file 2"), 1, "remarks")


@test
def an_idle_follower_begins_the_new_day(folder):
    server, archive = node_with_times(folder, f"{day_of(3)}T12:00:00.000Z")
    server.weir("export", archive)
    path = os.path.join(archive, keys(archive)[0])
    lines = lines_of(archive, keys(archive)[0])
    lines[-2]["at"] = "day=" + day_of(2)
    with gzip.open(path, "wt") as file:
        file.writelines(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)
    server.weir_start("export", archive, "--follow")
    wait_until(lambda: len(keys(archive)) == 2, "the empty file", LIMIT)
    expect_equal(data_of(events_of(archive)), ["1"])
    expect(lines_of(archive, keys(archive)[1])[-2]["at"] >= "day=" + day_of(1), "the next folder")


@test
def a_follower_outlasts_its_node_and_lets_a_policy_remove_what_it_has(folder):
    server, archive = setting(folder)
    server.produce("/clicks/a", "1")
    options = ("--follow", "--every", "20ms", "--bookmark", "export.clicks", *CLICKS)
    follower = server.weir_start("export", archive, *options)
    server.weir("retention", "set", "/clicks/**", "--done-by", "export.clicks", "--yes")
    wait_until(lambda: not server.events(*CLICKS), "the policy", LIMIT)
    server.stop(LIMIT)
    server.start(LIMIT)
    server.produce("/clicks/a", "2")
    wait_archived(archive, 2)
    follower.signal(signal.SIGTERM)
    expect_equal(follower.wait(LIMIT), 128 + signal.SIGTERM)
    server.produce("/clicks/a", "3")
    expect_equal(replay(server, archive, "--on-gone", "fail").lines, ["1", "2", "3"])
    expect("gone" not in str(all_lines(archive)), "a notice", all_lines(archive))


@test
def a_bookmark_belongs_to_one_archive(folder):
    server, first = setting(folder)
    second = os.path.join(folder, "second") + "/"
    options = ("--bookmark", "export.clicks", *CLICKS)
    policy = ("retention", "set", "/clicks/**", "--done-by", "export.clicks", "--dry-run")
    server.weir("export", first, *options)
    server.produce("/clicks/a", "1")
    says(server.weir("export", second, *options, status=1), "belongs to another archive")
    expect_equal(os.listdir(second), [], "the files of a refused archive")
    server.weir("export", second, *CLICKS)
    for more in (), ("--follow",):
        says(server.weir("export", second, *options, *more, status=1), "subscriptions delete")
    expect_equal(server.weir(*policy, "--output", "json").json_lines()[0]["events"], 0)
    moved = os.path.join(folder, "moved") + "/"
    os.rename(first, moved)
    server.weir("export", moved, *options)
    server.weir("subscriptions", "delete", "export.clicks", "--yes")
    server.weir("export", second, *options)
    says(server.weir("export", moved, *options, status=1), "belongs to another archive")


@test
def removed_events_leave_a_mark(folder):
    server, archive = setting(folder)
    server.produce("/clicks/a", "removed before the archive began")
    remove(server)
    export_each(server, archive, "1")
    server.produce("/clicks/b", "removed")
    remove(server, "/clicks/b")
    server.produce("/clicks/a", "2")
    server.weir("export", archive, *CLICKS, "--on-gone", "fail", status=GONE)
    says(server.weir("export", archive, *CLICKS), "events of /clicks/b up to")
    export_each(server, archive, "3")
    marks = [line for line in all_lines(archive) if line.get("mark") == "gone"]
    expect_equal([mark["pattern"] for mark in marks if "type" not in mark], ["/clicks/b"])
    told = replay(server, archive)
    expect_equal((told.lines, told.stderr.count("are gone")), (["1", "2", "3"], 1))
    expect_equal(replay(server, archive, "--on-gone", "fail", status=GONE).lines, ["1"])
    replay(server, archive, "-n", "/clicks/a", "--on-gone", "fail")
    says(node_in(folder, "target").weir("import", archive), "are gone", "3 events imported")


@test
def an_export_that_lacks_its_first_file_is_told_of_removals_since_its_start(folder):
    server, archive = setting(folder)

    def export_after_start(**more):
        for key in keys(archive):
            os.remove(os.path.join(archive, key))
        return server.weir("export", archive, *CLICKS, "--on-gone", "fail", **more)

    server.produce("/clicks/b", "removed before the archive began")
    remove(server, "/clicks/b")
    export_each(server, archive, "1")
    export_after_start()
    expect_equal(data_of(events_of(archive)), ["1"])
    remove(server)
    says(export_after_start(status=GONE), "/clicks/a")


@test
def a_cursor_from_before_the_archive_is_told_of_earlier_removals(folder):
    times = [f"{day_of(days)}T12:00:00.000Z" for days in (9, 9, 8, 7, 7)]
    server, archive = node_with_times(folder, *times, last_name="/clicks/b")
    old, new = (("--cursor-file", os.path.join(folder, name)) for name in ("old", "new"))
    server.produce("/other", "so that each cursor accounts for some removal")
    remove(server, "/other")
    server.weir("consume", *CLICKS, *old, "--limit", "1")
    remove(server, "/clicks/b")
    server.weir("export", archive, *CLICKS, "--on-gone", "fail")
    for start in ("--from", "@1.1"), old:
        says(replay(server, archive, *start, "--on-gone", "fail", status=GONE), "/clicks/b")
        told = replay(server, archive, *start)
        expect_equal((told.lines, told.stderr.count("the archive began")), (list("234"), 1))
    replay(server, archive, "--from", "@1.1", "-n", "/clicks/a", "--on-gone", "fail")
    for data in "1234":  # a replay that began at the archive's start has missed nothing
        result = replay(server, archive, *new, "--limit", "1", "--on-gone", "fail")
        expect_equal(result.lines, [data])
    for key in "_start", keys(archive)[0]:
        os.remove(os.path.join(archive, key))
    says(replay(server, archive, "--from", "@3.1"), "the archive began")


@test
def a_reader_that_starts_after_a_mark_but_before_its_events_is_told(folder):
    times = [f"{day_of(days)}T12:00:00.000Z" for days in (9, 8, 7, 6, 6)]
    server, archive = node_with_times(folder, *times, last_name="/clicks/b")

    def export_again_after(count):
        for key in keys(archive)[count:]:
            os.remove(os.path.join(archive, key))
        server.weir("export", archive)

    export_again_after(0)
    remove(server, "/clicks/b")
    for count in 1, 2:  # the node tells the first run, and the second finds the mark in file 2
        export_again_after(count)
        cursor = lines_of(archive, keys(archive)[2])[-1]["cursor"].split("~")[0]
        told = replay(server, archive, "--from", cursor)
        expect_equal((told.lines, told.stderr.count("are gone")), (["4"], 1))
        expect_equal(replay(server, archive).stderr.count("are gone"), 1)
    server.produce("/clicks/a", "6")
    server.weir("export", archive)
    expect("gone" not in str(lines_of(archive, keys(archive)[-1])), "the mark is repeated for ever")


@test
def an_export_that_does_not_fit_the_archive_is_refused(folder):
    server, archive = setting(folder)
    export_each(server, archive, "1")
    says(server.weir("export", archive, status=1), "has other namespaces", "-n '/clicks/**'")
    says(server.weir("export", archive.rstrip("/"), status=1), "add a slash")
    says(replay(server, archive, "--until", "1s", status=USAGE), "cannot be combined")
    other = node_in(folder, "other")
    says(other.weir("export", archive, *CLICKS, status=1), "needs another location")
    says(replay(other, archive, status=1), "--archive-only")
    says(server.weir("export", folder + "/", status=1), "is not an archive")
    server.weir("subscriptions", "create", "export.a", "-n", "/a")
    taken = server.weir("export", archive, *CLICKS, "--bookmark", "export.a", status=1)
    says(taken, "belongs to another archive, or to a consumer")
    for arguments in (
        ("export", archive.rstrip("/"), "--follow"),
        ("export", archive, "--bookmark", "export.b"),
        ("export", archive, "--bookmark", "mail", *CLICKS),
        ("consume", "--archive", archive, "-n", "/**"),
        ("consume", "--archive", archive, "-n", "/clicks"),
        ("consume", "--archive", archive, "--order", "stable"),
        ("consume", "--archive", archive, "--archive-only", "--tail"),
        ("consume", "--archive-only"),
    ):
        server.weir(*arguments, status=USAGE)
    says(replay(server, server.data, status=NOT_FOUND), "has no archive")


@test
def an_archive_without_patterns_keeps_the_rights_of_its_token(folder):
    server, archive = setting(folder)
    server.produce("/clicks/a", "1")
    server.produce("/other", "2")
    admin = ("--socket", os.path.join(server.data, "socket"))
    narrow, wide = (
        {"WEIR_TOKEN": run_weir(*admin, "access", "add", name, "--consume", right).lines[0]}
        for name, right in (("narrow", "/clicks/**"), ("wide", "**"))
    )
    run_weir(*admin, "access", "on")
    server.weir("export", archive, env=narrow)
    says(server.weir("export", archive, env=wide, status=1), "other rights")
    replay(server, archive, "-n", "/other", env=wide, status=USAGE)
    run_weir(*admin, "produce", "-n", "/other", "-d", "3")
    expect_equal(replay(server, archive, env=wide).lines, ["1"])


# --- Reading -------------------------------------------------------------------------------------


@test
def a_replay_prints_what_the_node_would(folder):
    server, archive = setting(folder)
    parent = produce_every_form(server)
    server.weir("export", archive, *CLICKS)
    server.produce("/clicks/b", "live", options=("--attr", "k=v"))
    for options in (
        CLICKS,
        (*CLICKS, "--output", "json"),
        (*CLICKS, "--data", "json"),
        (*CLICKS, "--output", "data", "--limit", "3"),
        (*CLICKS, "--output", "json", "--attr", "k=v"),
        (*CLICKS, "--parent", parent),
        ("-n", "/clicks/[bn]", "--output", "raw", "--limit", "5"),
    ):
        expected = server.weir("consume", *options, binary=True).stdout
        printed = server.weir("consume", "--archive", archive, *options, binary=True).stdout
        expect_equal(printed, expected, str(options))
    nobody = ("consume", "--archive", archive, "-H", "127.0.0.1", "-p", str(free_port()))
    expect_equal(len(run_weir(*nobody, "--archive-only", "--output", "json").lines), 9)
    expect_equal(len(run_weir(*nobody, "--output", "json", status=NOT_CURRENT).lines), 9)
    run_weir(*nobody, "--tail", status=CANNOT_CONNECT)


@test
def a_cursor_file_continues_in_the_archive_or_at_the_cluster(folder):
    server, archive = setting(folder)
    export_each(server, archive, *"123")
    server.produce("/clicks/a", *"45")
    options = ("--cursor-file", os.path.join(folder, "cursor"), "--on-gone", "fail")
    expect_equal(replay(server, archive, *options, "--limit", "2").lines, ["1", "2"])
    expect_equal(replay(server, archive, *options, "--limit", "2").lines, ["3", "4"])
    export_each(server, archive, *"67")
    remove(server)
    server.produce("/clicks/a", "8")
    expect_equal(replay(server, archive, *options).lines, list("5678"))
    expect_equal(replay(server, archive, *options).lines, [])


def cut_off(reader, server):
    """Stops the reader and ends its connection, so that the node sends it nothing."""
    reader.signal(signal.SIGSTOP)
    server.kill()
    server.start()


def pause_at_the_node(server, archive, *options):
    """Starts a tail that has printed "1" from the archive and "2" from the node, and stops it."""
    export_each(server, archive, "1")
    server.produce("/clicks/a", "2")
    arguments = ("--archive", archive, "--tail", "--output", "raw", *options)
    reader = server.weir_start("consume", *arguments)
    reader.stdout.wait_count(2, LIMIT)
    cut_off(reader, server)
    return reader


@test
def a_replay_returns_to_the_archive_for_removed_events(folder):
    for action in "continue", "fail":
        os.mkdir(os.path.join(folder, action))
        server, archive = setting(os.path.join(folder, action))
        reader = pause_at_the_node(server, archive, "--on-gone", action, "-v")
        export_each(server, archive, *"34")
        remove(server)
        server.produce("/clicks/a", "5")
        reader.signal(signal.SIGCONT)
        expect_equal(reader.stdout.wait_lines(5, LIMIT), list("12345"))
        reader.stderr.wait_line("returning to the archive", LIMIT)
        expect("gone" not in reader.stderr.text(), "a notice", reader.stderr.text())

        cut_off(reader, server)
        server.produce("/clicks/a", "in no file")
        remove(server)
        server.produce("/clicks/a", "6")
        reader.signal(signal.SIGCONT)
        if action == "fail":
            expect_equal(reader.wait(LIMIT), GONE)
        else:
            reader.stderr.wait_line("gone", LIMIT)
            expect_equal(reader.stdout.wait_lines(6, LIMIT), list("123456"))


@test
def damaged_and_missing_files_are_named_with_a_remedy(folder):
    server, archive = setting(folder)
    export_each(server, archive, *"123")
    key = next(key for key in keys(archive) if '"2"' in json.dumps(lines_of(archive, key)))
    path = os.path.join(archive, key)
    with open(path, "rb") as file:
        sound = file.read()
    text = gzip.decompress(sound)
    target = node_in(folder, "target")
    for damaged in (
        sound[:-9],
        sound[:-8] + bytes(4) + sound[-4:],
        gzip.compress(text[: text.rindex(b"{")]),
        gzip.compress(text.replace(b'"data":"2"', b'"data":')),
    ):
        with open(path, "wb") as file:
            file.write(damaged)
        result = replay(server, archive, status=1)
        says(result, f"{key} is damaged", "Put back")
        expect_equal(result.lines, ["1"])
        says(target.weir("import", archive, status=1), key)
    os.remove(path)
    result = replay(server, archive)
    says(result, "the files before it are missing")
    expect_equal(result.lines, ["1", "3"])
    expect_equal(replay(server, archive, "--on-gone", "fail", status=GONE).lines, ["1"])
    says(target.weir("import", archive, status=1), "1 file is missing after", "--force")
    target.weir("import", archive, "--force")
    expect_equal(data_of(target.events()), ["1", "3"])

    # Without its last file, the export goes on from the file before it.
    last = os.path.join(archive, keys(archive)[-1])
    os.truncate(last, 20)
    says(server.weir("export", archive, *CLICKS, status=1), "is damaged")
    os.remove(last)
    server.weir("export", archive, *CLICKS)
    expect_equal(data_of(events_of(archive)), ["1", "2", "3"])


@test
def a_file_that_a_script_has_rewritten_is_replayed(folder):
    day = day_of(2)
    server, archive = node_with_times(folder, f"{day}T10:00:00.000Z", f"{day}T12:00:00.000Z")
    server.weir("export", archive)
    path = os.path.join(archive, keys(archive)[0])
    with gzip.open(path, "rt") as file:
        text = file.read()

    def replay_with(changed, **more):
        with gzip.open(path, "wt", newline="") as file:
            file.write(changed)
        return replay(server, archive, "--archive-only", "--since", f"{day}T11:00:00Z", **more)

    for changed in (
        text.rstrip(),
        "\n" + text.replace("\n", "\r\n \r\n"),
        text.replace("T12:00", " 12:00"),
        text.replace("10:00:00.000Z", "12:00:00+02:00").replace("12:00:00.000Z", "09:00:00-03:00"),
    ):
        expect_equal(replay_with(changed).lines, ["2"], changed)
    says(replay_with(text.replace('":"', '": "'), status=1), "byte for byte")


@test
def a_replay_since_a_time_is_told_that_its_first_file_is_missing(folder):
    times = [f"{day_of(days)}T12:00:00.000Z" for days in (9, 5, 2)]
    server, archive = node_with_times(folder, *times)
    server.weir("export", archive)
    since = ("--since", times[1], "--on-gone", "fail")
    os.remove(os.path.join(archive, keys(archive)[1]))
    says(replay(server, archive, *since, status=GONE), "the files before it are missing")
    os.remove(os.path.join(archive, keys(archive)[0]))  # now the oldest files have expired
    expect_equal(replay(server, archive, *since).lines, ["3"])


@test
def a_replay_ends_when_its_reader_has_gone(folder):
    server, archive = setting(folder)
    export_each(server, archive, "1")
    readable, writable = os.pipe()
    os.close(readable)
    command = [CLI, "consume", "--archive", archive, "--tail"]
    env = {**ENVIRONMENT, **server.client_env()}
    result = subprocess.run(command, env=env, stdout=writable, timeout=LIMIT, check=False)
    os.close(writable)
    expect_equal(result.returncode, 0)


@test
def the_example_of_the_manual_works(folder):
    with Section("archives.md", "A first archive", folder, {3000: Server(folder).port}) as page:
        page.run_examples()


@test
def the_command_of_the_unit_follows_with_a_bookmark(folder):
    server, archive = setting(folder)
    admin = ("--socket", os.path.join(server.data, "socket"))
    with open(os.path.join(folder, "token"), "w", encoding="ascii") as file:
        file.write(run_weir(*admin, "access", "add", "a", "--consume", "/clicks/**").stdout)
    server.produce("/clicks/a", "1")
    run_weir(*admin, "access", "on")
    with open(os.path.join(ROOT, "deploy/systemd/weir-export@.service"), encoding="utf-8") as file:
        line = re.search(r"(?m)^ExecStart=/usr/bin/weir (.*) \$OPTIONS$", file.read())[1]
    words = line.replace("%i", "clicks").replace("${CREDENTIALS_DIRECTORY}", folder).split()
    server.weir_start(*words, archive, *CLICKS)
    wait_archived(archive, 1)
    run_weir(*admin, "subscriptions", "show", "export.clicks")


if __name__ == "__main__":
    main()
