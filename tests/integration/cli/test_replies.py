#!/usr/bin/env python3
"""Requests and replies: exec --reply, weir request, consume --parent, and standby consumers."""

import json
import os
import signal

from harness.cluster import Cluster, secret_env
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

UPPER = ("--", "tr", "a-z", "A-Z")
LONG = ("--timeout", "20s")


def worker(server, *arguments, name="s", env=None):
    return server.weir_start("exec", "--subscription", name, *arguments, env=env)


def work_off(server, *arguments, name="s", **options):
    return server.weir("exec", "--subscription", name, "--stop-when-empty", *arguments, **options)


def expect_in(text, *words):
    for word in words:
        expect(word in text, f"{word!r} is missing", text)


def with_token(server, name, *rights):
    return {"WEIR_TOKEN": server.weir("access", "add", name, *rights).stdout.strip()}


@test
def a_request_gets_the_output_of_the_command(folder):
    server = Server(folder)
    running = worker(server, "-n", "/upper", "--reply", "-j", "4", *UPPER)
    asking = [server.weir_start("request", "-n", "/upper", "-d", f"a{i}", *LONG) for i in range(8)]
    for i, process in enumerate(asking):
        expect_equal((process.wait(30), process.stdout.text()), (0, f"A{i}"))
    large = b"a\0\xff" * 300_000  # more than a pipe holds
    arguments = ("request", "-n", "/upper", *LONG)
    answer = server.weir(*arguments, "--file", "-", stdin=large, binary=True).stdout
    expect(answer == large.upper(), "the reply differs", len(answer))
    expect_equal(server.weir(*arguments).stdout, "", "empty reply")
    expect_equal(running.stdout.text(), "", "output of exec")


@test
def a_reply_has_a_parent_a_correlation_and_a_type(folder):
    server = Server(folder)
    first = server.produce("/in/1", "a")[0]
    second = server.produce("/in/2", "b", options=("--attr", "correlation=order-7"))[0]
    work_off(server, "-n", "/in/*", "--reply", "--reply-type", "text/html", *UPPER)
    for parent, name, correlation in ((first, "/in/1", first), (second, "/in/2", "order-7")):
        (reply,) = server.events("--parent", parent)
        expect_equal((reply["namespace"], reply["parent"]), (name + "/reply", parent))
        attributes = {"correlation": correlation, "content-type": "text/html"}
        expect_equal(reply["attributes"], attributes)
    worker(server, "-n", "/other", "--reply=/out", *UPPER, name="t")
    asked = ("request", "-n", "/other", "-d", "c", "--reply", "/out", "-P", first, *LONG)
    reply = json.loads(server.weir(*asked, "--attr", "correlation=x", "--output", "json").stdout)
    expect_equal((reply["data"], reply["attributes"]), ("C", {"correlation": "x"}))
    expect_equal(server.events("-n", "/other", "-P", first)[0]["id"], reply["parent"])


@test
def a_reply_has_the_id_that_the_producer_got_through_timers_and_retries(folder):
    server = Server(folder)
    server.weir("subscriptions", "create", "s", "-n", "/in", "--attempts", "1")
    delayed, named = ("--delay", "1ms"), ("--attr", "correlation=order-7")
    timers = [("--attr", f"timer={own}") for own in ("egg", "1.1", "1" * 26, "x" * 25)]
    cases = ((), delayed, named, (*delayed, *named), *timers)
    count = len(cases)
    work = ("exec", "--subscription", "s", "-l", str(count))
    for retries in range(3):
        wanted = {}
        for index, options in enumerate(cases):
            [kept] = server.produce("/in", f"{retries}.{index}", options=options)
            wanted[f"{retries}.{index}"] = "order-7" if named[1] in options else kept
        for _ in range(retries):
            server.weir(*work, "--", "false")
            wait_until(lambda: len(server.events("-n", "/$weir/parked/s")) == count, "parked jobs")
            server.weir("subscriptions", "retry", "s")
        script = ("--", "sh", "-c", 'echo "$(cat) $WEIR_ID"')
        server.weir(*work, "--reply", *script)
        for reply in server.events("-n", "/in/reply")[-count:]:
            job, delivered_as = reply["data"].split()
            found = (reply["attributes"]["correlation"], reply["parent"])
            expect_equal(found, (wanted.pop(job), delivered_as), f"the reply to job {job}")


@test
def a_failure_is_retried_or_with_reply_errors_answered(folder):
    server = Server(folder)
    server.produce("/in", "a")
    script = ("--", "sh", "-c", 'echo try $WEIR_ATTEMPT; echo no stock >&2; [ $WEIR_ATTEMPT = 2 ]')
    work_off(server, "-n", "/in", "--reply", "--retry-delay", "0s", *script)
    expect_equal([reply["data"] for reply in server.events("-n", "/in/reply")], ["try 2\n"])
    running = worker(server, "--reply", "--reply-errors", "-l", "1", *script)
    result = server.weir("request", "-n", "/in", *LONG, status=1)
    expect_equal((result.stdout, running.wait()), ("", 0))
    expect_in(result.stderr, "failed: exit status 1: no stock")
    work_off(server, "--reply", *script)  # the error reply has finished the event
    _, reply = server.events("-n", "/in/reply")
    expect_equal([reply["data"], reply["attributes"]["error"]], ["exit status 1: no stock"] * 2)


@test
def output_that_is_too_long_or_too_late_is_a_failure(folder):
    server = Server(folder)
    server.produce("/in", "a")
    work_off(server, "-n", "/in", "--reply=/long", "--reply-errors", "--", "sh", "-c", "yes; true")
    expect_in(server.events("-n", "/long")[0]["attributes"]["error"], "more than 1048576 bytes")
    script = ("--", "sh", "-c", "trap 'exit 0' TERM; echo half; sleep 60 & wait")
    late = ("--reply=/late", "--reply-errors", "--timeout", "200ms")
    work_off(server, "-n", "/in", *late, *script, name="t")
    expect_in(server.events("-n", "/late")[0]["attributes"]["error"], "took longer")


@test
def a_stopped_command_leaves_its_event_without_a_reply(folder):
    server = Server(folder)
    server.produce("/in", "a")
    script = ("--", "sh", "-c", "echo begun >&2; exec sleep 60")
    running = worker(server, "-n", "/in", "--reply", "--reply-errors", *script)
    running.stderr.wait_line("begun")
    running.signal(signal.SIGTERM)
    expect_equal(running.wait(), 143)
    work_off(server, "--reply", *UPPER)
    expect_equal([reply["data"] for reply in server.events("-n", "/in/reply")], ["A"])


@test
def a_reply_waits_for_its_node_until_a_second_signal(folder):
    server = Server(folder)

    def finish_without_node(name):
        gate = os.path.join(folder, name)
        os.mkfifo(gate)
        script = ("--", "sh", "-c", 'echo begun >&2; cat "$0"; echo ended >&2', gate)
        running = worker(server, "-n", f"/{name}", "--reply", *script, name=name)
        request = server.produce(f"/{name}", "a")[0]
        running.stderr.wait_line("begun", 30)
        server.stop()
        with open(gate, "w", encoding="ascii") as file:
            file.write("late")
        running.stderr.wait_line("ended")
        return running, request

    _, request = finish_without_node("s")
    server.start()
    replies = wait_until(lambda: server.events("-P", request), "the reply", 30)
    expect_equal(replies[0]["data"], "late")
    running, _ = finish_without_node("t")
    running.signal(signal.SIGTERM)
    running.stderr.wait_line("another signal")
    running.signal(signal.SIGTERM)
    expect_equal(running.wait(30), 143)


@test
def a_reply_namespace_without_an_equals_sign_is_not_run_as_the_command(folder):
    server = Server(folder)
    for between in ((), ("-j", "2")):
        result = work_off(server, "-n", "/in", "--reply", "/out", *between, *UPPER, status=2)
        expect_in(result.stderr, "write --reply=/out")
    work_off(server, "-n", "/in", "--reply", "/bin/cat", "-u")


@test
def exec_refuses_to_receive_its_own_replies(folder):
    server = Server(folder)
    for arguments in (
        ("--reply",),
        ("--reply", "-n", "/in/**"),
        ("--reply", "-n", "/in", "-n", "/in/*"),
        ("--reply", "-n", "/**/reply"),
        ("--reply=/in/out", "-n", "/in/*"),
        ("--reply", "-n", "/in/[0-9]/**"),
        ("--reply", "--attr", "correlation=7"),
        ("--reply", "--attr-any", "content-type=a/a", "--attr-any", "content-type=a/b")
        + ("--reply-type", "a/b"),
        ("--reply", "--reply-errors", "--attr", "content-type=text/plain; charset=utf-8"),
    ):
        expect_in(work_off(server, *arguments, *UPPER, status=2).stderr, "its own replies")
    expect_equal(server.weir("subscriptions", "list", "--output", "json").lines, [], "created")
    server.weir("subscriptions", "create", "s", "-n", "/in/**")
    work_off(server, "--reply", "-n", "/in", *UPPER, status=2)  # the stored patterns count
    work_off(server, "--reply=/out", *UPPER)
    work_off(server, "--reply", "-n", "/in/**", "--attr", "kind=job", *UPPER, name="t")
    server.produce("/in/7", "a")  # no sample at the start finds this one
    patterns = ("-n", "/in/*", "-n", "/in/7/*")
    result = work_off(server, "--reply", *patterns, *UPPER, name="u", status=1)
    expect_in(result.stderr, "its own replies", "/in/7/reply")
    expect_equal(server.events("-n", "/in/7/reply"), [])


@test
def exec_judges_a_reply_by_its_real_attributes(folder):
    server = Server(folder)
    server.produce("/in", "a", options=("--attr", "content-type=job"))
    work_off(server, "--reply", "--reply-type", "a/b", "--attr", "content-type=job", *UPPER)
    expect_equal([event["data"] for event in server.events("-n", "/in/reply")], ["A"])
    failed = ("--attr", "error=exit status 1")  # only the end of the command shows this loop
    server.produce("/failed", "b", options=failed)
    options = ("--reply", "--reply-errors", *failed, "--attempts", "1", "-l", "1")
    result = server.weir("exec", "--subscription", "t", *options, "--", "false")
    expect_in(result.stderr, "its own replies", "/failed/reply")
    expect_equal(server.events("-n", "/failed/reply"), [])


@test
def a_request_without_a_reply_names_the_stored_event(folder):
    server = Server(folder)
    other = server.produce("/in", "earlier")[0]
    server.produce("/in/reply", "not mine", options=("-P", other))
    result = server.weir("request", "-n", "/in", "-d", "a", "--timeout", "1s", status=7)
    expect_in(result.stderr, f"--parent {server.events('-n', '/in')[1]['id']}", "parked")
    for arguments in (
        ("request",),
        ("request", "-n", "/in", "-d", "a", "-d", "b"),
        ("request", "-n", "/" + "a" * 1020),
        ("consume", "--parent", "x"),
        ("consume", "--parent", "1.1", "--subscription", "s"),
        ("consume", "--standby"),
        ("exec", "--subscription", "s", "--reply-errors", *UPPER),
        ("exec", "--subscription", "s", "--reply", "/out", *UPPER),
        ("exec", "--subscription", "s", "-n", "/in", "--reply", "--reply-type", "json", *UPPER),
    ):
        server.weir(*arguments, status=2)


@test
def missing_rights_store_no_request_and_lose_no_event(folder):
    server = Server(folder, env=secret_env(folder))
    server.produce("/in", "a")
    server.weir("subscriptions", "create", "s", "-n", "/in", "--attempts", "1")
    narrow = with_token(server, "narrow", "--produce", "/in", "--consume", "/in")
    wide = with_token(server, "wide", "--produce", "/in/reply", "--consume", "/in")
    server.weir("access", "on")
    expect_in(server.weir("request", "-n", "/in", env=narrow, status=1).stderr, "sent, because")
    expect_equal(len(server.weir("consume", "--output", "json", env=narrow).lines), 1, "requests")
    result = work_off(server, "--reply", *UPPER, env=narrow, status=1)
    expect_in(result.stderr, "cannot store the reply", "no right")
    result = work_off(server, "--reply", "--", "sh", "-c", "echo ran >&2", env=wide)
    expect_in(result.stderr, "ran")


@test
def a_request_is_answered_on_another_node(folder):
    with Cluster(folder, 2) as cluster:
        worker(cluster[2], "-n", "/upper", "--reply", *UPPER)
        for text in ("a", "b", "c"):
            answer = cluster[1].weir("request", "-n", "/upper", "-d", text, *LONG)
            expect_equal(answer.stdout, text.upper())


@test
def a_standby_takes_over_when_there_is_room(folder):
    server = Server(folder)
    consume = ("consume", "--subscription", "s", "--output", "raw")
    first = server.weir_start(*consume, "-n", "/in", "--concurrency", "1")
    first.stderr.wait_line("created")
    expect_in(server.weir(*consume, status=1).stderr, "maximum number")
    second = worker(server, "--standby", "--", "sh", "-c", "cat; echo")
    second.stderr.wait_line("standing by")
    server.produce("/in", "a")
    first.stdout.wait_line("a")
    first.signal(signal.SIGTERM)
    second.stderr.wait_line("taking over")
    third, fourth = (server.weir_start(*consume, "--standby") for _ in range(2))
    for process in (third, fourth):
        process.stderr.wait_line("standing by")
    server.produce("/in", "b")
    expect_equal(second.stdout.wait_lines(1), ["b"])
    fourth.signal(signal.SIGTERM)
    expect_equal(fourth.wait(), 143, "a standby that is stopped")
    second.kill()
    server.produce("/in", "c")
    third.stdout.wait_line("c")
    expect_equal(third.stderr.text().count("standing by"), 1)
    last = worker(server, "--standby", "--", "true")
    last.stderr.wait_line("standing by")
    server.weir("subscriptions", "delete", "s", "--yes")
    expect_equal(last.wait(), 5, "a standby whose subscription is deleted")


if __name__ == "__main__":
    main()
