#!/usr/bin/env python3
"""Buckets in a real MinIO and SeaweedFS, and the manual's queries in a real DuckDB."""

import json
import os
import re
import signal
import subprocess

from harness import backups
from bucket_tool import check_contract, check_rivals, expect_said, run
from harness.real_stores import Minio, Seaweed, conda_program
from harness.pages import read_page
from harness.weir_test import Server, expect, expect_equal, main, run_weir, slow_test, wait_until

LIMIT = 120  # seconds, for a machine that stalls
CLICKS = ("-n", "/clicks/**")


def start_node(folder, name):
    os.mkdir(os.path.join(folder, name))
    return Server(os.path.join(folder, name))


def data_of(events):
    return [event["data"] for event in events]


@slow_test
def minio_keeps_the_contract_and_its_refusals_are_understood(folder):
    minio = Minio(folder)
    check_contract(folder, minio.url("p q&é"), minio.env())
    check_rivals(folder, minio.url("rivals"), minio.env())
    for name, value, phrase in (
        ("AWS_ACCESS_KEY_ID", "hunter2", "check AWS_ACCESS_KEY_ID"),
        ("AWS_SECRET_ACCESS_KEY", "hunter2", "check AWS_SECRET_ACCESS_KEY"),
        ("AWS_SESSION_TOKEN", "hunter2", "check AWS_SESSION_TOKEN"),
        ("AWS_REGION", "us-west-2", "set AWS_REGION=eu-west-1"),
    ):
        for step in (("get", "a"), ("delete", "a"), ("list", "", "", "0")):
            expect_said(run(minio.url(), *step, env=minio.env(**{name: value}), status=1), phrase)
    for step in (("get", "a"), ("delete", "a"), ("list", "", "", "0")):
        expect_said(run("s3://other", *step, env=minio.env(), status=5), "does not exist")


@slow_test
def seaweedfs_keeps_the_contract_and_its_refusals_are_understood(folder: str) -> None:
    store = Seaweed(folder)
    check_contract(folder, store.url("p q&é"), store.env())
    check_rivals(folder, store.url("rivals"), store.env())
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        for step in (("get", "a"), ("delete", "a"), ("list", "", "", "0")):
            result = run(store.url(), *step, env=store.env(**{name: "hunter2"}), status=1)
            expect_said(result, f"check {name}")
    result = run("s3://other", "list", "", "", "0", env=store.env(), status=5)
    expect_said(result, "does not exist")


def check_crash(folder: str, store: Minio | Seaweed) -> None:
    node = start_node(folder, "node")
    env, backup, archive = store.env(), store.url("weir"), store.url("clicks")
    clicks = [json.dumps({"url": f"/page/{i}"}) for i in range(3000)]
    replay = ("consume", "--archive", archive, *CLICKS, "--output", "raw")

    def wait_saved(count):
        def is_archived():
            return run_weir(*replay, "--archive-only", env=env, status=None).lines == clicks[:count]

        def is_in_backup():
            return backups.verified(backup, env).get("events", 0) >= count + others

        wait_until(is_archived, f"{count} events in the archive", LIMIT)
        wait_until(is_in_backup, f"{count} events in the backup", LIMIT)

    node.produce_lines("/clicks/a", clicks[:1000])
    others = backups.add_point(node, backup, env=env)["new_events"] - 1000
    first, before = backups.generations(backup, env)[0]["last_point"], backups.events_of(node)
    export = ("export", archive, *CLICKS, "--follow", "--every", "50ms")
    followers = [backups.follow(node, backup, env=env), node.weir_start(*export, env=env)]
    node.produce_lines("/clicks/a", clicks[1000:2000])
    wait_saved(2000)

    store.process.kill()
    node.produce_lines("/clicks/b", clicks[2000:2500])
    for follower in followers:
        follower.stderr.wait_line("trying again", LIMIT)
    store.start()
    wait_saved(2500)
    for follower in followers:
        expect(follower.is_running(), "a follower has ended")
        follower.signal(signal.SIGTERM)
        follower.wait(LIMIT)

    def restored(*options):
        return backups.restored_events(folder, backup, *options, env=env)

    expect_equal(restored(), backups.events_of(node), "the last point")
    expect_equal(restored("--until", first), before, "the first point")
    for renewal in ("now", "7d"):
        backups.add_point(node, backup, "--renew", renewal, "--keep", "1ms", env=env)
    expect_equal([row["state"] for row in backups.generations(backup, env)], ["complete"])
    copy = start_node(folder, "copy")
    copy.weir("import", archive, env=env, seconds=LIMIT)
    expect_equal(data_of(copy.events(*CLICKS)), clicks[:2500], "the imported events")
    node.weir("rm", "--yes", "-n", "/clicks/a", seconds=LIMIT)
    node.produce_lines("/clicks/b", clicks[2500:])
    expect_equal(node.weir(*replay, env=env, seconds=LIMIT).lines, clicks, "the replay")


@slow_test
def followers_outlast_a_crash_of_minio_and_everything_comes_back(folder: str) -> None:
    check_crash(folder, Minio(folder))


@slow_test
def followers_outlast_a_crash_of_seaweedfs_and_everything_comes_back(folder: str) -> None:
    check_crash(folder, Seaweed(folder))


def query(folder, sql):
    """The rows of one statement, in a database that lasts for the test."""
    offline = "SET autoinstall_known_extensions = false; SET autoload_known_extensions = false;"
    command = [conda_program("duckdb"), "-init", os.devnull, "-bail", "-json", "test.duckdb"]
    result = subprocess.run(
        [*command, "-c", offline + sql],
        cwd=folder,
        env={"HOME": folder},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=LIMIT,
        check=False,
    )
    expect(result.returncode == 0, "DuckDB has failed", sql, result.stderr)
    return [tuple(row.values()) for row in json.loads(result.stdout or "[]")]


@slow_test
def duckdb_runs_the_queries_of_the_manual(folder):
    conda_program("duckdb")
    node, archive = start_node(folder, "node"), os.path.join(folder, "clicks/")
    ids = node.produce("/clicks/a", '{"url": "/a"}', '{"url": "/b"}', '{"url": "/a"}')
    node.weir("export", archive, *CLICKS)
    node.produce("/clicks/gone", "never archived")
    node.weir("rm", "--yes", "-n", "/clicks/gone", seconds=LIMIT)
    # Only the second file has these, and an engine that guesses the columns fails on them.
    attributes = {"content-type": "x/y", "type": "a", "Type": "b", "tag": ["c", "d"]}
    lines = [{"data": "no JSON", "attributes": attributes}, {"data_base64": "/wA="}]
    text = "".join(json.dumps({"namespace": "/clicks/b", **line}) + "\n" for line in lines)
    ids += node.weir("produce", "--json", "-", stdin=text).lines
    node.weir("export", archive, *CLICKS)

    (sql,) = re.findall(r"^```sql\n(.*?)^```$", read_page("archives.md"), re.M | re.S)
    _, urls, contents, notices, _ = (query(folder, text) for text in sql.split(";\n")[:-1])
    expect_equal(urls, [("/a", 2), (None, 2), ("/b", 1)], "URLs")
    expected = [(ids[3], "x/y", "no JSON"), (ids[4], None, "\\xFF\\x00")]
    expect_equal(sorted(contents)[3:], expected, "attributes and data")
    expect(len(notices) == 1 and "are gone" in notices[0][0], "not one notice", notices)
    stored = query(folder, "SELECT id FROM 'clicks.parquet' ORDER BY id")
    expect_equal(stored, [(id_,) for id_ in ids], "the events in Parquet")


if __name__ == "__main__":
    main()
