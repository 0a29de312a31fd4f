#!/usr/bin/env python3
"""Parking at once, pausing, rate limits and "any of"."""

import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.http_requests import ask
from harness.http_subscriptions import create, data_of, settle, show, take
from harness.resp_client import Resp
from harness.webhook_server import Webhook
from harness.weir_test import (
    Server,
    expect,
    expect_equal,
    main,
    test,
    wait_until,
)

ANY_AB = ("--attr-any", "type=A", "--attr-any", "type=B")
RAW = ("--output", "raw")


def patch(server: Server, name: str = "s", status: int = 200, **options: object) -> dict:
    return ask(server, "PATCH", f"/subscriptions/{name}", json.dumps(options), None, status).json()


def parked(server: Server, count: int, name: str = "s") -> list[tuple[str, str, str]]:
    """Waits for so many parked events, and returns their data, attempts and reasons."""
    namespace = f"/$weir/parked/{name}"
    wait_until(lambda: len(server.events("-n", namespace)) >= count, "the parked events")
    return [
        (each["data"], str(each["attributes"]["attempts"]), each["attributes"]["reason"])
        for each in server.events("-n", namespace)
    ]


def produce_types(server: Server) -> None:
    """The data of each event is its type and its region."""
    for data in "A1", "B1", "C1", "A2", "B3":
        attributes = ("--attr", f"type={data[0]}", "--attr", f"region={data[1]}")
        server.produce("/a", data, options=attributes)
    server.produce("/a", "bare")


def follower(server: Server) -> dict:
    return ask(server, "GET", "/followers").json()["followers"][0]


def hook_arguments(hook: Webhook, *options: str) -> tuple[str, ...]:
    return ("connect", "s", "--to", hook.url, "--secret-file", hook.secret_file, *options)


# --- Parking at once ------------------------------------------------------------------------------


@test
def a_parked_lease_needs_no_further_attempt_and_frees_its_key(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a", attempts=0, retry_delay="1h", group_key="namespace")
    server.produce("/a", "hopeless", "next")
    first = take(server)
    settle(server, "park", first, 400, delay="1s")
    settle(server, "park", first, reason="no such user")
    expect_equal(parked(server, 1), [("hopeless", "1", "no such user")])
    settle(server, "park", first, 409)
    second = take(server, "wait=10s")
    expect_equal(data_of(second), ["next"])
    settle(server, "ack", second)
    server.restart()
    expect_equal(take(server), [])
    server.weir("subscriptions", "retry", "s")
    settle(server, "park", take(server, "wait=10s"), reason="still not")
    expect_equal(parked(server, 1), [("hopeless", "1", "still not")])


@test
def jobs_that_were_given_up_are_parked_although_their_node_stops_first(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a", attempts=0)
    numbers = [str(number) for number in range(500)]  # a group writes 16 copies at a time
    server.produce_lines("/a", [*numbers, "failed"])
    jobs = take(server, "limit=501")
    settle(server, "nack", jobs[-1:], delay="0s")
    settle(server, "park", jobs[:-1])
    server.restart()
    expect_equal(data_of(take(server, "limit=501&wait=10s")), ["failed"])
    wait_until(lambda: show(server)["lag_events"] == 1, "the parking")
    expect_equal({each[0] for each in parked(server, 500)}, set(numbers))


@test
def exec_parks_at_the_chosen_statuses_and_retries_at_others(folder: str) -> None:
    server = Server(folder)
    server.produce("/a", "65", "0", "1", "66")
    options = ("--subscription=s", "-n**", "--attempts=3", "--retry-delay=0s", "--stop-when-empty")
    command = ("--", "sh", "-c", "read status; echo $status; echo bad input >&2; exit $status")
    result = server.weir("exec", *options, "--park-status", "65", "--park-status", "66", *command)
    expect_equal(sorted(result.lines), ["0", "1", "1", "1", "65", "66"])
    expect("parking it in /$weir/parked/s" in result.stderr, "exec is silent", result)
    expected = [
        (n, "3" if n == "1" else "1", f"exit status {n}: bad input") for n in ["1", "65", "66"]
    ]
    expect_equal(sorted(parked(server, 3)), expected)
    for wrong in ("0",), ("256",), ("1", "--reply", "--reply-errors"):
        server.weir("exec", *options, "--park-status", *wrong, *command, status=2)


@test
def a_program_behind_consume_can_park_an_event(folder: str) -> None:
    server = Server(folder)
    bad, good = server.produce("/a", "bad", "good")
    words = ("consume", "--subscription", "s", "-n**", "--ack", "manual", "--stop-when-empty")
    worker = server.weir_start(*words, *RAW, stdin=subprocess.PIPE)
    worker.stdout.wait_lines(2)
    worker.popen.stdin.write(f"park {bad} 5s too late\n{good}\n".encode())
    worker.popen.stdin.flush()
    expect_equal(worker.wait(), 0, "status")
    expect_equal(parked(server, 1), [("bad", "1", "5s too late")])


# --- Pausing --------------------------------------------------------------------------------------


@test
def a_pause_keeps_workers_and_leases_and_survives_a_reset_and_a_restart(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a", ack_wait="1h")
    server.produce("/a", "held", "failed")
    held, failed = take(server, "limit=2")
    worker = server.weir_start("consume", "--subscription", "s", *RAW)
    wait_until(lambda: show(server)["consumers"] == 2, "the worker")
    expect_equal(server.weir("subscriptions", "set", "s", "--pause").lines, ["paused s"])
    server.produce("/a", "later")
    settle(server, "ack", [held])
    settle(server, "nack", [failed], delay="0s")
    expect_equal(take(server, "wait=100ms"), [])
    expect_equal([show(server)[key] for key in ("paused", "consumers", "delivered")], [True, 1, 2])
    expect_equal([follower(server)[key] for key in ("state", "stalled")], ["paused", False])
    expect("s (paused)" in server.weir("subscriptions", "list").stdout, "the list is silent")
    expect("paused" in server.weir("subscriptions", "show", "s").stdout, "show is silent")
    expect(create(server, "s", 200, namespace="/a", ack_wait="1h")["paused"], "a PUT resumed it")
    server.weir("subscriptions", "reset", "s", "--from", "beginning")
    server.restart()
    wait_until(lambda: show(server)["consumers"] == 1, "the return of the worker")
    expect_equal((take(server), worker.stdout.lines()), ([], []))
    expect_equal(server.weir("subscriptions", "set", "s", "--resume").lines, ["resumed s"])
    worker.stdout.wait_lines(3)
    expect_equal(worker.stdout.lines(), ["held", "failed", "later"])
    expect_equal(follower(server)["state"], "ok")


@test
def resuming_answers_a_waiting_take_and_a_deletion_forgets_the_pause(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    patch(server, paused=True, rate="5/m")
    server.produce("/a", "job")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(take, server, "wait=15s")
        wait_until(lambda: show(server)["consumers"] == 1, "the waiting request")
        patch(server, paused=False)
        expect_equal(data_of(waiting.result()), ["job"])
    patch(server, paused=True)
    server.weir("subscriptions", "delete", "s", "--yes")
    again = create(server, "s", namespace="/a")
    expect_equal((again["paused"], again["rate"]), (False, None))


@test
def a_run_that_stops_when_empty_says_that_it_waits_for_the_end_of_a_pause(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    patch(server, paused=True)
    words = ("consume", "--subscription", "s", "--stop-when-empty", *RAW)
    expect_equal(server.weir(*words).stderr, "", "without jobs, it need not wait")
    server.produce("/a", "job")
    worker = server.weir_start(*words)
    wait_until(lambda: any("set s --resume" in each for each in worker.stderr.lines()), "the hint")
    patch(server, paused=False)
    worker.stdout.wait_lines(1)


@test
def wrong_pauses_and_rates_change_nothing(folder: str) -> None:
    server = Server(folder)
    create(server, "s")
    for rate in "", "5", "0/1s", "5/0s", "5/", "/s", "1000001/s", "1/25h", "1/1", "-1/s", "1/s/s":
        expect("EVENTS/PERIOD" in patch(server, status=400, rate=rate)["detail"], "remedy", rate)
        server.weir("subscriptions", "set", "s", "--rate", rate, status=2)
    for paused in "", None, "soon":
        patch(server, status=400, paused=paused)
    server.weir("subscriptions", "set", "s", "--pause", "--resume", status=2)
    server.weir("subscriptions", "create", "t", "--pause", status=2)
    create(server, "t", 400, paused=True)
    create(server, "link.a")
    patch(server, "link.a", 400, paused=True)
    expect_equal((show(server)["paused"], show(server)["rate"]), (False, None))
    for given, shown in ("5/m", "5/1m"), ("7/90s", "7/90s"), ("1/24h", "1/1d"), ("none", None):
        server.weir("subscriptions", "set", "s", "--rate", given)
        row = server.weir("subscriptions", "show", "s", "--output", "json").json_lines()[0]
        expect_equal(row["rate"], shown)


@test
def create_takes_a_rate(folder: str) -> None:
    server = Server(folder)
    server.weir("subscriptions", "create", "s", "--rate", "5/m", "--attempts", "3")
    expect_equal((show(server)["rate"], show(server)["paused"]), ("5/1m", False))


@test
def exec_says_that_its_subscription_is_paused(folder: str) -> None:
    server = Server(folder)
    create(server, "s")
    patch(server, paused=True)
    worker = server.weir_start("exec", "--subscription", "s", "--", "true")
    wait_until(lambda: any("is paused" in each for each in worker.stderr.lines()), "the pause")


@test
def a_comma_in_an_alternative_causes_a_warning(folder: str) -> None:
    server = Server(folder)
    for command in ("consume",), ("subscriptions", "create", "s"):
        said = server.weir(*command, "--attr-any", "type=A,B").stderr
        expect("repeat the option" in said, "no warning", said)


# --- Rate limits ----------------------------------------------------------------------------------


@test
def a_rate_counts_repeats_and_all_workers_and_outlasts_a_reset(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    patch(server, rate="1/1d")
    server.produce("/a", "1", "2", "3")
    first = take(server, "limit=3")
    expect_equal(data_of(first), ["1"])
    settle(server, "nack", first, delay="0s")
    expect_equal(take(server, "limit=3&wait=50ms"), [])
    server.weir("subscriptions", "reset", "s", "--from", "beginning")
    expect_equal(take(server, "limit=3"), [])
    patch(server, rate="none")
    expect_equal(data_of(take(server, "limit=3")), ["1", "2", "3"])


@test
def a_batch_gets_the_unused_second_of_a_rate(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    patch(server, rate="100/1s")
    server.produce_lines("/a", [str(number) for number in range(300)])
    expect_equal(len(take(server, "limit=300")), 100)


@test
def a_restart_or_a_new_coordinator_adds_nothing_to_a_period(folder: str) -> None:
    for size, ending in (1, "restart"), (3, "stop"), (3, "kill"):
        os.mkdir(place := os.path.join(folder, ending))
        with Cluster(place, size) as cluster:
            create(cluster[1], "s", namespace="/a")
            patch(cluster[1], rate="100/1s")
            cluster[1].produce_lines("/a", [str(number) for number in range(300)])
            cluster.wait_equal()
            began = time.monotonic()
            count = len(take(cluster[1], "limit=100&wait=10s"))
            getattr(cluster[show(cluster[1])["coordinator"]], ending)()
            while count <= 100:
                count += len(take(cluster.running()[0], "limit=100&wait=10s"))
            expect(time.monotonic() - began >= 1, f"{count} jobs came in a period", ending)


@test
def removed_events_do_not_use_up_the_rate(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    patch(server, paused=True, rate="1/1d")
    server.produce_lines("/a", [str(number) for number in range(3000)])
    expect_equal(take(server), [])
    server.weir("rm", "-n", "/a", "--yes")
    server.produce("/a", "live", "next")
    patch(server, paused=False)
    jobs = take(server, "wait=5s") or take(server, "wait=5s")  # the first may only be a notice
    expect_equal((data_of(jobs), take(server)), (["live"], []))


@test
def a_limited_subscription_delivers_all_events_in_order_and_never_too_fast(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    patch(server, rate="100/250ms")
    numbers = [str(number) for number in range(201)]
    server.produce_lines("/a", numbers)
    began = time.monotonic()
    result = server.weir("consume", "--subscription", "s", "--stop-when-empty", *RAW)
    expect(time.monotonic() - began >= 0.5, "201 events came within two periods")
    expect_equal(result.lines, numbers)


# --- Redis groups, webhooks and clusters ----------------------------------------------------------


@test
def a_redis_group_can_be_paused_and_limited(folder: str) -> None:
    server = Server(folder)
    with Resp(server.port) as redis:

        def read(start: str = ">") -> int:
            answer = redis.call("XREADGROUP", "GROUP", "group", "c", "STREAMS", "key", start)
            return len(answer[0][1]) if answer else 0

        redis.call("XGROUP", "CREATE", "key", "group", "$", "MKSTREAM")
        for number in range(4):
            redis.call("XADD", "key", "*", "n", str(number))
        patch(server, "group@key", 400, paused=True, attempts=1)
        patch(server, "group@key", rate="1/1d")
        expect_equal([read(), read()], [1, 0])
        patch(server, "group@key", paused=True, rate="none")
        expect_equal([read(), read("0")], [0, 1], "new and pending entries")
        patch(server, "group@key", paused=False)
        expect_equal(read(), 3)


@test
def a_webhook_parks_at_a_chosen_status_and_keeps_its_pause_with_new_patterns(folder: str) -> None:
    server = Server(folder)
    server.produce("/a", "bad", "good")
    with Webhook(lambda request: (422 if request.event["data"] == "bad" else 204, {})) as hook:
        server.weir(*hook_arguments(hook, "-n", "/a", "--park-status", "429"), status=2)
        server.weir(*hook_arguments(hook, "-n", "/a", "--park-status", "422", "--once"))
        expect_equal([each[:2] for each in parked(server, 1)], [("bad", "1")])
        patch(server, paused=True, rate="50/1s")
        server.produce("/a", "new")
        server.weir_start(*hook_arguments(hook, "-n", "/a", "-n", "/b", "--accept-changes"))

        def is_attached() -> bool:
            shown = ask(server, "GET", "/subscriptions/s", status=None).json()
            return shown.get("patterns") == ["/a", "/b"] and bool(shown["consumers"])

        wait_until(is_attached, "the new webhook")
        shown = show(server)
        expect_equal((shown["paused"], shown["rate"], shown["delivered"]), (True, "50/1s", 0))
        patch(server, paused=False)
        wait_until(lambda: len(hook.requests) == 3, "the new event")
        expect_equal([each.event["data"] for each in hook.requests], ["bad", "good", "new"])


@test
def an_interrupted_change_of_a_webhook_keeps_its_pause_and_its_rate(folder: str) -> None:
    server = Server(folder)
    draft = "process.s.replacement"

    def recover(hook: Webhook) -> tuple:
        server.weir(*hook_arguments(hook, "-n", "/a", "--once"))
        ask(server, "GET", f"/subscriptions/{draft}", status=404)
        return show(server)["paused"], show(server)["rate"]

    def leave_draft() -> None:
        create(server, draft, namespace="/a")
        patch(server, draft, paused=True, rate="5/1s")

    with Webhook(lambda request: (204, {})) as hook:
        leave_draft()
        expect_equal(recover(hook), (True, "5/1s"), "killed after the deletion")
        server.weir("subscriptions", "delete", "s", "--yes")
        leave_draft()
        create(server, "s", namespace="/a")
        expect_equal(recover(hook), (True, "5/1s"), "killed after the creation")
        leave_draft()
        patch(server, paused=False, rate="none")
        expect_equal(recover(hook), (False, None), "killed before the deletion, and resumed since")


@test
def a_pause_stops_the_repeats_of_a_webhook_during_an_outage(folder: str) -> None:
    server = Server(folder)
    server.produce("/a", "held")
    answers = [(503, {"Retry-After": "1"})]
    with Webhook(lambda request: answers[-1]) as hook:
        worker = server.weir_start(*hook_arguments(hook, "-n", "/a"))
        wait_until(lambda: hook.requests, "the first request")
        patch(server, paused=True)
        wait_until(lambda: any("is paused" in each for each in worker.stderr.lines()), "the pause")
        count = len(hook.requests)
        expect_equal(take(server, "wait=3s"), [])
        expect(len(hook.requests) <= count + 1, "more than the running request has come")
        answers.append((204, {}))
        patch(server, paused=False)
        wait_until(lambda: show(server)["lag_events"] == 0, "the delivery")
        expect_equal(parked(server, 0), [])


@test
def the_repeats_of_a_webhook_count_for_the_rate(folder: str) -> None:
    server = Server(folder)
    is_open = False
    with Webhook(lambda request: (204 if is_open else 429, {})) as hook:
        server.weir(*hook_arguments(hook, "-n", "/a/*", "--once"))
        patch(server, rate="10/1s")
        for number in range(30):
            server.produce(f"/a/{number}", "x")
        began = time.monotonic()
        server.weir_start(*hook_arguments(hook, "-n", "/a/*"))
        wait_until(lambda: len(hook.requests) > 30, "the requests")
        expect(hook.requests[30].time - began >= 2.9, "31 requests came within three periods")
        is_open = True
        patch(server, rate="none")
        wait_until(lambda: show(server)["lag_events"] == 0, "the deliveries without a limit")


@test
def a_pause_warns_of_a_member_that_has_not_heard_of_it(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        create(cluster[1], "s")
        cluster.wait_equal()

        def change(option: str) -> str:
            return cluster[1].weir("subscriptions", "set", "s", option).stderr

        wait_until(lambda: change("--pause") == "", "a pause without a warning")
        for interrupt in cluster[3].freeze, cluster[3].kill:
            interrupt()
            said = change("--pause")
            expect("members may not have heard" in said and "actor 3" in said, "no warning", said)
            expect_equal(change("--resume"), "")


@test
def the_features_work_through_every_node_and_at_the_next_coordinator(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        create(cluster[1], "s", namespace="/a", attr_any=["type=A", "type=B"])
        produce_types(cluster[2])
        cluster.wait_equal()
        for node in cluster.running():
            patch(node, paused=True)
            for other in cluster.running():
                wait_until(lambda other=other: show(other)["paused"], "the pause")
            expect_equal([take(other) for other in cluster.running()], [[], [], []])
            patch(node, paused=False)
            settle(node, "park", take(node, "wait=10s"), reason=f"at {node.number}")
        patch(cluster[1], paused=True)
        cluster.wait_equal()
        cluster[show(cluster[1])["coordinator"]].stop()
        for node in cluster.running():
            expect_equal(take(node), [])
            patch(node, paused=True, rate="1000/1s")
        patch(node, paused=False)
        node.weir("subscriptions", "retry", "s")
        for node in cluster.running():  # at least one of them forwards its worker
            words = ("--subscription", "s", "--park-status", "1", "--limit", "2")
            node.weir("exec", *words, "--", "false")
        expected = [(data, "1", "exit status 1") for data in ("A1", "A2", "B1", "B3")]
        expect_equal(sorted(parked(node, 4)), expected)


# --- Any of ---------------------------------------------------------------------------------------


@test
def any_of_selects_the_events_of_reads_and_archives(folder: str) -> None:
    server = Server(folder)
    produce_types(server)
    archive = os.path.join(folder, "archive")
    server.weir("export", archive + "/")
    cases = {
        "attr-any=type=A&attr-any=type=B": ["A1", "B1", "A2", "B3"],
        "attr-any=type=A&attr-any=type=C&attr=region=1": ["A1", "C1"],
        "attr-any=type=A&attr-any=region=2&attr-any=type=B&attr-any=region=3": ["A2", "B3"],
        "attr=type=A&attr-any=type=B": [],
    }
    for query, expected in cases.items():
        words = [f"--{each}" for each in query.split("&")]
        for source in (), ("--archive", archive):
            result = server.weir("consume", "-n", "/a", *words, *source, *RAW)
            expect_equal(result.lines, expected, query)
            expect("warning" not in result.stderr, "a needless warning", result)
        lines = ask(server, "GET", f"/events/a?{query}").body.splitlines()
        expect_equal([each["data"] for each in map(json.loads, lines) if "data" in each], expected)
    expect_equal(server.weir("consume", *ANY_AB, "--last", "2", *RAW).lines, ["A2", "B3"])
    many = [f"--attr-any=type={number}" for number in range(16)]
    server.weir("consume", *many)
    server.weir("consume", *many, "--attr", "a=b", status=2)
    ask(server, "GET", "/events/a?attr=a=b&" + "&".join(each[2:] for each in many), status=400)


@test
def tails_with_all_and_with_any_of_the_same_values_get_their_own_events(folder: str) -> None:
    server = Server(folder)
    both = ("--attr", "type=A", "--attr", "type=B")
    tails = [server.weir_start("consume", "--tail", *words, *RAW) for words in (ANY_AB, both)]
    wait_until(lambda: server.status()["subscriptions"] == 2, "the tails")
    produce_types(server)
    server.produce("/a", "AB", options=both)
    for tail, expected in zip(tails, (["A1", "B1", "A2", "B3", "AB"], ["AB"]), strict=True):
        tail.stdout.wait_line("AB")
        expect_equal(tail.stdout.lines(), expected)


@test
def two_values_of_one_key_cause_a_warning(folder: str) -> None:
    server = Server(folder)
    warning = "an event must have both type=A and type=B; for either, use "
    both = ("--attr", "type=A", "--attr", "type=B")
    worker = ("exec", "--subscription", "t", "--stop-when-empty")
    for words in (
        ("consume", *both),
        ("subscriptions", "create", "s", *both),
        (*worker, *both, "true"),
    ):
        expect_equal(server.weir(*words).stderr.count(warning + "--attr-any"), 1, words[0])
    query = "attr=type=A&attr=type=B"
    for method, path, status in ("GET", "/events", 200), ("PUT", "/subscriptions/u", 201):
        answer = ask(server, method, f"{path}?{query}", status=status)
        expect_equal(answer.headers["weir-warning"], warning + "attr-any")
    answer = ask(server, "GET", "/events?attr=type=A&attr=type=A&attr=region=1")
    expect("weir-warning" not in answer.headers, "a needless warning")


@test
def a_subscription_keeps_its_alternatives_and_refuses_other_ones(folder: str) -> None:
    server = Server(folder)
    produce_types(server)
    server.weir("subscriptions", "create", "s", "-n", "/a", *ANY_AB)
    server.weir("subscriptions", "reset", "s", "--from", "beginning")
    server.restart()
    shown = server.weir("subscriptions", "show", "s", "--output", "json").json_lines()[0]
    alternatives = [{"key": "type", "value": value} for value in "AB"]
    expect_equal((shown["attributes"], shown["any_attributes"]), ([], alternatives))
    expect_equal(shown["lag_events"], 4)
    expect("any of type=A type=B" in server.weir("subscriptions", "show", "s").stdout, "not shown")
    create(server, "s", 200, namespace="/a", attr_any=["type=A", "type=B"])
    create(server, "s", 200, namespace="/a", attr_any=["type=B", "type=A"])
    create(server, "s", 409, namespace="/a", attr_any=["type=A", "type=A"])
    create(server, "s", 409, namespace="/a", attr=["type=A", "type=B"])
    worker = ("consume", "--subscription", "s", "--stop-when-empty", *RAW)
    for narrower in ("--attr", "type=A"), ("--attr-any", "type=A", "--attr-any", "type=C"):
        expect_equal(server.weir(*worker, *narrower, status=1).lines, [])
    expect_equal(server.weir(*worker, *ANY_AB, "--attr-any", "type=C", status=1).lines, [])
    expect_equal(server.weir(*worker, *ANY_AB).lines, ["A1", "B1", "A2", "B3"])


main()
