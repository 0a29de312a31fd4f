#!/usr/bin/env python3
"""Moves of durable subscriptions that give up jobs: who may make them, and what is said of them."""

import os
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.resp_client import Resp
from harness.terminal import answer_on_terminal
from harness.weir_test import Result, Server, expect, expect_equal, main, test, wait_until

FAILED, USAGE = 1, 2
LOSS = "skips 5 unfinished jobs, and lets the policy of /jobs/** remove 3 of them for good"


def change(node: Server, *words: str, **options: Any) -> Result:
    result: Result = node.weir("subscriptions", *words, **options)
    return result


def jobs_left(node: Server) -> int:
    return len(node.events("-n", "/jobs/**"))


def add_token(node: Server, name: str, *rights: str) -> str:
    return str(node.weir("access", "add", name, *rights, "--expires", "1d").stdout.strip())


def set_policy(node: Server, name: str = "mail") -> None:
    node.weir("retention", "set", "/jobs/**", "--done-by", name, "--yes")


def start_queue(folder: str) -> tuple[Server, list[str]]:
    server = Server(folder)
    change(server, "create", "mail", "-n", "**")
    ids = server.produce("/jobs/a", "1", "2", "3")
    server.produce("/other", "4", "5")
    return server, ids


@test
def a_reset_asks_only_if_a_policy_would_remove_the_skipped_jobs(folder: str) -> None:
    server, ids = start_queue(folder)
    said = change(server, "reset", "mail", "--from", "end")
    expect_equal(said.stdout, "reset mail\n")
    expect("skips 5 unfinished jobs\n" in said.stderr, "the count", said)
    change(server, "reset", "mail", "--from", "beginning")
    set_policy(server)
    for start in ("--from", "beginning"), ("--from", ids[0]), ("--since", "1h"):
        expect_equal(change(server, "reset", "mail", *start).stderr, "", f"remarks of {start}")
    for start, removed in (("--from", ids[1]), 1), (("--from", "end"), 3):
        [count] = change(
            server, "reset", "mail", *start, "--dry-run", "--output", "json"
        ).json_lines()
        expect_equal((count["removed"], count["at_least"]), (removed, False))
    said = change(server, "reset", "mail", "--from", "end", status=USAGE)
    expect(LOSS in said.stderr and "--yes" in said.stderr, "the refusal", said)
    words = ("subscriptions", "reset", "mail", "--from", "end")
    status, question = answer_on_terminal(server.client_env(), b"n\n", words)
    expect(status == FAILED and LOSS in question, "the question", question)
    counted = post(server, "/subscriptions/mail/reset?from=end&dry-run", status=200).json()
    expect_equal((counted["events"], counted["removed"]), (5, 3))
    expect(LOSS in server.weir(*words, "--yes").stderr, "--yes hides the message")
    wait_until(lambda: jobs_left(server) == 0, "the policy to remove the jobs")
    server.produce("/other", "6")
    expect("skips 1 unfinished job\n" in server.weir(*words).stderr, "the policy leaves this job")
    ahead = change(server, "reset", "mail", "--from", "@900000.1", "--yes", status=FAILED)
    expect("another cluster" in ahead.stderr, "a start in the future", ahead)


@test
def a_reset_of_a_bookmark_says_that_it_replays_nothing(folder: str) -> None:
    server, _ = start_queue(folder)
    for name, owner, advice in (
        ("process.seen", "processor-0123abcd", "--rebuild"),
        ("export.jobs", "archive-0123abcd", "the archive goes on"),
        ("link.shop", "link-0123abcd", "weir link reset"),
    ):
        change(server, "create", name, "--from", "end", "--group-key", f"attribute:{owner}")
        for start in ("beginning",), ("@", "--yes"):
            said = change(server, "reset", name, "--from", *start).stderr
            expect("replays nothing" in said and advice in said, f"the remark on {name}", said)
        answer = post(server, f"/subscriptions/{name}/reset?from=beginning", status=200)
        expect(b"replays nothing" in answer.body, "the remark over HTTP", answer)


@test
def deleting_and_creating_again_says_what_goes(folder: str) -> None:
    server, _ = start_queue(folder)
    set_policy(server)
    expect_equal(ask(server, "DELETE", "/subscriptions/mail?dry-run").json()["events"], 5)
    words = ("subscriptions", "delete", "mail")
    _, question = answer_on_terminal(server.client_env(), b"n\n", words)
    for said in question, change(server, "delete", "mail", "--yes").stderr:
        expect("gives up 5 unfinished jobs; the policy of /jobs/** waits" in said, "no count", said)
    create = ("create", "mail", "-n", "/jobs/**", "--from", "end")
    expect("remove 3 of them" in change(server, *create, status=USAGE).stderr, "no count")
    said = server.weir("consume", "--subscription", *create[1:], status=None)
    expect(said.status != 0 and "remove 3 unfinished jobs" in said.stderr, "a consumer", said)
    expect_equal(change(server, "create", "other", "--from", "end").stderr, "")
    expect_equal(change(server, *create, "--attr", "a=b", "--dry-run").stdout[:3], "no ")
    made = ask(server, "PUT", "/subscriptions/mail?namespace=/jobs/**&from=end", status=201)
    expect_equal(made.json()["skipped"]["removed"], 3)
    server.process.stderr.wait_line('subscription-create subscription="mail" .* remove 3 of them')


@test
def resets_and_deletions_are_logged_with_their_token_but_bookmarks_are_not(folder: str) -> None:
    server, _ = start_queue(folder)
    export = ("export", f"{folder}/archive/", "-n", "/jobs/**", "--bookmark", "export.a")
    server.weir(*export)
    server.produce("/jobs/a", "6")
    server.weir(*export)
    token = add_token(server, "worker", "--consume", "**")
    header = {"Authorization": f"Bearer {token}"}
    reset = post(server, "/subscriptions/mail/reset?from=end", b"", header, 200).json()
    expect_equal(reset["skipped"]["events"], 6)
    change(server, "reset", "export.a", "--from", server.status()["cursor"])
    change(server, "delete", "mail", "--yes", env={"WEIR_TOKEN": token})
    with Resp(server.port) as redis:
        redis.call("XGROUP", "CREATE", "key", "group", "$", "MKSTREAM")
        redis.call("AUTH", token)
        redis.call("XGROUP", "DESTROY", "key", "group")
    server.process.stderr.wait_line('subscription-delete subscription="group@key" token="worker"')
    lines = [
        line
        for line in server.process.stderr.lines()
        if "subscription-reset" in line or "subscription-delete" in line
    ]
    wanted = (
        'reset subscription="mail" from="end" token="worker" address="127.0.0.1:',
        'reset subscription="export.a" from="cursor" token=none',
        'delete subscription="mail" token="worker"',
    )
    expect(len(lines) == 4 and all(map(str.__contains__, lines, wanted)), "the log", lines)
    expect("skips 6 unfinished jobs" in lines[0], "the count", lines)


@test
def a_token_for_urls_cannot_move_a_subscription_that_a_policy_names(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        first = cluster[1]
        token = add_token(first, "page", "--consume", "/jobs/**", "--url")
        header, env = {"Authorization": f"Bearer {token}"}, {"WEIR_TOKEN": token}
        change(first, "create", "mail", "-n", "/jobs/**", "--ack-wait", "10m")
        first.produce("/jobs/a", "1")
        taken = post(first, "/subscriptions/mail/next?wait=10s", b"", header, 200).json()
        lease = taken["events"][0]["lease"]
        set_policy(first, "mail,absent")
        cluster.wait_equal()
        for node in cluster.nodes.values():
            for target in "reset?from=end", "next", f"ack?lease={lease}", f"nack?lease={lease}":
                said = post(node, f"/subscriptions/mail/{target}", b"", header, 403).json()
                expect("without --url" in said["detail"], "the remedy", said)
            post(node, "/subscriptions/mail/discard", b"", header, 403)
            ask(node, "DELETE", "/subscriptions/mail", None, header, 403)
            ask(node, "PUT", "/subscriptions/absent?from=end", None, header, 403)
            shown = ask(node, "GET", "/subscriptions/mail", None, header).json()
            expect_equal(shown["lag_events"], 1)
            said = node.weir("consume", "--subscription", "mail", env=env, status=None)
            expect(said.status != 0 and "without --url" in said.stderr, "it has attached", said)
        first.weir("consume", "--subscription", "own", "-n/jobs/**", "-l", "1", env=env)
        post(first, "/subscriptions/own/reset?from=end", b"", header, 200)
        expect_equal(jobs_left(first), 1)


@test
def a_later_policy_stops_the_acknowledgements_of_a_token_for_urls(folder: str) -> None:
    server = Server(folder)
    env = {"WEIR_TOKEN": add_token(server, "page", "--consume", "/jobs/**", "--url")}
    consumer = server.weir_start("consume", "--subscription", "mail", "-n/jobs/**", env=env)
    consumer.stderr.wait_line("created")
    set_policy(server)
    server.produce("/jobs/a", "1")
    consumer.stderr.wait_line("without --url")
    expect_equal(ask(server, "GET", "/subscriptions/mail").json()["lag_events"], 1)


@test
def finished_jobs_cause_no_question_at_any_node(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        change(cluster[1], "create", "mail", "-n", "/jobs/**", "--checkpoint-after", "1m")
        set_policy(cluster[1])
        for node in cluster.nodes.values():
            node.produce("/jobs/a", "1")
            cluster.wait_equal()
            taken = post(node, "/subscriptions/mail/next?wait=10s", status=200).json()
            post(node, f"/subscriptions/mail/ack?lease={taken['events'][0]['lease']}", status=200)
            expect_equal(change(node, "reset", "mail", "--from", "end").stderr, "")
        [job] = cluster[1].produce("/jobs/a", "2")
        cluster.wait_equal()
        for start in ("--from", job), ("--since", "1h"):
            expect_equal(change(cluster[2], "reset", "mail", *start).stderr, "", str(start))


@test
def a_reset_beside_a_producer_loses_no_job_without_yes(folder: str) -> None:
    server, _ = start_queue(folder)
    set_policy(server)
    server.weir_start("consume", "--subscription", "mail", "--output", "raw")
    with Resp(server.port) as redis, ThreadPoolExecutor(1) as pool:
        words = ("reset", "mail", "--from", "end")
        resets = pool.submit(lambda: [change(server, *words, status=None) for _ in range(40)])
        for _ in range(20000):
            if resets.done():
                break
            redis.call("XADD", "/jobs/r", "*", "a", "b")
        said = [result for result in resets.result() if result.status == 0]
    expect(not any("for good" in result.stderr for result in said), "a loss", said)
    logged = [line for line in server.process.stderr.lines() if "outcome=failed" not in line]
    expect("for good" not in "".join(logged), "a loss in the log")


@test
def nobody_consumes_a_bookmark_that_a_policy_names(folder: str) -> None:
    server, _ = start_queue(folder)
    server.weir("export", f"{folder}/archive/", "-n", "/jobs/**", "--bookmark", "export.a")
    for name in "link.q", "export.worker":
        change(server, "create", name, "-n", "/jobs/**", "--from", "end", "--ack-wait", "10m")
    server.produce("/jobs/a", "6")
    taken = post(server, "/subscriptions/link.q/next?wait=10s", status=200).json()
    set_policy(server, "link.q,export.a,export.worker,link.absent")
    post(server, f"/subscriptions/link.q/ack?lease={taken['events'][0]['lease']}", status=400)
    for name in "link.q", "export.a", "link.absent":
        said = server.weir("consume", "--subscription", name, "--stop-when-empty", status=None)
        expect(said.status != 0 and "weir subscriptions show" in said.stderr, name, said)
        post(server, f"/subscriptions/{name}/next", status=400)
    for name in "link.q", "export.a":
        expect_equal(ask(server, "GET", f"/subscriptions/{name}").json()["lag_events"], 1, name)
    server.weir("consume", "--subscription", "export.worker", "-l", "1")


@test
def a_later_policy_stops_the_consumer_of_a_bookmark(folder: str) -> None:
    server = Server(folder)
    consumer = server.weir_start("consume", "--subscription", "link.q", "-n", "/jobs/**")
    consumer.stderr.wait_line("created")
    set_policy(server, "link.q")
    server.produce("/jobs/a", "1")
    consumer.stderr.wait_line("is the bookmark")
    expect_equal(ask(server, "GET", "/subscriptions/link.q").json()["lag_events"], 1)


@test
def a_policy_that_is_set_with_yes_says_what_it_removes(folder: str) -> None:
    server, _ = start_queue(folder)
    change(server, "create", "late", "-n", "/jobs/**", "--from", "end")
    for pattern, limit, count in ("/other", "--events=1", 1), ("/jobs/**", "--done-by=late", 3):
        said = server.weir("retention", "set", pattern, limit, "--yes", "-q", "--output", "json")
        expect(f"removes {count} event" in said.stderr, "the message", said)
        [row] = said.json_lines()
        expect_equal((row["events"], row["dry_run"]), (count, False))
    expect_equal(server.weir("retention", "set", "/none", "--last", "1", "--yes").stderr, "")


@test
def a_deletion_reports_only_the_jobs_that_it_gives_up(folder: str) -> None:
    server, _ = start_queue(folder)
    log = server.process.stderr
    answer = ask(server, "DELETE", "/subscriptions/mail", status=204)
    expect_equal(answer.headers["weir-skipped"], "5")
    with Resp(server.port) as redis:
        redis.call("XGROUP", "CREATE", "key", "group", "$", "MKSTREAM")
        redis.call("XADD", "key", "*", "a", "b")
        server.weir("retention", "set", "key", "--done-by", "group@key", "--yes")
        redis.call("XGROUP", "DESTROY", "key", "group")
    log.wait_line('delete subscription="group@key" .*gives up 1 unfinished job"$')
    os.mkdir(f"{folder}/hub")
    hub = Server(f"{folder}/hub")
    link = ("s", "--remote", f"127.0.0.1:{hub.port}", "--send", "/jobs/**")
    running = server.weir_start("link", "run", *link)
    wait_until(lambda: "link.s" in change(server, "list").stdout, "the bookmark")
    running.kill()
    set_policy(server, "link.s")
    server.weir("link", "reset", *link, "--send", "/new/**")
    log.wait_line('subscription="link.s" .*"a link does this when it replaces its bookmark"$')


if __name__ == "__main__":
    main()
