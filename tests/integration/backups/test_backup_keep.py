#!/usr/bin/env python3
"""The --keep that a location remembers, full buckets, and the warnings of `restore --until`."""

import os
import shutil

from harness.backups import add_point, follow, generations, points, run_restore, shift_times
from harness.s3_server import Action, Request, S3Server
from harness.terminal import answer_on_terminal
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

FAILED, CANNOT_CONNECT = 1, 3
LONG = 60
DAY_MS = 86400000


def numbers(path: str, env: dict[str, str] | None = None) -> list[int]:
    return [row["generation"] for row in generations(path, env)]


def keep_ms(path: str) -> int | None:
    return generations(path)[0]["keep_ms"]


def month_old_backup(folder: str, *options: str) -> tuple[Server, str]:
    """Its second generation has replaced the first 30 days ago."""
    node, path = Server(folder), os.path.join(folder, "backup")
    node.weir("backup", path, "--renew", "1000d", *options)
    node.weir("backup", path, "--renew", "now")
    for generation in "000001", "000002":
        shift_times(os.path.join(path, generation), -30)
    return node, path


@test
def only_an_option_shortens_the_time_that_a_location_remembers(folder: str) -> None:
    node, path = month_old_backup(folder, "--keep", "365d")
    node.weir("backup", path)
    expect_equal((numbers(path), keep_ms(path)), ([1, 2, 3], 365 * DAY_MS))
    result = node.weir("backup", path, "--keep", "20d")
    expect("--keep 20d instead of 365d" in result.stderr, "the change is not said", result)
    expect_equal((numbers(path), keep_ms(path)), ([2, 3], 20 * DAY_MS))


@test
def shortening_names_the_generations_that_go_and_asks_at_a_terminal(folder: str) -> None:
    node, path = month_old_backup(folder, "--keep", "365d")
    first = generations(path)[0]
    loss = f"generation 1, with the points from {first['first_point']} to {first['last_point']},"
    words = ("backup", path, "--keep", "20d", "-q")
    status, question = answer_on_terminal(node.client_env(), b"n\n", words)
    expect(status == FAILED and f"{loss} is deleted now" in question, "the question", question)
    expect_equal((numbers(path), keep_ms(path)), ([1, 2], 365 * DAY_MS))
    said = node.weir("backup", path, "--keep", "100d", "-q").stderr
    expect(f"{loss} is deleted at " in said, "a later deletion", said)
    said = node.weir(*words).stderr
    expect("from 100d to 20d" in said and f"{loss} is deleted now" in said, "the warning", said)
    expect_equal((numbers(path), node.weir(*words).stderr), ([2, 3], ""))


@test
def a_follower_says_that_another_run_has_shortened_its_time(folder: str) -> None:
    node, path = Server(folder), os.path.join(folder, "backup")
    follower = follow(node, path, "--keep", "365d")
    follower.stderr.wait_line("following: ", LONG)
    node.weir("backup", path, "--keep", "1s")

    def has_said() -> bool:
        node.produce("/a", "1")
        return any("has shortened --keep" in line for line in follower.stderr.lines())

    wait_until(has_said, "the warning", LONG)
    expect_equal(keep_ms(path), 365 * DAY_MS)


def notice_late_record(folder: str, meets_other_run: bool) -> None:
    """The record of the slow run is taken from another location."""
    node, path, other = Server(folder), os.path.join(folder, "backup"), os.path.join(folder, "b")
    for keep in ("365d", "1s"):
        node.weir("backup", other, "--keep", keep)
    record = max(filter(str.isdigit, os.listdir(os.path.join(other, "keep"))))
    follower = follow(node, path, "--keep", "365d")
    follower.stderr.wait_line("following: ", LONG)

    def count_lines(text: str) -> int:
        node.produce("/a", "1")
        return sum(text in line for line in follower.stderr.lines())

    if meets_other_run:
        node.weir("backup", path)
        wait_until(lambda: count_lines("another weir backup adds"), "it meets the other run", LONG)
    before = count_lines("weir: point ")
    wait_until(lambda: count_lines("weir: point ") >= before + 2, "it goes on", LONG)
    os.rename(os.path.join(other, "keep", record), os.path.join(path, "keep", record))
    wait_until(lambda: count_lines("has shortened --keep"), "the warning", LONG)
    expect_equal(keep_ms(path), 365 * DAY_MS)


@test
def a_follower_notices_a_time_that_is_recorded_long_after_its_point(folder: str) -> None:
    notice_late_record(folder, meets_other_run=True)


@test
def a_follower_notices_the_time_of_a_run_that_it_has_not_met(folder: str) -> None:
    """That run has added its point before the follower's start, or has added the same bytes."""
    notice_late_record(folder, meets_other_run=False)


@test
def a_new_location_keeps_a_week(folder: str) -> None:
    node, path = month_old_backup(folder)
    node.weir("backup", path)
    expect_equal((numbers(path), keep_ms(path)), ([2, 3], 7 * DAY_MS))


@test
def a_location_without_a_sound_record_loses_nothing(folder: str) -> None:
    node, path = month_old_backup(folder, "--keep", "365d")
    record = os.path.join(path, "keep", "0000000001")
    with open(record, "rb") as file:
        text = file.read()
    with open(record, "wb") as file:
        file.write(text.replace(b"ms 3", b"ms 0"))
    expect("is damaged" in node.weir("backup", path).stderr, "the damage is not said")
    shutil.rmtree(os.path.dirname(record))
    expect("once with --keep" in node.weir("backup", path).stderr, "the remedy is not said")
    expect_equal((numbers(path), keep_ms(path)), ([1, 2, 3], None))
    node.weir("backup", path, "--keep", "7d")
    expect_equal(numbers(path), [2, 3], "generations")


@test
def a_follower_takes_the_longer_of_its_own_time_and_a_later_one(folder: str) -> None:
    node, path = Server(folder), os.path.join(folder, "backup")

    def renew_beside(keep: str) -> None:
        node.weir("backup", path, "--renew", "now", "--keep", keep)
        newest = f"{numbers(path)[-1]:06}"
        for count in 1, 2:  # the follower looks for old generations after the first point

            def has_point(count: int = count) -> bool:
                node.produce("/a", "1")
                return sum(key.startswith(newest) for key, _ in points(follower)) >= count

            wait_until(has_point, "a point", LONG)

    follower = follow(node, path, "--keep", "0s")
    follower.stderr.wait_line("following: ", LONG)
    renew_beside("365d")
    expect_equal((numbers(path), keep_ms(path)), ([1, 2], 365 * DAY_MS))
    follower.kill()
    follower = follow(node, path, "--keep", "30d")
    follower.stderr.wait_line("following: ", LONG)
    renew_beside("0s")
    expect_equal(keep_ms(path), 30 * DAY_MS, "the time")


@test
def a_full_bucket_drops_overdue_generations_if_a_newer_one_verifies(folder: str) -> None:
    node = Server(folder)
    node.produce("/a", "1")
    quota = (403, b"<Error><Code>QuotaExceeded</Code></Error>")
    for refusal, status in (quota, FAILED), (507, CANNOT_CONNECT):
        with S3Server() as s3:
            url, env = s3.url("b"), s3.env(AWS_MAX_ATTEMPTS="1")

            def refuse_if_full(_: Request, s3: S3Server = s3, action: Action = refusal) -> Action:
                return action if s3.names("b/000001/") else None

            for options in (), ("--renew", "now"), ():
                add_point(node, url, *options, env=env)
            s3.inject(refuse_if_full, "PUT", "probe|.", times=None)
            node.weir("backup", url, env=env, status=status)
            name = "b/000002/0000000001"
            add = ("backup", url, "--keep", "0s")
            sound = s3.objects[name]
            s3.objects[name] = sound[:-1]
            expect("is damaged" in node.weir(*add, env=env, status=status).stderr, "not said")
            expect(s3.names("b/000001/"), "the only sound generation is deleted")
            s3.objects[name] = sound
            if refusal == quota:
                node.weir(*add, env=env)
            else:
                follow(node, url, *add[2:], env=env).stderr.wait_line("following: ", LONG)
            expect_equal(numbers(url, env), [2], "generations")


@test
def a_restore_warns_of_a_time_that_may_not_be_meant(folder: str) -> None:
    node, path = Server(folder), os.path.join(folder, "backup")
    add_point(node, path)
    env = {"TZ": "CET-1CEST,M3.5.0,M10.5.0/3"}
    for until, status, said in (
        ("2999-01-01", 0, "is in the future"),
        ("2020-10-25 02:30", 5, "2020-10-25T00:30:00.000Z or 2020-10-25T01:30:00.000Z"),
        ("2020-03-29 02:30", 5, "2020-03-29T00:30:00.000Z or 2020-03-29T01:30:00.000Z"),
        ("2020-10-25 02:30 UTC", 5, None),
        ("2020-10-25 03:00", 5, None),
        ("2020-03-29 01:59", 5, None),
    ):
        data = os.path.join(folder, until)
        result = run_restore(path, data, "--until", until, env=env, status=status)
        expect(said in result.stderr if said else "warning" not in result.stderr, until, result)


if __name__ == "__main__":
    main()
