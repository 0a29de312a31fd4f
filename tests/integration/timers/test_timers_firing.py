#!/usr/bin/env python3
"""Timers fire exactly once and in order, through kills, outages, wrong clocks and a full disk."""

import concurrent.futures
import itertools
import json
import os
import random
import time
from http.client import HTTPException

from harness import metrics
from harness.backups import run_restore
from harness.cluster import Cluster, Member
from harness.http_requests import ask, post
from harness.redis_cluster import leader_and_followers
from harness.sick_node import adjustable_env, set_clock_offset
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import (
    Server,
    expect,
    expect_equal,
    main,
    slow_test,
    test,
    test_seed,
    wait_until,
)
from timer_tools import await_events, expect_words, seconds_of, set_timer, transact, waiting

HOUR = 3600
DAY = 24 * HOUR
PATIENCE = 60  # seconds


def with_clock(node):
    node.env = adjustable_env(node.folder)
    return node


def move_clocks(nodes, seconds):
    for node in nodes:
        set_clock_offset(node.env, seconds)


def adjustable_cluster(folder):
    cluster = Cluster(folder, 3, start=False)
    for node in cluster.nodes.values():
        with_clock(node)
    return cluster


def timer_part(name, delay, data):
    return {"namespace": name, "delay": delay, "expect": "any", "events": [{"data": data}]}


def set_timers(node, delays, name="/a"):
    """Sets a numbered timer for each delay, and returns them."""
    parts = [timer_part(name, delay, str(i)) for i, delay in enumerate(delays)]
    return transact(node, parts)["parts"]


def expect_fired(node, timers, name="/a"):
    """Exactly these timers have fired, in the order of their places, and none of them early."""
    timers = sorted(timers, key=lambda timer: (timer["due"], timer["timer"]))
    wait_until(lambda: len(node.events("-n", name)) >= len(timers), "all events", PATIENCE)
    events = node.events("-n", name)
    expect_equal([e["attributes"]["timer"] for e in events], [t["timer"] for t in timers])
    expect_equal([e["number"] for e in events], list(range(1, len(timers) + 1)), "numbers")
    early = [(e, t) for e, t in zip(events, timers) if e["timestamp"] < t["due"]]
    expect(not early, "timers have fired early", early[:3])


def await_alarm(node, *words):
    """Without words, waits until the alarm has ended."""

    def is_as_expected():
        texts = [a["text"] for a in node.alarms() if a["code"] == "timers_overdue"]
        return any(all(word in text for word in words) for text in texts) if words else not texts

    wait_until(is_as_expected, f"timers_overdue with {words}", PATIENCE)


def transact_anywhere(nodes, parts, key):
    """Repeats a transaction until some node answers it."""
    turns = itertools.cycle(nodes)

    def attempt():
        headers = {"Idempotency-Key": key, "Content-Type": "application/json"}
        try:
            answer = ask(next(turns), "POST", "/transactions", json.dumps(parts), headers, None)
        except (OSError, HTTPException):
            return None
        expect(answer.status in (200, 201) or answer.status >= 500, "refused", answer)
        return answer.status < 300 and answer.json()

    return wait_until(attempt, "an answer", PATIENCE)


def fire_under_kills(folder, kills):
    rng = random.Random(test_seed(1))
    with Cluster(folder, 3) as cluster:
        timers = []
        for _ in range(kills):
            leader, *others = leader_and_followers(cluster)
            fired = metrics.scrape(leader)["weir_timers_fired_total"]
            timers += set_timers(others[0], [f"{rng.randrange(1, 2500)}ms" for _ in range(1500)])
            enough = fired + rng.randrange(1, 300)
            wait_until(
                lambda node=leader, count=enough: (
                    metrics.scrape(node)["weir_timers_fired_total"] >= count
                ),
                "the first firings",
            )
            leader.kill()
            key = f"after {len(timers)}"
            transact_anywhere(others, [timer_part("/b", "1ms", key)], key)
            leader.start()
            cluster.wait_ready()
        for node in cluster.nodes.values():
            expect_fired(node, timers)
            expect_equal(len(await_events(node, "/b", kills)), kills, "timers with keys")
        cluster.wait_equal()
        cluster.check_same_events()


@test
def timers_fire_once_and_in_order_although_the_leader_is_killed(folder):
    fire_under_kills(folder, 1)


@slow_test
def timers_fire_once_and_in_order_under_many_kills_of_the_leader(folder):
    fire_under_kills(folder, 10)


@test
def timers_raise_the_alarm_in_an_outage_and_catch_up_after_it(folder):
    with adjustable_cluster(folder) as cluster:
        cluster.start()
        leader, *others = leader_and_followers(cluster)
        timers = set_timers(leader, [f"{minutes}m" for minutes in range(50, 10, -1)])
        cluster.wait_equal()
        for node in cluster.nodes.values():
            node.stop(30)
        move_clocks(cluster.nodes.values(), HOUR)
        others[0].start()
        await_alarm(others[0], "due for over a minute", "voters")
        expect(metrics.scrape(others[0])["weir_timers_overdue_seconds"] > 48 * 60, "the metric")
        expect_equal(others[0].events("-n", "/a"), [])
        others[1].start()
        expect_fired(others[0], timers)
        await_alarm(others[0])
        metrics.wait_for(others[0], {"weir_timers_overdue_seconds": 0})
        expect_fired(leader.start(), timers)


@test
def a_cancelled_timer_is_never_overdue(folder):
    with adjustable_cluster(folder) as cluster:
        cluster.start()
        node = cluster[1]
        cancelled, _ = set_timers(node, ["10m", "50m"])
        node.weir("timers", "cancel", cancelled["timer"])
        cluster.wait_equal()
        for member in cluster.nodes.values():
            member.stop(30)
        move_clocks([node], HOUR)
        await_alarm(node.start(), "due for over a minute")
        overdue = metrics.scrape(node)["weir_timers_overdue_seconds"]
        expect(overdue < 30 * 60, "only the timer that waits is overdue", overdue)


@test
def a_restarted_node_trusts_the_time_of_its_last_timer_and_catches_up(folder):
    node = with_clock(Member(folder)).start()
    node.produce("/plain", "x")
    timers = set_timers(node, ["0s"])
    expect_fired(node, timers)
    for hours in (20, 40, 60):
        timers += set_timers(node, [f"{19 * HOUR - n}s" for n in range(5000)])
        node.kill()
        move_clocks([node], hours * HOUR)
        expect_fired(node.start(), timers)
    counts = {"weir_timers_fired_total": 5000, "weir_timers_set_total": 0}
    metrics.wait_for(node, counts)


def warnings_of(node, delay):
    """Sets a timer in /w by both routes and both commands, and returns their warnings."""
    parts = json.dumps([timer_part("/w", delay, "x")])
    produce = ("produce", "-n", "/w", "-d", "x", "--delay", delay, "--expect", "any", "--quiet")
    return [
        post(node, f"/events/w?delay={delay}&expect=any", "x").headers.get("weir-warning", ""),
        post(node, "/transactions", parts).headers.get("weir-warning", ""),
        node.weir(*produce).stderr,
        node.weir("transact", "--quiet", stdin=parts).stderr,
    ]


@test
def a_lone_node_fires_at_once_after_a_stop_or_a_sleep_and_removes_nothing(folder):
    node = with_clock(Member(folder)).start()
    node.produce("/kept", "x", options=("--ttl", "2d"))
    timers = set_timers(node, ["1h"])
    node.stop()
    move_clocks([node], 3 * DAY)
    expect_fired(node.start(), timers)
    for days in (33, 63):  # the monotonic clock stands still, as in a laptop
        timers += set_timers(node, ["29d"])
        move_clocks([node], days * DAY)
        expect_fired(node, timers)
    expect_equal(warnings_of(node, "1ms"), [""] * 4)
    await_events(node, "/w", 4)
    wait_until(lambda: node.has_alarm("clock_jump"), "the doubt of the removals")
    expect_equal(len(node.events("-n", "/kept")), 1, "events with a time to live")


@test
def after_31_days_of_silence_a_lone_node_doubts_its_clock_and_says_so(folder):
    node = with_clock(Member(folder)).start()
    timers = set_timers(node, ["1h"])
    node.stop()
    move_clocks([node], 31 * DAY + HOUR)
    await_alarm(node.start(), "clock_jump")
    wait_until(lambda: node.has_alarm("clock_jump"), "the alarm that it names")
    wait_until(lambda: "no timers fire for an hour" in node.process.stderr.text(), "the log")
    for warning in warnings_of(node, "1ms"):
        expect_words(warning, "doubts its clock", "clock_jump")
    expect_equal(node.events(), [])
    move_clocks([node], 2 * HOUR)
    expect_fired(node, timers)


@test
def a_lone_member_of_a_cluster_fires_nothing_after_a_weekend(folder):
    with adjustable_cluster(folder) as cluster:
        cluster.start()
        timers = set_timers(leader_and_followers(cluster)[0], ["1d"])
        cluster.wait_equal()
        for node in cluster.nodes.values():
            node.stop(30)
        move_clocks(cluster.nodes.values(), 3 * DAY)
        await_alarm(cluster[1].start(), "due for over a minute", "voters")
        expect_equal(cluster[1].events("-n", "/a"), [])
        cluster[2].start()
        expect_fired(cluster[1], timers)


@test
def a_delay_counts_from_the_majority_if_the_leader_is_behind(folder):
    with adjustable_cluster(folder) as cluster:
        cluster.start()
        leader, follower, _ = leader_and_followers(cluster)
        move_clocks([leader], -50)
        for node in (leader, follower):
            before = time.time()
            (timer,) = set_timers(node, ["55s"])
            expect(before + 50 < seconds_of(timer["due"]) < time.time() + 56, "due", timer, before)


@test
def one_fast_clock_fires_nothing(folder):
    with adjustable_cluster(folder) as cluster:
        cluster.start()
        nodes = leader_and_followers(cluster)
        later = set_timers(nodes[0], ["30m"])
        probes = []
        # One follower only: until its next heartbeat, the leader still counts its clock as fast.
        for node in nodes[:2]:
            move_clocks([node], HOUR)
            wait_until(lambda fast=node: fast.has_alarm("clock_skew"), "the alarm", PATIENCE)
            probes += set_timers(node, ["100ms"])
            expect_fired(node, probes)
            move_clocks([node], 0)
            wait_until(lambda fast=node: not fast.has_alarm("clock_skew"), "its end", PATIENCE)
        expect_equal([timer["id"] for timer in waiting(nodes[0])], [later[0]["timer"]])


@test
def one_slow_clock_delays_timers_and_the_alarm_says_so(folder):
    with adjustable_cluster(folder) as cluster:
        cluster.start()
        nodes = leader_and_followers(cluster)
        timers = set_timers(nodes[0], ["30m"])
        move_clocks(nodes[:2], HOUR)
        await_alarm(nodes[0], "lowest clock")
        expect_equal(nodes[0].events("-n", "/a"), [])
        move_clocks(nodes, HOUR)
        expect_fired(nodes[2], timers)


@test
def new_timers_are_late_and_not_lost_after_the_clock_was_ahead(folder):
    node = with_clock(Member(folder)).start()
    move_clocks([node], HOUR)
    timers = set_timers(node, ["0s"])
    expect_fired(node, timers)
    move_clocks([node], 0)
    await_alarm(node.restart(), "ahead of the clock", "weir export")
    for warning in warnings_of(node, "1s"):
        expect_words(warning, "later than requested", "timers_overdue")
    expect_equal(warnings_of(node, "3570s"), [""] * 4, "warnings of a small raise")
    timers += set_timers(node, ["1s"])
    expect_equal(timers[1]["due"], timers[0]["due"], "the due time in the answer")
    expect_equal(len(node.events()), 1, "events")
    move_clocks([node], 2 * HOUR)
    expect_fired(node, timers)
    await_alarm(node)


@test
def a_cancel_that_races_with_the_firing_tells_the_truth(folder):
    def race(node):
        """Each delay follows the last outcome, so the cancels stay close to the firing."""
        kept, delay_ms, outcomes = [], 8, []
        while outcomes.count(True) < 60 or outcomes.count(False) < 60:
            expect(len(outcomes) < 20000, "the cancels never meet the firing")
            timers = set_timers(node, [f"{delay_ms + n}ms" for n in range(8)])
            parts = [{"namespace": "/a", "cancel": timer["timer"]} for timer in timers]
            answers = [p["cancelled"] for p in transact(node, parts, None)["parts"]]
            kept += [timer for timer, is_cancelled in zip(timers, answers) if not is_cancelled]
            delay_ms = delay_ms * 3 // 4 if all(answers) else delay_ms + 1 + delay_ms // 4
            outcomes += answers
        return kept, outcomes.count(True)

    with Cluster(folder, 3) as cluster, concurrent.futures.ThreadPoolExecutor(6) as pool:
        nodes = leader_and_followers(cluster)
        results = list(pool.map(race, nodes * 2))
        timers = [timer for kept, _ in results for timer in kept]
        timers += set_timers(nodes[0], ["1s"])
        expect_fired(nodes[1], timers)
        expect_equal(waiting(nodes[1]), [])
        cancelled = sum(count for _, count in results)
        metrics.wait_for(nodes[0], {"weir_timers_cancelled_total": cancelled})


@test
def removing_some_targets_while_their_timers_fire_leaves_all_others(folder):
    node = Server(folder)
    kept = []
    for number in range(30):
        names = ["/a", f"/gone/{number}"] * 100
        parts = [timer_part(name, f"{i // 2}ms", "x") for i, name in enumerate(names)]
        kept += transact(node, parts)["parts"][::2]
        node.weir("rm", "-n", names[1], "--yes")
        expect_equal(waiting(node, f"namespace={names[1]}"), [])
    expect_fired(node, kept)


@test
def rm_leaves_no_event_of_the_timers_that_fire_meanwhile(folder):
    with Cluster(folder, 3) as cluster:
        for number in range(6):
            node, name = cluster[number % 3 + 1], f"/gone/{number}"
            set_timers(node, [f"{i}ms" for i in range(500)], name)
            node.weir("rm", "-n", name, "--yes", seconds=PATIENCE)
        set_timers(cluster[1], ["500ms"], "/last")
        await_events(cluster[1], "/last", 1)
        expect_equal(len(cluster[1].events("-n", "/gone/*")), 0)


@test
def timers_wait_while_the_disk_is_full(folder):
    with small_disk(folder, 64) as disk:
        node = Member(disk)
        node.env = adjustable_env(folder)
        timers = set_timers(node.start(), ["20m", "10m"])
        fill_with_file(node, disk)
        post(node, "/events/a?delay=1s", status=507)
        ask(node, "DELETE", f"/timers/{timers[0]['timer']}", status=507)
        move_clocks([node], HOUR)
        await_alarm(node, "due for over a minute", "full")
        expect_equal((node.events("-n", "/a"), len(waiting(node))), ([], 2))
        os.remove(os.path.join(disk, "filler"))
        expect_fired(node, timers)
        await_alarm(node)


@test
def a_full_member_does_not_call_timers_overdue_that_the_others_fire(folder):
    with small_disk(folder, 64) as disk, adjustable_cluster(folder) as cluster:
        full = cluster[3]
        os.symlink(disk, full.data)
        cluster.start()
        timers = set_timers(cluster[1], ["10m"])
        cluster.wait_equal()
        fill_with_file(full, disk)
        for node in cluster.nodes.values():
            node.stop(30)
        move_clocks(cluster.nodes.values(), HOUR)
        await_alarm(full.start(), "due for over a minute")
        cluster[1].start()
        expect_fired(cluster[2].start(), timers)
        await_alarm(full)
        metrics.wait_for(full, {"weir_timers_overdue_seconds": 0})
        expect(full.has_alarm("disk_full"), "the disk has room", full.alarms())
        expect_equal(full.events("-n", "/a"), [])


@test
def a_restored_node_fires_without_any_request(folder):
    original = Server(folder)
    timers = set_timers(original, ["0s"])
    expect_fired(original, timers)
    timers += set_timers(original, ["10m"])
    location = os.path.join(folder, "backup")
    original.weir("backup", location)
    restored = with_clock(Member(os.path.join(folder, "restored")))
    run_restore(location, restored.data)
    move_clocks([restored], 20 * DAY)
    expect_fired(restored.start(), timers)


@test
def the_gap_of_a_restored_cluster_counts_from_its_last_timer(folder):
    location = os.path.join(folder, "backup")
    with adjustable_cluster(folder) as cluster:
        move_clocks(cluster.nodes.values(), -200 * DAY)
        cluster.start()
        leader = leader_and_followers(cluster)[0]
        for node in cluster.nodes.values():
            node.produce("/plain", "x")
        move_clocks(cluster.nodes.values(), -20 * DAY)

        def is_stamped_anew():
            (timer,) = set_timers(leader, ["1d"], "/probe")
            return seconds_of(timer["due"]) > time.time() - 20 * DAY

        wait_until(is_stamped_anew, "the leader has the others' clocks", PATIENCE)
        timers = set_timers(leader, ["1d"])
        leader.weir("backup", location)
    restored = Member(os.path.join(folder, "restored"))
    run_restore(location, restored.data)
    expect_fired(restored.start(), timers)


@test
def a_transaction_of_the_most_parts_may_alternate_between_events_and_timers(folder):
    order = {"namespace": "/orders", "expect": "any", "events": [{"data": "x"}]}
    with Cluster(folder, 3) as cluster:
        nodes = leader_and_followers(cluster)
        wanted = [order, timer_part("/a", "1ms", "x")] * 8192
        parts = transact_anywhere([nodes[1]], wanted, "k")["parts"]
        expect_fired(nodes[2], parts[1::2])
        orders = [event["id"] for event in nodes[2].events("-n", "/orders")]
        expect_equal(orders, [part["id"] for part in parts[::2]])
        cluster.wait_equal()


@test
def the_largest_timer_that_is_accepted_can_fire_after_small_ones(folder):
    node = Member(folder)
    node.env = {**adjustable_env(folder), "WEIR_MAX_EVENT_BYTES": str(16 << 20)}
    node.memory = 512
    set_timer(node.start(), "/a", "small", "delay=1m")
    headers = {"Idempotency-Key": "k"}
    for length in range(14 << 20, 0, -256):
        answer = post(node, "/events/a?delay=2m&ttl=1d", b"x" * length, headers, None)
        if answer.status != 413:
            break
    expect(answer.status == 201 and length > (14 << 20) - 4096, "the limit", length, answer)
    set_timer(node, "/a", "last", "delay=3m")
    move_clocks([node], HOUR)
    wait_until(lambda: not waiting(node), "the firings", PATIENCE)
    expect_equal([len(event["data"]) for event in node.events()], [5, length, 4])


if __name__ == "__main__":
    main()
