#!/usr/bin/env python3
"""A backup that follows into S3, under outages, rivals and kills."""

import itertools
import json
import os
import random
import re
import shutil
import threading
import time

from harness.backups import (
    add_point, administrator, events_of, fill, follow, generations, head_of, points,
    restored_events, run_restore, time_text, verified,
)  # fmt: skip
from harness.cluster import Cluster, secret_env
from harness.cursors import bare
from harness.pages import Section
from harness.s3_server import ACCESS_KEY, SECRET_KEY, S3Server, store_env
from harness.weir_test import (
    READY, SERVER, Process, Server, expect, expect_equal, free_port, main, run_weir, slow_test,
    test, test_seed, wait_until,
)  # fmt: skip

FAILED, CANNOT_CONNECT, NOT_FOUND, NOT_REACHED = 1, 3, 5, 9
LONG = 60
URL = "s3://acme/weir"


def heads(s3):
    return [head_of(s3.objects[name]) for name in s3.names("weir/0")]


def wait_for_backup(node, s3):
    count = node.status()["events"]
    wait_until(lambda: any(head["events"] >= count for head in heads(s3)), "a point", LONG)


def data(folder, env):
    return [event["data"] for event in restored_events(folder, URL, env=env)]


@test
def the_example_of_the_manual_works(folder):
    node = Server(folder)
    node.produce("/orders/7", "paid")
    with (
        S3Server() as s3,
        Section("buckets.md", "A backup that follows", folder, {3000: node.port}, s3.env()) as page,
    ):
        backup, listing, restore = page.block("sh").splitlines()
        page.run(f"({backup}\n) > /dev/null &")
        page.shell.stderr.wait_line("following: ", LONG)
        expect(page.run(listing).endswith(" complete"), "no complete generation")
        page.run(restore)
        page.run("weir-server --data-dir new --port 0 &")
        page.shell.stderr.wait_line("ready: ", LONG)
        expect_equal(page.run("weir --socket new/socket consume --output raw"), "paid", "events")


@test
def a_follower_outlasts_the_store_and_a_rival(folder):
    with S3Server() as s3:
        node, env = Server(folder), s3.env(AWS_MAX_ATTEMPTS="1")
        s3.page_size = 2
        run_weir("backup", "--list", URL, env=env, status=NOT_FOUND)
        node.weir("backup", URL, "--follow", env={**env, "AWS_REGION": "other"}, status=FAILED)
        s3.inject(503, times=None)
        follower = follow(node, URL, env=env)
        follower.stderr.wait_line("has stopped following", LONG)
        s3.heal()
        follower.stderr.wait_line("following: ", LONG)
        expect("run the command again" not in follower.stderr.text(), "the advice is wrong")
        for action in (403, "close", "stored_then_close"):
            fault = s3.inject(action, "PUT")
            node.produce("/a", str(action))
            wait_for_backup(node, s3)
            expect_equal(fault.hits, 1, "faults")
        is_held, is_overtaken = threading.Event(), threading.Event()
        s3.inject(lambda _: (is_held.set(), is_overtaken.wait(), None)[-1], "PUT")
        node.produce("/a", "held")
        wait_until(is_held.is_set, "a put", LONG)
        node.produce("/a", "overtaken")
        add_point(node, URL, env=env)
        is_overtaken.set()
        follower.stderr.wait_line("standing by", LONG)
        node.produce("/a", "last")
        wait_for_backup(node, s3)
        expected = ["403", "close", "stored_then_close", "held", "overtaken", "last"]
        expect_equal(data(folder, env), expected, "events")
        s3.inject(403, "DELETE", times=None)
        follower.kill()
        result = node.weir("backup", URL, "--renew", "now", "--keep", "0s", env=env, status=FAILED)
        expect("an old generation was not deleted" in result.stderr, "not said", result)
        del s3.objects["weir/000002/0000000001"]
        s3.objects["weir/000002/0000000002"] = b""
        result = run_weir("backup", "--list", URL, env=env, status=FAILED)
        expect("lifecycle rule" in result.stderr, "the likely cause is not named", result)


@test
def a_follower_ends_if_the_store_has_never_answered(folder):
    env = {**store_env(f"http://127.0.0.1:{free_port()}"), "AWS_MAX_ATTEMPTS": "1"}
    result = Server(folder).weir("backup", URL, "--follow", env=env, status=CANNOT_CONNECT)
    expect("check AWS_ENDPOINT_URL" in result.stderr, "no remedy", result)


@test
def an_interrupted_deletion_spares_a_backup_that_was_begun_again(folder):
    with S3Server() as s3:
        node, env = Server(folder), s3.env(AWS_MAX_ATTEMPTS="1")
        add_point(node, URL, env=env)
        add_point(node, URL, "--renew", "now", env=env)
        s3.inject(lambda _: (s3.objects.clear(), 503)[-1], "DELETE")
        follower = follow(node, URL, "--keep", "0s", env=env)
        follower.stderr.wait_line("point 000001/0000000001", LONG)
        count = len(points(follower))
        node.produce("/a", "1")
        wait_until(lambda: len(points(follower)) > count, "another point", LONG)
        expect_equal([r.method for r in s3.requests].count("DELETE"), 1, "deletions")


@test
def other_programs_get_no_secrets_that_they_do_not_need(folder):
    node = Server(folder)
    seen, keys = os.path.join(folder, "seen"), os.path.join(folder, "keys")

    def names():
        with open(seen, encoding="utf-8", errors="replace") as file:
            return set(re.findall(r"(?m)^(WEIR_TOKEN|AWS_SECRET_ACCESS_KEY|KEPT)=", file.read()))

    with open(keys, "w", encoding="ascii") as file:
        json.dump({"AccessKeyId": ACCESS_KEY, "SecretAccessKey": SECRET_KEY}, file)
    with open(os.path.join(folder, "weir-server"), "w", encoding="ascii") as file:
        file.write(f'#!/bin/sh\nenv > {seen}\nexec {SERVER} "$@"\n')
        os.fchmod(file.fileno(), 0o700)
    with S3Server() as s3:
        env = s3.env(KEPT="1", PATH=f"{folder}:{os.environ['PATH']}", **administrator(node))
        add_point(node, URL, "--credentials-command", f"env > {seen}; cat {keys}", env=env)
        expect_equal(names(), {"KEPT", "AWS_SECRET_ACCESS_KEY"}, "the command's variables")
        run_restore(URL, os.path.join(folder, "new"), env=env)
        expect_equal(names(), {"KEPT"}, "the server's variables")


@test
def a_garbled_listing_is_not_damage(folder):
    with S3Server() as s3:
        node = Server(folder)
        add_point(node, URL, env=s3.env())
        s3.inject((200, b"<html>"), "GET", "^$", skip=1)
        result = node.weir("backup", URL, env=s3.env(), status=FAILED, seconds=LONG)
        expect("does not answer with a listing" in result.stderr, "not said", result)
        expect_equal(s3.names("weir/0"), ["weir/000001/0000000001"], "objects")


def kill_at_request(s3, number, start, is_done):
    """Kills the process while it waits for that request. False: it was done before."""
    fault = s3.inject("hang", skip=number)
    process = start()
    wait_until(lambda: fault.hits or is_done(process), "the request", LONG)
    process.kill()
    s3.heal()
    return fault.hits > 0


@slow_test
def a_follower_is_killed_at_every_request_of_a_renewal(folder):
    node = Server(folder)
    with S3Server() as s3:
        for number in range(3):
            node.produce("/a", str(number))
            saved = add_point(node, URL, env=s3.env())
        before, first_ms = s3.objects.copy(), heads(s3)[0]["time"]
    node.produce("/a", "new")
    wait_until(lambda: time.time() * 1000 > first_ms + 1000, "the age for a renewal")
    for number in itertools.count():
        with S3Server() as s3:
            s3.objects, env = before.copy(), s3.env()
            was_killed = kill_at_request(
                s3,
                number,
                lambda env=env: follow(node, URL, "--renew", "1s", "--keep", "0s", env=env),
                lambda follower: "deleted generation 1" in follower.stderr.text(),
            )
            expect(verified(URL, env)["timestamp"] >= saved["timestamp"], "a point is lost", number)
            count = node.status()["events"]  # a move of the bookmark may still be under way
            add_point(node, URL, "--keep", "0s", env=env)
            counts = [count, verified(URL, env)["events"], node.status()["events"]]
            expect_equal(counts, sorted(counts), f"events after request {number}")
            expect_equal(len(generations(URL, env)), 1, f"generations after request {number}")
        if not was_killed:
            expect(number > 10, "too few requests", number)
            return


@slow_test
def the_old_generation_follows_until_the_new_one_has_a_point(folder):
    with S3Server() as s3:
        node, env = Server(folder), s3.env()
        fill(node, 10)
        add_point(node, URL, env=env)
        wait_until(lambda: time.time() * 1000 > heads(s3)[-1]["time"] + 1000, "the age to renew")
        began, counts = time.monotonic(), []

        def produce_slowly(_):
            """The new generation gets twice the time that the old one has taken."""
            due = time.monotonic() + 2 * (time.monotonic() - began) + 0.1
            node.produce("/b", "meanwhile")
            counts.append(node.status()["events"])  # only the bookmark adds more
            wait_until(lambda: time.monotonic() > due, "the next run is due", 10 * LONG)

        s3.inject(produce_slowly, "PUT", "000002/0000000001")
        follower = follow(node, URL, "--renew", "1s", env=env)
        follower.stderr.wait_line("point 000002/", LONG)
        follower.kill()
        old = [head for head in heads(s3) if head["generation"] == 1][-1]
        counts += old["events"], node.status()["events"]
        expect_equal(counts, sorted(counts), "events in the old generation")
        expect(any(key.startswith("000001") for key, _ in points(follower)), "no old point")


@slow_test
def the_old_generation_follows_while_a_rival_fills_the_new_one(folder):
    with S3Server() as s3:
        node, env = Server(folder), s3.env()
        fill(node, 28)
        add_point(node, URL, env=env)
        add_point(node, URL, "--renew", "now", env=env)
        first, *others = s3.names("weir/000002/")
        rival = {name: s3.objects.pop(name) for name in others}
        expect(head_of(rival[others[1]])["point"] == 0, "too few objects", first, others)
        seen, counts = [], []

        def add_third(_):
            s3.objects[others[1]] = rival[others[1]]
            node.produce("/b", "meanwhile")
            counts.append(node.status()["events"])  # only the bookmark adds more
            s3.inject(lambda _: seen.append(heads(s3)), "GET", "000003/")  # the run after this

        def win_second(_):
            s3.objects[others[0]] = rival[others[0]]
            s3.inject(add_third, "GET", "^$")

        s3.inject(win_second, "PUT", others[0])
        follower = follow(node, URL, env=env)
        wait_until(lambda: seen, "two more runs", LONG)
        follower.kill()
        old = [head for head in seen[0] if head["generation"] == 1][-1]
        counts += old["events"], node.status()["events"]
        expect_equal(counts, sorted(counts), "events in the old generation")


class History:
    """Changes a cluster step by step. Each step reaches all nodes before the next begins, so the
    states that any node has had are known."""

    def __init__(self, cluster, env, source):
        self.cluster, self.env, self.source = cluster, env, source
        self.states = [(0, [])]  # the time at which a step began, and the events after it

    def step(self):
        nodes, began_ms = self.cluster.running(), int(time.time() * 1000)
        node, number, events = self.source.choice(nodes), len(self.states), self.states[-1][1]
        if number % 3 == 0:
            event = self.source.choice(events)
            what = ("--namespace", event["namespace"]) if number % 2 else (event["id"],)
            words = ("rm", "--yes", "--now", *what)
        elif number % 3 == 1:
            words = ("produce", "-n", f"/plain/{number % 2}", "-d", "a", "-d", "b", "-d", "c")
        else:
            words = ("produce", "-n", "/numbered", "--key", str(number), "-d", str(number))
            words += ("--timeout", "2m")
        result = node.weir(*words, env=self.env, status=None, seconds=150)
        expect(result.status in (0, NOT_REACHED), "a step has failed", result)

        def common_events():
            seen = {json.dumps(events_of(node, self.env)) for node in nodes}
            is_settled = len(seen) == 1 and len({node.cursor() for node in nodes}) == 1
            return is_settled and json.dumps(events) not in seen and seen.pop()

        self.states.append((began_ms, json.loads(wait_until(common_events, "equal nodes", LONG))))


def events_at(folder, time_ms, env):
    path, port = os.path.join(folder, "restored"), free_port()
    result = run_restore(URL, path, "--until", time_text(time_ms), env=env)
    expect(f"point of {time_text(time_ms)}" in result.stderr, "another point", result)
    server = Process([SERVER, "--read-only", path, "--port", str(port), "--max-memory", "64"])
    server.stderr.wait_line(READY, LONG)
    arguments = ("-H", f"127.0.0.1:{port}", "consume", "--no-reconnect", "--output", "json")
    events = run_weir(*arguments, env=env, seconds=LONG).json_lines()
    server.kill()
    shutil.rmtree(path)
    return events


def expect_points_are_states(folder, s3, states, env):
    """Points with the same strands have the same events, so the first of them stands for all."""
    checked, position = set(), {}
    for name in s3.names("weir/0"):
        head = head_of(s3.objects[name])
        strands = (head["generation"], *re.findall(rb"(?m)^held .*$", s3.objects[name]))
        if head["point"] != head["number"] or strands in checked:
            continue
        newer = [other["first-time"] for other in heads(s3) if other["generation"] > strands[0]]
        if any(0 < first_ms <= head["time"] for first_ms in newer):
            continue  # --until takes the newer generation
        checked.add(strands)
        events, start = events_at(folder, head["time"], env), position.get(strands[0], 0)
        possible = [state for began_ms, state in states[start:] if began_ms <= head["time"]]
        expect(events in possible, f"no node had the state of {name}", events, possible)
        position[strands[0]] = start + possible.index(events)
    expect_equal(states[position[max(position)]][1], states[-1][1], "the last point")


@slow_test
def every_point_is_a_state_of_a_node_despite_kills_rivals_and_changes_of_node(folder):
    seed = test_seed(46)
    print(f"# WEIR_TEST_SEED={seed}")
    source = random.Random(seed)
    with S3Server() as s3, Cluster(folder, 3, env=secret_env(folder)) as cluster:
        env = {**s3.env(), **administrator(cluster[1])}
        cluster.wait_equal(LONG)
        history = History(cluster, env, source)

        def start(first):
            order = [cluster[(first + i) % 3 + 1] for i in range(3)]
            hosts = ",".join(f"127.0.0.1:{node.port}" for node in order)
            return follow(order[0], URL, "-H", hosts, "--every", "200ms", env=env)

        def has_everything():
            ends = re.findall(r"(\d+)\.(\d+)", bare(cluster.running()[0].cursor()))
            last = s3.objects[s3.names("weir/0")[-1]]
            return all(f"held {actor} {counter} ".encode() in last for counter, actor in ends)

        followers = [start(0), start(1)]
        wait_until(s3.names, "the first point", LONG)
        for number in range(1, 10):
            fault = s3.inject(source.choice(["hang", "stored_then_hang"]), "PUT")
            history.step()
            wait_until(lambda f=fault, some=followers: f.hits or not some, "a put", LONG)
            for follower in followers:
                follower.kill()
            s3.heal()
            # Without followers, the next step removes events that the backup lacks.
            followers = [] if number in (2, 8) else [start(number), start(number + 1)]
            if number == 4:
                cluster[2].kill()  # the first address of one follower
            if number == 6:
                wait_until(has_everything, "a point with everything", LONG)
                cluster[2].start()
                cluster.wait_equal(LONG)
            if number == 7:
                result = cluster[3].weir("backup", URL, "--renew", "now", env=env, status=None)
                expect(result.status in (0, NOT_REACHED), "the renewal has failed", result)
        wait_until(has_everything, "a point with everything", LONG)
        for process in [*followers, *cluster.running()]:
            process.kill()
        verified(URL, env)
        expect_points_are_states(folder, s3, history.states, env)


if __name__ == "__main__":
    main()
