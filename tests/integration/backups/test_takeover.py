#!/usr/bin/env python3
"""A restored cluster takes over the backup and the archive of its ancestor."""

import gzip
import os
import re
import shutil
import signal
from pathlib import Path
from tempfile import mkdtemp

from harness.archives import LIMIT, all_lines, data_of, events_of, keys, lines_of, wait_archived
from harness.backups import add_point, administrator, follow, generations, restored_events
from harness.backups import run_restore
from harness.cluster import Member, wait_for_one_cluster
from harness.cursors import bare
from harness.s3_server import Request, S3Server
from harness.weir_test import Result, Server, expect, expect_equal, main, run_weir, slow_test, test
from harness.weir_test import wait_until

FAILED, USAGE, NOT_FOUND, CONFLICT = 1, 2, 5, 10
TAKE = ("--take-over", "--yes")
ACCEPT = (*TAKE, "--allow-duplicates")
SALES = ("-n", "/s/**", "--bookmark", "export.s")
FOLLOW = ("--follow", "--every", "20ms")
MARK = "took the archive over here"
Env = dict[str, str] | None


def says(result: Result, *texts: str) -> None:
    for text in texts:
        expect(text in result.stderr, f"{text!r} is not said", result)


def restore(folder: str, name: str, backup: str, env: Env = None) -> Server:
    node = Server(os.path.join(folder, name), start=False)
    os.mkdir(node.folder)
    run_restore(backup, node.data, env=env)
    node.start()
    return node


def ancestor(folder: str, backup: str, env: Env = None) -> Server:
    node = Server(folder)
    node.produce("/s/1", "a")
    add_point(node, backup, env=env)
    return node


def holds(backup: str, env: Env = None) -> dict[int, bool]:
    return {row["generation"]: row["held"] for row in generations(backup, env)}


# --- Backups -------------------------------------------------------------------------------------


@test
def a_trial_restore_and_a_stranger_take_nothing_over(folder: str) -> None:
    with S3Server() as s3:
        backup, env = s3.url("b"), s3.env()
        old = ancestor(folder, backup, env)
        export = ("export", s3.url("a"), *SALES)
        old.weir(*export, env=env)
        before = dict(s3.objects)
        trial, stranger = restore(folder, "trial", backup, env), Server(mkdtemp(dir=folder))
        for command in ("backup", backup), export:
            says(trial.weir(*command, env=env, status=FAILED), "--take-over")
            says(trial.weir(*command, "--take-over", env=env, status=USAGE), "passes from", "--yes")
            says(trial.weir(*command, *TAKE, "--follow", env=env, status=USAGE), "of its own")
            says(stranger.weir(*command, *TAKE, env=env, status=FAILED), "does not descend")
        expect_equal(s3.objects, before, "the bucket")
        for name in "backup", "export":
            says(trial.weir(name, s3.url("typo"), *TAKE, env=env, status=NOT_FOUND), "to take over")


@test
def a_backup_stops_the_old_follower_and_holds_its_last_generation(folder: str) -> None:
    backup = f"{folder}/backup"
    old = ancestor(folder, backup)
    add_point(old, backup, "--renew", "now")
    new = restore(folder, "new", backup)
    old.produce("/s/1", "lost")
    follower = follow(old, backup)
    follower.stderr.wait_line("following", LIMIT)
    new.produce("/s/1", "b")
    for _ in range(2):
        taken = new.weir("backup", backup, *TAKE)
        expect("weir 1.0.0" not in taken.stderr, "an old version is named", taken)
        expect_equal(holds(backup), {1: False, 2: True, 3: False})
    expect_equal(follower.wait(LIMIT), FAILED, "the old follower's status")
    follower.stderr.wait_line("has taken .* over")
    for _ in range(2):
        renewed = new.weir("backup", backup, "--keep", "0s", "--renew", "now")
        expect("generation 2" not in renewed.stderr, "the held one is announced", renewed)
    expect_equal(holds(backup), {2: True, 5: False})
    held = generations(backup)[0]
    listed = run_weir("backup", "--list", backup)
    expect(f"held for cluster {held['cluster']}" in listed.stdout, "no hold is shown", listed)
    events = restored_events(folder, backup, "--until", held["last_point"])
    expect_equal(data_of(events), ["a", "lost"])

    delete = ("backup", backup, "--delete-generation")
    says(run_weir(*delete, "5", "--yes", status=FAILED), "not held")
    says(run_weir(*delete, "2", status=USAGE), "only copy", "--yes")
    run_weir(*delete, "2", "--yes")
    run_weir(*delete, "2", "--yes", status=NOT_FOUND)
    expect_equal(data_of(restored_events(folder, backup)), ["a", "b"])


@test
def followers_whose_node_is_dead_end_at_the_takeover(folder: str) -> None:
    backup, archive = f"{folder}/backup", f"{folder}/archive/"
    old = ancestor(folder, backup)
    saver = follow(old, backup)
    exporter = old.weir_start("export", archive, *SALES[:2], *FOLLOW)
    saver.stderr.wait_line("following", LIMIT)
    wait_archived(archive, 1)
    old.kill()
    saver.stderr.wait_line("trying again", LIMIT)
    exporter.stderr.wait_line("connecting again", LIMIT)
    new = restore(folder, "new", backup)
    new.weir("backup", backup, *TAKE)
    new.weir("export", archive, *SALES[:2], *TAKE)
    for follower in saver, exporter:
        follower.stderr.wait_line("taken .*over", LIMIT)
        expect_equal(follower.wait(LIMIT), FAILED, "the status")


@slow_test
def a_standby_export_that_waits_for_a_dead_node_ends_too(folder: str) -> None:
    backup, archive = f"{folder}/backup", f"{folder}/archive/"
    export = ("export", archive, *SALES[:2])
    old = ancestor(folder, backup)
    standby = old.weir_start("-v", *export, *FOLLOW)
    wait_archived(archive, 1)
    moved = Server(folder, start=False)  # the same node, at another port
    old.stop()
    moved.start()
    moved.produce("/s/1", "b")
    moved.weir(*export)
    standby.stderr.wait_line("another export has written", LIMIT)
    restore(folder, "new", backup).weir(*export, *ACCEPT)
    standby.stderr.wait_line("was taken over", LIMIT)
    expect_equal(standby.wait(LIMIT), FAILED, "the status")


@slow_test
def a_bookmark_that_times_out_does_not_hide_the_death_of_the_node(folder: str) -> None:
    node = Server(folder)

    def produce_and_die(_: Request) -> None:
        node.produce("/s/1", *"abcdefgh")
        node.events()
        node.kill()

    with S3Server() as s3:
        s3.inject(produce_and_die, "PUT", "json")
        export = ("export", s3.url("a"), *SALES, "--follow", "--every", "1s")
        follower = node.weir_start(*export, env=s3.env())
        follower.stderr.wait_line("cannot move the bookmark", LIMIT)
        follower.stderr.wait_line("connecting again", 20)  # less than another time-out


@test
def a_paused_follower_finds_a_takeover_whose_generation_was_deleted(folder: str) -> None:
    backup = f"{folder}/backup"
    old = ancestor(folder, backup)
    follower = follow(old, backup, "--every", "10ms")
    follower.stderr.wait_line("following", LIMIT)
    follower.signal(signal.SIGSTOP)
    for name in "mistaken", "new":
        restore(folder, name, backup).weir("backup", backup, *TAKE)
    run_weir("backup", backup, "--delete-generation", "2", "--yes")
    expect_equal(holds(backup), {1: True, 3: False})
    follower.signal(signal.SIGCONT)
    follower.stderr.wait_line("has taken .* over", LIMIT)
    expect_equal(follower.wait(LIMIT), FAILED, "the status")


@test
def any_run_finishes_an_interrupted_takeover(folder: str) -> None:
    with S3Server() as s3:
        backup, env = s3.url("b"), s3.env()
        old = ancestor(folder, backup, env)
        add_point(old, backup, "--renew", "now", env=env)
        administrator(old)  # without a token, each run goes on at the node's socket
        add_point(old, backup, env=env)
        new = restore(folder, "new", backup, env)
        s3.objects["b/stopped"] = b"by a clone"
        s3.inject(403, "PUT", "000003/0000000002", times=None)
        new.weir("backup", backup, *TAKE, env=env, status=FAILED)
        s3.heal()
        expect_equal(s3.names("b/stopped"), [])
        old.weir("backup", backup, env=env, status=FAILED)
        says(run_restore(backup, f"{folder}/again", env=env), "generation 2", "--from c")
        delete = ("backup", backup, "--delete-generation", "2", "--yes")
        says(run_weir(*delete, env=env, status=FAILED), "no newer generation is complete")
        for _ in range(2):
            new.weir("backup", backup, env=env)
        key = "b/000003/0000000002"
        sound, s3.objects[key] = s3.objects[key], b"damaged"
        says(run_weir(*delete, env=env, status=FAILED), "Nothing was deleted")
        s3.objects[key] = sound
        says(run_weir(*delete, env=env), "generation 1 goes with it")
        expect_equal(holds(backup, env), {3: False})


def before_put(s3: S3Server, key: str, node: Server, *command: str) -> None:
    """Runs the command while the next put of that key waits."""

    def run(_: Request) -> None:
        node.weir(*command, env=s3.env())

    s3.inject(run, "PUT", key)


@test
def a_backup_outruns_a_renewal_yields_to_a_rival_and_can_be_taken_back(folder: str) -> None:
    with S3Server() as s3:
        backup, env = s3.url("b"), s3.env()
        old = ancestor(folder, backup, env)
        new, rival = (restore(folder, name, backup, env) for name in ("new", "rival"))
        before_put(s3, "000002/", old, "backup", backup, "--renew", "now")
        before_put(s3, "000003/", rival, "backup", backup, *TAKE)
        says(new.weir("backup", backup, *TAKE, env=env, status=FAILED), "has taken")
        expect_equal(holds(backup, env), {1: False, 2: True, 3: False})
        new.weir("backup", backup, *TAKE, env=env)
        old.weir("backup", backup, *TAKE, env=env)
        expect_equal(holds(backup, env), {1: False, 2: True, 3: True, 4: True, 5: False})


# --- Archives ------------------------------------------------------------------------------------


def replay(node: Server, archive: str, *options: str, status: int = 0) -> Result:
    arguments = ("consume", "--archive", archive, "--output", "raw", "--on-gone", "fail")
    result: Result = node.weir(*arguments, *options, status=status)
    return result


def fail_over(folder: str, node: Server, name: str) -> Server:
    """Restores the node. Its archive then gets one more event, named like the new node."""
    backup = f"{folder}/backup-{name}"
    add_point(node, backup)
    node.produce("/s/1", name)
    node.weir("export", f"{folder}/archive/", *SALES)
    return restore(folder, name, backup)


def ahead(folder: str) -> tuple[Server, Server, str]:
    """The archive has a, b and lost. The new node has a, b and c, a child of a."""
    old = Server(folder)
    parent, _ = old.produce("/s/1", "a", "b")
    new = fail_over(folder, old, "lost")
    new.produce("/s/1", "c", options=("--parent", parent))
    return old, new, f"{folder}/archive/"


@test
def an_archive_that_is_behind_gets_each_event_once(folder: str) -> None:
    old, backup, archive = Server(folder), f"{folder}/backup", f"{folder}/archive/"
    old.produce("/s/1", "a")
    old.weir("export", archive, *SALES)
    old.produce("/s/1", "b")
    add_point(old, backup)
    new = restore(folder, "new", backup)
    new.produce("/s/1", "c")
    early = ("--cursor-file", f"{folder}/early")
    expect_equal(replay(new, archive, *early).lines, ["a", "b", "c"], "before the takeover")
    expect_equal(replay(new, archive, *early).lines, [])
    says(replay(new, archive, *early, "--archive-only", status=FAILED), "keep it")
    begun = shutil.copytree(archive, f"{folder}/begun/", ignore=shutil.ignore_patterns("day=*"))
    new.weir("export", begun, *SALES[:2], *TAKE)
    expect_equal(data_of(events_of(begun)), ["a", "b", "c"], "after only _start")

    os.mkdir(f"{archive}_stopped")
    with open(f"{archive}_stopped/0000000001", "w", encoding="ascii") as stop:
        stop.write("@99999.7")
    new.produce("/s/1", "d")
    for options in TAKE, TAKE, ():
        new.weir("export", archive, *SALES, *options)
    expect_equal(data_of(events_of(archive)), list("abcd"))
    shown = new.weir("subscriptions", "show", "export.s", "--output", "json").json_lines()[0]
    last = all_lines(archive)[-1]["cursor"]
    expect_equal(bare(shown["cursor"]), last.split("~")[0], "the bookmark")
    new.produce("/s/1", "e")
    new.weir("retention", "set", "/s/**", "--done-by", "export.s", "--yes")
    wait_until(lambda: data_of(new.events()) == ["e"], "the removal of archived events", LIMIT)
    whole = replay(new, archive)
    expect_equal((whole.lines, whole.stderr.count(MARK)), (list("abcde"), 1))
    expect_equal(replay(new, archive, *early).lines, ["d", "e"])


@test
def an_archive_stops_the_old_export_and_ignores_lost_events_of_other_names(folder: str) -> None:
    backup, archive = f"{folder}/backup", f"{folder}/archive/"
    old = ancestor(folder, backup)
    old.produce("/other", "lost")
    follower = old.weir_start("export", archive, *SALES, *FOLLOW)
    wait_archived(archive, 1)
    restore(folder, "new", backup).weir("export", archive, *SALES, *TAKE)
    old.produce("/s/1", "late")
    expect_equal(follower.wait(LIMIT), FAILED, "the old export's status")
    follower.stderr.wait_line("was taken over")
    expect_equal(data_of(events_of(archive)), ["a"])


@test
def an_archive_that_is_ahead_needs_consent_and_is_replayed_in_steps(folder: str) -> None:
    _, new, archive = ahead(folder)
    before = keys(archive)
    says(new.weir("export", archive, *SALES, *TAKE, status=FAILED), "--allow-duplicates")
    expect_equal(keys(archive), before)
    says(replay(new, archive, status=FAILED), "--on-restore continue")
    new.weir("export", archive, *SALES, *ACCEPT)
    third = fail_over(folder, new, "lost2")
    third.produce("/s/1", "d")
    third.weir("export", archive, *SALES, *ACCEPT)
    third.produce("/s/1", "e")
    expected = ["a", "b", "lost", "c", "lost2", "d", "e"]
    whole = replay(third, archive)
    expect_equal((whole.lines, whole.stderr.count(MARK)), (expected, 2))
    says(whole, "may come again")
    step = ("--cursor-file", f"{folder}/cursor", "--limit", "1")
    steps = [replay(third, archive, *step) for _ in range(len(expected) + 1)]
    expect_equal([line for result in steps for line in result.lines], expected)
    expect_equal(sum(result.stderr.count(MARK) for result in steps), 2, "the reports")

    own = ("--cursor-file", f"{folder}/own")
    third.weir("consume", "-n", "/s/**", "--limit", "1", *own)
    expect_equal(replay(third, archive, *own).lines, list("bcde"), "with a successor's cursor")


@test
def a_cursor_beyond_the_archive_and_the_backup_needs_the_option(folder: str) -> None:
    old, new, archive = ahead(folder)
    within, beyond = (("--cursor-file", f"{folder}/{name}") for name in ("within", "beyond"))
    replay(old, archive, *within, "--limit", "2")
    old.produce("/s/1", "unsaved")
    replay(old, archive, *beyond)
    new.weir("export", archive, *SALES, *ACCEPT)
    says(replay(new, archive, *beyond, status=FAILED), "events that are lost")
    expect_equal(replay(new, archive, *beyond, "--on-restore", "continue").lines, ["c"])
    expect_equal(replay(new, archive, *beyond).lines, [])
    for key in keys(archive)[:-1]:  # they expire, also the file of the takeover
        os.remove(archive + key)
    crossed = replay(new, archive, *within, "--on-gone", "continue")
    expect_equal(crossed.lines, ["c"])
    says(crossed, "was restored from")


@test
def a_running_replay_meets_a_new_owner(folder: str) -> None:
    with S3Server() as s3:
        backup, export, env = f"{folder}/backup", ("export", s3.url("a"), *SALES), s3.env()
        old = ancestor(folder, backup)
        old.weir(*export, env=env)
        new = restore(folder, "new", backup)
        new.produce("/s/1", "b")
        before = dict(s3.objects)
        new.weir(*export, *TAKE, env=env)
        after = dict(s3.objects)
        new.produce("/s/1", "c")
        for node, status, count in (old, FAILED, 1), (new, 0, 3):
            for key in after.keys() - before.keys():
                del s3.objects[key]
            s3.inject(lambda _: s3.objects.update(after), "GET", "json")
            read = ("consume", "--archive", s3.url("a"), "--output", "raw")
            cursor = ("--cursor-file", f"{node.folder}/cursor")
            first = node.weir(*read, *cursor, env=env, status=status)
            says(first, "over meanwhile" if status else MARK)
            expect_equal(first.lines, list("abc")[:count])
            expect_equal(new.weir(*read, *cursor, env=env).lines, list("abc")[count:])


@test
def a_search_that_meets_two_takeovers_does_not_blame_the_file(folder: str) -> None:
    _, new, archive = ahead(folder)
    known = keys(archive)
    new.weir("export", archive, *SALES, *ACCEPT)
    fail_over(folder, new, "third").weir("export", archive, *SALES, *ACCEPT)
    with S3Server() as s3:

        def upload(names: list[str]) -> None:
            s3.objects.update({f"a/{key}": Path(archive, key).read_bytes() for key in names})

        upload(known)
        s3.inject(lambda _: upload(keys(archive)), "GET", "json")
        read = ("consume", "--archive", s3.url("a"), "--archive-only", "--from", "@")
        says(run_weir(*read, env=s3.env(), status=FAILED), "over meanwhile")


def grow(first: Member) -> list[Member]:
    """Adds two members to the cluster."""
    members = [first, *(Member(f"{first.folder}-{i}").start_with(first) for i in (2, 3))]
    wait_for_one_cluster(*members)
    return members


def produce_at_each(members: list[Member], data: str) -> None:
    for member, text in zip(members, data, strict=True):
        member.produce("/s/1", text)
    wait_for_one_cluster(*members)


@test
def a_later_member_takes_over_from_three_nodes(folder: str) -> None:
    backup, archive = f"{folder}/backup", f"{folder}/archive/"
    cursor = ("--cursor-file", f"{folder}/cursor")
    old = grow(Member(f"{folder}/old").start_with())
    produce_at_each(old, "abc")
    old[1].weir("export", archive, *SALES)
    produce_at_each(old, "def")
    seen = replay(old[0], archive, *cursor, "--limit", "4").lines
    add_point(old[2], backup)
    for member in old:
        member.kill()
    founder = Member(f"{folder}/new")
    run_restore(backup, founder.data)
    new = grow(founder.start_with())
    produce_at_each(new, "ghi")
    new[1].weir("backup", backup, *TAKE)
    new[2].weir("export", archive, *SALES, *TAKE)
    seen += replay(new[1], archive, *cursor).lines
    for data in seen, data_of(events_of(archive)), data_of(restored_events(folder, backup)):
        expect_equal(sorted(data), list("abcdefghi"))


def edit(archive: str, key: str, pattern: str, replacement: str) -> None:
    with gzip.open(archive + key, "rt") as file:
        text, count = re.subn(pattern, replacement, file.read())
    expect(count > 0, f"{key} lacks {pattern}")
    with gzip.open(archive + key, "wt") as file:
        file.write(text)


@test
def a_reused_actor_and_a_notice_of_lost_events_end_at_the_takeover(folder: str) -> None:
    _, new, archive = ahead(folder)
    actor = int(new.events()[-1]["id"][-5:])
    far = f"{1 << 60}.{actor}"  # as if the old cluster had admitted that actor after the backup
    last = keys(archive)[-1]
    edit(archive, last, r'(?<="end","cursor":"@)', f"{far},")
    gone = f'{{"mark":"gone","pattern":"/s/2","at":"@{1 << 60}.1","detail":"gone"}}\n'
    edit(archive, last, r'(?=\{"mark":"next")', gone)
    new.weir("export", archive, *SALES, *ACCEPT)
    expect_equal(replay(new, archive, "-n", "/s/1").lines, ["a", "b", "lost", "c"])
    marks = [line.get("mark") for line in lines_of(archive, keys(archive)[-1])]
    expect("gone" not in marks, "the notice is repeated for ever", marks)


@test
def a_wrong_token_pattern_or_bookmark_takes_no_archive_over(folder: str) -> None:
    old, new, archive = ahead(folder)
    everything = f"{folder}/everything/"
    old.weir("export", everything)
    before = keys(archive), keys(everything)
    says(new.weir("export", archive, "-n", "/t", *ACCEPT, status=FAILED), "other namespaces")
    new.weir("export", f"{folder}/other/", "-n", "/t", "--bookmark", "export.t")
    says(new.weir("export", archive, *SALES[:3], "export.t", *ACCEPT, status=FAILED), "bookmark")
    wrong, right = (
        {"WEIR_TOKEN": new.weir("access", "add", name, "--consume", f"/{name}/**").lines[0]}
        for name in "ts"
    )
    new.weir("access", "on")
    new.weir("export", archive, *SALES[:2], *ACCEPT, env=wrong, status=FAILED)
    says(new.weir("export", everything, *ACCEPT, env=right, status=FAILED), "other rights")
    expect_equal((keys(archive), keys(everything)), before)
    new.weir("export", archive, *SALES, *ACCEPT, env=right)


@test
def an_archive_is_judged_again_when_another_export_was_faster(folder: str) -> None:
    with S3Server() as s3:
        backup, export, env = f"{folder}/backup", ("export", s3.url("a"), *SALES), s3.env()
        old = ancestor(folder, backup)
        old.weir(*export, env=env)
        new, rival = (restore(folder, name, backup) for name in ("new", "rival"))
        old.produce("/s/1", "lost")
        before_put(s3, "json", old, *export)
        says(new.weir(*export, *TAKE, env=env, status=FAILED), "--allow-duplicates")
        before_put(s3, "json", rival, *export, *ACCEPT)
        says(new.weir(*export, *ACCEPT, env=env, status=FAILED), "was taken over")
        rival.weir(*export, env=env)


@test
def an_import_stores_all_parts_once_with_their_parents(folder: str) -> None:
    _, new, archive = ahead(folder)
    new.weir("export", archive, *SALES, *ACCEPT)
    target = Server(mkdtemp(dir=folder))
    for _ in range(2):
        says(target.weir("import", archive), MARK)
        events = target.events()
        expect_equal(data_of(events), ["a", "b", "lost", "c"])
    expect_equal(events[3]["parent"], events[0]["id"], "the parent")
    says(new.weir("import", archive, status=FAILED), "from this cluster")
    expect_equal(data_of(new.events()), ["a", "b", "c"])
    says(run_weir("import", archive, "--data-dir", f"{folder}/d", status=FAILED), "several")


@test
def an_import_renumbers_the_numbers_that_were_issued_twice(folder: str) -> None:
    backup, archive, numbered = f"{folder}/backup", f"{folder}/archive/", ("--expect", "any")
    old = ancestor(folder, backup)
    old.produce("/s/2", "lost", options=numbered)
    old.weir("export", archive, *SALES)
    new = restore(folder, "new", backup)
    new.produce("/s/2", "b", options=numbered)
    new.weir("export", archive, *SALES, *ACCEPT)
    target = Server(mkdtemp(dir=folder))
    says(target.weir("import", archive, status=CONFLICT), "--renumber")
    target.weir("import", archive, "--renumber")
    expect_equal(data_of(target.events("-n", "/s/2")), ["lost", "b"])
    expect_equal(replay(new, archive, "-n", "/s/2").lines, ["lost", "b"])


@test
def a_replay_finds_a_takeover_that_the_last_file_does_not_repeat(folder: str) -> None:
    old, new, archive = ahead(folder)
    cursor = ("--cursor-file", f"{folder}/cursor")
    replay(old, archive, *cursor, "--limit", "1")
    new.weir("export", archive, *SALES, *ACCEPT)
    edit(archive, keys(archive)[-1], r'\{"mark":"takeover".*\n', "")
    expect_equal(replay(new, archive).lines, ["a", "b", "lost", "c"])
    expect_equal(replay(new, archive, *cursor).lines, ["b", "lost", "c"])
    expect_equal(replay(new, archive, "--from", "@").lines, ["a", "b", "c"])


if __name__ == "__main__":
    main()
