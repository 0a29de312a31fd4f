#!/usr/bin/env python3
"""Changing a subscription in place, and its retry delay."""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor, as_completed

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.http_subscriptions import create, data_of, settle, show, take
from harness.resp_client import Resp
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, wait_until

HOUR_MS = 3600000
KEYS = ("attempts", "ack_wait_ms", "concurrency", "retry_delay_ms", "retry_delay_max_ms")


def patch(server: Server, name: str = "s", status: int = 200, **options: object) -> dict:
    return ask(server, "PATCH", f"/subscriptions/{name}", json.dumps(options), None, status).json()


def options_of(shown: dict) -> list[int]:
    return [shown[key] for key in KEYS]


def listed(server: Server) -> list[int]:
    """Returns the node's own view of its only subscription."""
    return options_of(ask(server, "GET", "/subscriptions").json())


@test
def position_leases_and_attempts_survive_a_change(folder: str) -> None:
    server = Server(folder)
    made = create(server, "s", namespace="/a", ack_wait="1h")
    server.produce("/a", "done", "failed", "held")
    done, failed, held = take(server, "limit=3")
    settle(server, "ack", [done])
    settle(server, "nack", [failed], delay="0s")
    expect_equal(patch(server, attempts=2, concurrency=1)["generation"], made["generation"])
    post(server, "/subscriptions/s/next", status=503)
    patch(server, concurrency=2)
    again = take(server, "limit=3")
    expect_equal([(each["data"], each["attempt"]) for each in again], [("failed", 2)])
    patch(server, ack_wait="1ms")
    settle(server, "extend", [held])
    settle(server, "nack", again)
    wait_until(lambda: show(server)["parked"] == 1, "the parked job")
    expect_equal(show(server)["in_flight"], 1)


@test
def a_lease_keeps_its_longer_ack_wait_at_the_next_coordinator(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a", ack_wait="1h")
    server.produce("/a", "held")
    held = take(server)
    patch(server, ack_wait="1ms")
    server.restart()
    settle(server, "extend", held)
    expect_equal(take(server, "wait=200ms"), [])
    expect_equal(show(server)["in_flight"], 1)


@test
def lower_limits_apply_to_workers_that_already_wait(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a", ack_wait="2h")
    with ThreadPoolExecutor(3) as pool:
        target = "/subscriptions/s/next?wait=30s"
        polls = [pool.submit(post, server, target, status=200) for _ in range(3)]
        wait_until(lambda: show(server)["consumers"] == 3, "the waiting workers")
        patch(server, concurrency=1, ack_wait="1h")
        server.produce("/a", "1", "2", "3")
        for poll in as_completed(polls):
            answer = poll.result().json()
            expect_equal(show(server)["in_flight"], 1)
            expect(answer["ack_wait_ms"] <= HOUR_MS, "the earlier ack wait", answer)
            settle(server, "ack", answer["events"])


@test
def the_retry_delay_applies_unless_a_failure_has_its_own(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        create(cluster[1], "s", namespace="/a", ack_wait="1h", retry_delay="1h")
        for node in cluster.running():  # one of them forwards to the coordinator
            node.produce("/a", "job")
            cluster.wait_equal()
            answer = post(node, "/subscriptions/s/next?wait=20s", status=200).json()
            expect_equal(answer["retry_delay_ms"], HOUR_MS)
            settle(node, "nack", answer["events"], delay="0s")
            settle(node, "return", take(node, "wait=20s"))
            settle(node, "nack", take(node, "wait=20s"))
            expect_equal(take(node), [])
            for attempts in range(20, 30):
                expect_equal(patch(node, attempts=attempts)["attempts"], attempts)


def delays_of(server: Server, name: str = "s") -> list[int]:
    """Returns the retry delay and its maximum, on which HTTP and the command must agree."""
    printed = server.weir("subscriptions", "show", name, "-o", "json").json_lines()[0]
    expect_equal(options_of(printed), options_of(show(server, name)))
    return options_of(printed)[3:]


@test
def a_failed_job_waits_a_second_by_default_also_across_a_restart(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    expect_equal(delays_of(server), [1000, 300000])
    expect("1.000 s, doubling" in server.weir("subscriptions", "show", "s").stdout, "no delay")
    server.produce("/a", "job")
    answer = post(server, "/subscriptions/s/next", status=200).json()
    expect("retry_delay_ms" not in answer, "packages of 1.3.0 would drop their own delays", answer)
    began = time.monotonic()
    settle(server, "nack", answer["events"])
    server.restart()
    expect_equal([job["attempt"] for job in take(server, "wait=20s")], [2])
    expect(time.monotonic() - began > 0.95, "the job came too early")


@test
def a_retry_delay_of_zero_lasts_until_another_one_is_set(folder: str) -> None:
    server = Server(folder)
    server.weir("subscriptions", "create", "s", "-n", "/a", "--retry-delay", "0s")
    server.produce("/a", "job")
    patch(server, retry_delay_max="1h")
    server.weir("subscriptions", "reset", "s", "--from", "beginning")
    server.restart()
    expect_equal(delays_of(server), [0, HOUR_MS])
    expect("  retry delay  none" in server.weir("subscriptions", "show", "s").lines, "a delay")
    settle(server, "nack", take(server))
    patch(server, retry_delay="30m")
    expect_equal(delays_of(server), [HOUR_MS // 2, HOUR_MS])
    settle(server, "nack", take(server))
    expect_equal(take(server), [])
    server.weir("subscriptions", "set", "s", "--retry-delay", "0s")
    expect_equal([job["attempt"] for job in take(server, "wait=10s")], [3])
    server.weir("exec", "--subscription", "t", "-n", "/b", "--stop-when-empty", "--", "false")
    patch(server, "t", retry_delay="0s")
    server.produce("/b", "job")
    server.weir("exec", "--subscription", "t", "--stop-when-empty", "--", "false")
    expect_equal(data_of(server.events("-n", "/$weir/parked/t")), ["job"])


@test
def a_redis_group_has_no_retry_delay(folder: str) -> None:
    server = Server(folder)
    with Resp(server.port) as redis:
        redis.call("XGROUP", "CREATE", "key", "group", "$", "MKSTREAM")
        redis.call("XADD", "key", "*", "job", "a")
    expect_equal(delays_of(server, "group@key"), [0, 300000])
    path = "/subscriptions/group@key"
    for attempt in 1, 2:
        [job] = post(server, f"{path}/next", status=200).json()["events"]
        expect_equal(job["attempt"], attempt)
        post(server, f"{path}/nack?lease={job['lease']}", status=200)


@test
def a_repeated_creation_adds_only_missing_retry_delays(folder: str) -> None:
    server = Server(folder)
    minute = {"retry_delay": "1m"}
    cases: list[tuple[dict[str, str], dict[str, str], list[int]]] = [
        ({}, minute, [60000, 300000]),
        ({}, {**minute, "retry_delay_max": "1h"}, [60000, HOUR_MS]),
        ({}, {"retry_delay_max": "1h"}, [1000, HOUR_MS]),
        ({}, {"retry_delay": "0s"}, [0, 300000]),
        ({"retry_delay_max": "1h"}, minute, [60000, 300000]),
        ({"retry_delay": "0s"}, minute, [60000, 300000]),
        ({"retry_delay": "0s"}, {}, [0, 300000]),
        (minute, {"retry_delay": "0s"}, [60000, 300000]),
    ]
    for number, (first, later, delays) in enumerate(cases):
        create(server, f"s{number}", **first)
        for _ in range(2):
            expect_equal(options_of(create(server, f"s{number}", 200, **later))[3:], delays)
    create(server, "s")
    create(server, "s", 409, attempts=5, retry_delay="1m")
    expect_equal(delays_of(server), [1000, 300000])
    patch(server, retry_delay="0s")
    expect_equal(create(server, "s", 200, retry_delay="1m")["retry_delay_ms"], 0)


@slow_test
def the_later_of_two_changes_at_connected_nodes_wins(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        create(cluster[1], "s")
        cluster.wait_equal()
        for attempts in range(1, 101):
            node = cluster[1 + attempts % 2]
            expect_equal(patch(node, attempts=attempts)["attempts"], attempts)
        began = time.monotonic()
        cluster[2].freeze()
        cluster[1].weir("subscriptions", "set", "s", "--attempts", "1")
        cluster[2].thaw()
        expect(time.monotonic() - began > 1, "the answer did not wait for the linked member")


@test
def a_lower_retry_delay_shortens_only_the_pauses_of_the_backoff(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a", ack_wait="1h", retry_delay="1h")
    server.produce("/a", "own", "shared")
    settle(server, "nack", take(server))
    patch(server, retry_delay="30m")
    shared = take(server, "limit=2")
    expect_equal(data_of(shared), ["shared"])
    patch(server, retry_delay="0s")
    settle(server, "nack", take(server, "wait=10s"), delay="1h")
    patch(server, retry_delay="1h")
    settle(server, "nack", shared)
    patch(server, retry_delay_max="2ms")
    expect_equal(data_of(take(server, "limit=2&wait=10s")), ["shared"])
    server.restart()
    expect_equal(take(server), [])
    patch(server, retry_delay="0s")
    expect_equal(take(server), [])


@slow_test
def surplus_consumers_stand_by_after_the_concurrency_was_lowered(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    consume = ("consume", "--subscription", "s")
    workers = []
    for words in consume, consume, ("exec", "--subscription", "s", "--", "true"):
        workers.append(server.weir_start(*words))
        wait_until(lambda: show(server)["consumers"] == len(workers), "the worker")
    patch(server, concurrency=1)
    server.weir("subscriptions", "reset", "s", "--from", "end")
    for worker in workers[1:]:
        worker.stderr.wait_line("standing by", 90)
    expect("maximum number" in server.weir(*consume, status=None).stderr, "a new one is refused")
    patch(server, concurrency=3)
    wait_until(lambda: show(server)["consumers"] == 3, "the return of the workers")


@test
def an_application_can_repeat_its_creation_after_a_change(folder: str) -> None:
    server = Server(folder)
    create(server, "s", attempts=3)
    create(server, "s", 409, attempts=5)
    patch(server, attempts=5, retry_delay="1h")
    expect_equal(create(server, "s", 200, attempts=3, retry_delay="1s")["attempts"], 5)
    create(server, "s", 409, ack_wait="1s")
    create(server, "t", retry_delay="1s")
    create(server, "t", 200)
    create(server, "t", 409, retry_delay="2s")


@test
def changes_outlive_resets_restarts_and_restores_but_no_deletion(folder: str) -> None:
    server = Server(folder)
    server.weir("subscriptions", "create", "s", "--retry-delay", "2s", "--retry-delay-max", "1h")
    server.weir("subscriptions", "set", "s", "--attempts", "0", "--ack-wait", "1s")
    server.weir("subscriptions", "reset", "s", "--from", "end")
    server.weir("subscriptions", "set", "s", "--concurrency", "3")
    server.restart()
    printed = server.weir("subscriptions", "show", "s", "-o", "json").json_lines()[0]
    expect_equal(options_of(printed), [0, 1000, 3, 2000, HOUR_MS])
    create(server, "s", 200)
    server.weir("backup", f"{folder}/backup")
    os.mkdir(f"{folder}/restored")
    restored = Server(f"{folder}/restored", start=False)
    server.weir("restore", f"{folder}/backup", "--data-dir", restored.data, seconds=60)
    restored.start()
    expect_equal(listed(restored), options_of(printed))
    server.weir("subscriptions", "set", "s", "--retry-delay", "0s")
    expect_equal(show(server)["retry_delay_ms"], 0)
    ask(server, "DELETE", "/subscriptions/s", status=204)
    expect_equal(options_of(create(server, "s")), [10, 30000, 1024, 1000, 300000])


@test
def changes_and_a_reset_on_separated_nodes_all_count(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        create(cluster[1], "s")
        cluster.wait_equal()
        cluster[2].stop()
        patch(cluster[1], attempts=3)
        cluster[1].stop()
        cluster[2].start()
        wait_until(cluster[2].may_produce, "the lone node", 30)
        patch(cluster[2], concurrency=4)
        post(cluster[2], "/subscriptions/s/reset?from=end", status=200)
        cluster[1].start()
        merged = [3, 30000, 4, 1000, 300000]
        wait_until(lambda: listed(cluster[1]) == listed(cluster[2]) == merged, "both changes", 30)


@test
def wrong_changes_are_refused(folder: str) -> None:
    server = Server(folder)
    before = options_of(create(server, "s", namespace="/a"))
    patch(server, status=400)
    for wrong in "queue=5", "concurrency=0", "ack-wait=0s", "retry-delay=soon", "dry-run":
        ask(server, "PATCH", f"/subscriptions/s?attempts=1&{wrong}", status=400)
    patch(server, "missing", 404, attempts=1)
    create(server, "link.a")
    patch(server, "link.a", 400, attempts=1)
    with Resp(server.port) as redis:
        redis.call("XGROUP", "CREATE", "key", "group", "$", "MKSTREAM")
    patch(server, "group@key", 400, attempts=1)
    server.weir("subscriptions", "set", "s", status=2)
    server.weir("subscriptions", "set", "s", "--attempts", "1", "--queue", "5", status=2)
    server.weir("subscriptions", "set", "missing", "--attempts", "1", status=5)
    expect_equal(options_of(show(server)), before)


@test
def a_change_needs_the_right_to_consume(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a")
    cases = {"--consume=/a": 200, "--consume=/b": 403, "--read=/a": 403}
    tokens = [server.weir("access", "add", f"t{i}", each).lines[0] for i, each in enumerate(cases)]
    server.weir("access", "add", "admin", "--admin")
    server.weir("access", "on")
    for token, status in zip(tokens, cases.values(), strict=True):
        headers = {"Authorization": f"Bearer {token}"}
        ask(server, "PATCH", "/subscriptions/s?attempts=1", None, headers, status)


@test
def exec_uses_the_retry_delay_of_the_subscription_unless_it_has_its_own(folder: str) -> None:
    server = Server(folder)
    common = ("--subscription", "s", "--stop-when-empty")
    server.weir("consume", *common, "-n", "/a", "--retry-delay", "1h")
    expect_equal(show(server)["retry_delay_ms"], HOUR_MS)
    server.produce("/a", "own")
    server.weir("exec", *common, "--retry-delay", "0s", "--", "false")
    patch(server, retry_delay_max="2ms")  # exec's default would take 8 minutes
    server.produce("/a", "shared")
    server.weir("exec", *common, "--", "false")
    expect_equal(data_of(server.events("-n", "/$weir/parked/s")), ["own", "shared"])


@test
def a_running_exec_learns_of_a_change(folder: str) -> None:
    server = Server(folder)
    create(server, "s", namespace="/a", retry_delay="10ms")
    worker = server.weir_start("exec", "--subscription", "s", "--", "false")
    wait_until(lambda: show(server)["attached"], "the worker")
    patch(server, attempts=77)
    server.produce("/a", "job")
    worker.stderr.wait_line("attempt .* of 77", 30)


if __name__ == "__main__":
    main()
